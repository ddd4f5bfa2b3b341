//! What the proxy decides, by tables and properties.

#![expect(clippy::unwrap_used, reason = "a test may fail loudly")]

mod actors;
mod app_config_drift;
mod exclusive;
mod guard;
mod hold_queue;
mod pool;
mod rendezvous;
mod route;
mod slices;
