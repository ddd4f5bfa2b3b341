//! Adds the replica's load to its report.

use tokio::time::sleep;
use trilby_proxy_core::load::{LoadMeter, SAMPLE_INTERVAL};

use super::Report;
use crate::metrics::{Metrics, Side};

impl Report {
    /// Samples `metrics`, and reports each large change of the load. Never returns.
    pub(crate) async fn measure(self, metrics: Metrics) {
        let mut meter = LoadMeter::default();
        let in_flight = metrics.in_flight(Side::App);
        loop {
            sleep(SAMPLE_INTERVAL).await;
            if let Some(load) = meter.sample(metrics.calls.get(), in_flight.get().unsigned_abs()) {
                self.content.send_modify(|report| report.load = load);
            }
        }
    }
}
