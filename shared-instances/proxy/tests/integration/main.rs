//! Integration tests that run the proxy between real clients and servers on the loopback interface.

#![expect(clippy::unwrap_used, reason = "tests may panic")]
#![expect(
    clippy::disallowed_methods,
    reason = "spawned tasks stop with the test's runtime"
)]

mod actors;
mod backend;
mod client;
mod connection_lifetime;
mod deadlines;
mod endpoints;
mod event_copies;
mod exclusive;
mod forward;
mod grpc;
mod guard;
mod handover;
mod health;
mod hold_queue;
mod hosted;
mod keys;
mod knative;
mod limits;
mod logs;
mod named_host;
mod program;
mod relay;
mod replicas;
mod results;
mod setup;
mod slow_apps;
mod small_messages;
mod startup;
mod tls;
mod tunnels;
mod unready;
mod uptime;
