//! Metrics and traces: none, or too many.

use trilby_config::truthy;
use trilby_diagnostics::Reason::{MetricsCardinalityHigh, MetricsDisabled, TraceSamplingHigh};
use trilby_model::Kind;

use crate::Facts;
use crate::finding::Findings;

pub(super) fn configurations(facts: &Facts, found: &mut Findings) {
    for (key, spec) in facts.specs(Kind::Configuration) {
        for field in ["metric", "metrics"] {
            let http = &spec[field]["http"];
            let paths = http["pathMatching"].as_array();
            if http["increasedCardinality"] == true && paths.is_none_or(Vec::is_empty) {
                let message = format!("spec.{field}.http.increasedCardinality is true");
                found.add(MetricsCardinalityHigh, key, message);
            }
        }
        let rate = spec["tracing"]["samplingRate"].as_str();
        if rate.and_then(|it| it.parse().ok()) >= Some(1.0) {
            found.add(TraceSamplingHigh, key, "spec.tracing.samplingRate is 1");
        }
    }
}

pub(super) fn switches(facts: &Facts, found: &mut Findings) {
    for service in facts.services().filter(|it| !it.has_metrics()) {
        let message = "it runs with --enable-metrics=false";
        found.add(MetricsDisabled, service.key, message);
    }
    for (key, workload) in facts.with_sidecar() {
        let switch = workload.annotation("dapr.io/enable-metrics");
        if switch.is_some_and(|it| !truthy(it)) {
            found.add(MetricsDisabled, key, "dapr.io/enable-metrics is off");
        }
    }
}
