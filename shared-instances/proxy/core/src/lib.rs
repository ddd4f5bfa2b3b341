//! Decision logic of the proxy that runs next to a shared daprd.
//!
//! A shared instance is a daprd that runs in its own pods, the *replicas*, and serves all pods of
//! an app. This crate performs no I/O and reads no clock. The I/O is in `trilby-proxy`.
//!
//! The life cycle of daprd:
//!
//! - [`lifecycle`] decides when daprd starts, restarts and retires.
//! - [`app_pods`] detects that sidecars have replaced the app's pods.
//! - [`app_config_drift`] detects when the replicas must be replaced to read the app's
//!   configuration.
//!
//! Calls from daprd to the app:
//!
//! - [`slices`] converts `EndpointSlice`s to endpoints.
//! - [`tunnels`] adds the clients that are connected with `trilby connect`.
//! - [`route`] classifies each call.
//! - [`routing`] reserves an endpoint for each call. It combines the next four modules.
//! - [`pool`] chooses an endpoint by load and distance.
//! - [`actors`] tracks which pod hosts each actor.
//! - [`streams`] chooses the HTTP/2 connection for a call.
//! - [`sources`] and [`handlers`] find the pods that have subscribed to an event.
//! - [`lanes`] finds the limit that a Component sets for an event.
//! - [`load`] measures the calls of a replica.
//! - [`hold_queue`] limits how long a call waits for an endpoint.
//! - [`exclusive`] and [`leader`] choose one replica to deliver an event that all replicas
//!   receive.
//!
//! Calls from apps to daprd:
//!
//! - [`heartbeat`] and [`failover`] let a relay choose a replica that works.
//! - [`affinity`] decides which replica must handle a call.
//! - [`subscriptions`] tracks which pod has subscribed to a configuration store.
//! - [`resume`] decides how the relay continues a stream on another replica.
//! - [`limits`] restricts the load of each client.
//! - [`fairness`] divides daprd's CPU time and memory among the clients.
//! - [`token`] validates API tokens.
//! - [`route`] recognizes requests that must not reach daprd.
//! - [`age`] limits the lifetime of connections.
//!
//! Calls with API keys:
//!
//! - [`keys`] holds the rights of a key.
//! - [`budget`] counts the requests of a key against its limits.
//! - [`api`] classifies a request by a table of daprd's API.
//! - [`access`] decides whether a key may send a classified request.

pub mod access;
pub mod actors;
pub mod affinity;
pub mod age;
pub mod api;
pub mod app_config_drift;
pub mod app_pods;
pub mod budget;
pub mod endpoint;
pub mod envelope;
pub mod exclusive;
pub mod failover;
pub mod fairness;
pub mod handlers;
pub mod heartbeat;
pub mod hold_queue;
pub mod keys;
pub mod lanes;
pub mod leader;
pub mod lifecycle;
pub mod limits;
pub mod load;
pub mod pool;
pub mod rendezvous;
pub mod resume;
pub mod route;
pub mod routing;
pub mod slices;
pub mod sources;
pub mod streams;
pub mod subscriptions;
pub mod token;
pub mod tunnels;
