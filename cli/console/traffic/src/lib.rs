//! Derives call rates, failures and latencies from the metrics of Dapr sidecars.
//!
//! ```text
//! metrics of a sidecar --> Collector --> Round --> History --+
//!                                                            +--> Traffic
//! PrometheusQuery --> responses of Prometheus ---------------+
//! ```
//!
//! Tenants control the metrics of their sidecars. A call is therefore attributed to the app whose
//! pod reported it, never to an app that a label names. Metrics that cannot give a correct rate
//! leave a marked gap.
//!
//! This crate performs no I/O and does not read the clock.

mod collector;
mod counters;
mod history;
mod metrics;
mod prometheus;
mod reading;
mod sizing;
mod traffic;

pub use collector::{Collector, MAX_SCRAPE_DURATION, Round, Scrape};
pub use history::History;
pub use prometheus::{PrometheusQuery, Range, Selector};
pub use sizing::Sizing;
pub use traffic::{CallKind, Edge, Peer, Point, Rates, Traffic};
