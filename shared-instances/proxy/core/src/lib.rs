//! Decision logic of the proxy that runs next to a shared daprd.
//!
//! A shared instance is a daprd that runs in its own pod and serves all pods of an app. This crate
//! performs no I/O and reads no clock. The I/O is in `trilby-proxy`.
//!
//! Calls from daprd to the app:
//!
//! - [`slices`] converts `EndpointSlice`s to endpoints.
//! - [`handover`] detects that sidecars have replaced the app's pods.
//! - [`tunnels`] adds the clients that are connected with `trilby connect`.
//! - [`route`] classifies each call.
//! - [`pool`] chooses an endpoint by load and distance.
//! - [`actors`] tracks which pod hosts each actor.
//! - [`streams`] chooses the HTTP/2 connection for a call.
//! - [`hold_queue`] limits how long a call waits for an endpoint.
//! - [`exclusive`] and [`leader`] choose one instance to deliver an event that all instances
//!   receive.
//! - [`app_config_drift`] detects when daprd must restart to read the app's configuration.
//!
//! Calls from apps to daprd:
//!
//! - [`affinity`] decides which replica must handle a call.
//! - [`subscriptions`] tracks which pod has subscribed to a configuration store.
//! - [`limits`] restricts the load of each client.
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
pub mod budget;
pub mod endpoint;
pub mod exclusive;
pub mod handover;
pub mod hold_queue;
pub mod keys;
pub mod leader;
pub mod limits;
pub mod pool;
pub mod rendezvous;
pub mod route;
pub mod slices;
pub mod streams;
pub mod subscriptions;
pub mod token;
pub mod tunnels;
