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
mod daprd;
mod deadlines;
mod endpoints;
mod event_copies;
mod exclusive;
mod failover;
mod fair_share;
mod forward;
mod grpc;
mod guard;
mod handlers;
mod health;
mod hold_queue;
mod hosted;
mod keys;
mod knative;
mod lifecycle;
mod limits;
mod logs;
mod named_host;
mod program;
mod relay;
mod relay_program;
mod replicas;
mod restart_requests;
mod results;
mod setup;
mod slow_apps;
mod small_messages;
mod startup;
mod streams;
mod tls;
mod tunnels;
mod unready;
mod uploads;
mod uptime;
