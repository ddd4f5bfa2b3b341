//! Table-driven and property-based tests of the proxy's decision logic.

#![expect(clippy::unwrap_used, reason = "tests may panic")]

mod access;
mod actors;
mod affinity;
mod app_config_drift;
mod exclusive;
mod guard;
mod handover;
mod hold_queue;
mod keys;
mod pool;
mod rendezvous;
mod route;
mod slices;
mod subscriptions;
mod tunnels;
