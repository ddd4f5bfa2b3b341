//! Table-driven and property-based tests of the proxy's decision logic.

#![expect(clippy::unwrap_used, reason = "tests may panic")]

mod access;
mod actors;
mod affinity;
mod app_config_drift;
mod app_pods;
mod exclusive;
mod fairness;
mod guard;
mod handlers;
mod hold_queue;
mod keys;
mod lanes;
mod lifecycle;
mod pool;
mod rendezvous;
mod resume;
mod route;
mod slices;
mod subscriptions;
mod tunnels;
