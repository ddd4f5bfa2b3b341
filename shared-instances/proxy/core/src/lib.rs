//! The rules of the proxy beside a shared daprd, without I/O or clock.
//!
//! ```text
//! towards the app                          towards the apps
//!   EndpointSlice -> slices -> pool          source, limits: who may connect, how much
//!   route: what kind of call it is           token:          who may call
//!   pool: least outstanding, near first      route:          what never reaches daprd
//!   actors: which pod has the actor          age:            when a connection has to go
//!   streams: which connection takes a call
//!   hold_queue: how long a call is held
//!   exclusive, leader: which instance delivers an event that all of them get
//!   app_config_drift: whether daprd has to restart to read the app's configuration
//! ```

pub mod actors;
pub mod age;
pub mod app_config_drift;
pub mod endpoint;
pub mod exclusive;
pub mod hold_queue;
pub mod leader;
pub mod limits;
pub mod pool;
pub mod rendezvous;
pub mod route;
pub mod slices;
pub mod source;
pub mod streams;
pub mod token;
