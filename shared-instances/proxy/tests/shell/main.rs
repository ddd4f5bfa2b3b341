//! The proxy's shell over loopback, between real clients and real servers.

#![expect(clippy::unwrap_used, reason = "a test may fail loudly")]
#![expect(
    clippy::disallowed_methods,
    reason = "spawned tasks end with the test's runtime"
)]

mod actors;
mod backend;
mod client;
mod connection_lifetime;
mod endpoints;
mod event_copies;
mod exclusive;
mod forward;
mod grpc;
mod guard;
mod health;
mod hold_queue;
mod limits;
mod program;
mod setup;
mod slow_apps;
mod tls;
