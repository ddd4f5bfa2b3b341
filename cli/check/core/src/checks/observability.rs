//! Checks for disabled metrics, high metric cardinality and high trace sampling rates.

use trilby_config::truthy;
use trilby_diagnostics::Reason::{MetricsCardinalityHigh, MetricsDisabled, TraceSamplingHigh};
use trilby_model::Kind;

use crate::Facts;
use crate::finding::Findings;

pub(super) fn configurations(facts: &Facts, findings: &mut Findings) {
    for (key, spec) in facts.specs(Kind::Configuration) {
        for field in ["metric", "metrics"] {
            let http = &spec[field]["http"];
            let paths = http["pathMatching"].as_array();
            if http["increasedCardinality"] == true && paths.is_none_or(Vec::is_empty) {
                let message = format!("spec.{field}.http.increasedCardinality is true");
                findings.add(MetricsCardinalityHigh, key, message);
            }
        }
        let rate = spec["tracing"]["samplingRate"].as_str();
        if rate.and_then(|rate| rate.parse().ok()) >= Some(1.0) {
            findings.add(TraceSamplingHigh, key, "spec.tracing.samplingRate is 1");
        }
    }
}

pub(super) fn switches(facts: &Facts, findings: &mut Findings) {
    for service in facts.services().filter(|service| !service.has_metrics()) {
        let message = "the service runs with --enable-metrics=false";
        findings.add(MetricsDisabled, service.key, message);
    }
    for (key, workload) in facts.with_sidecar() {
        let switch = workload.annotation("dapr.io/enable-metrics");
        if switch.is_some_and(|value| !truthy(value)) {
            findings.add(
                MetricsDisabled,
                key,
                "dapr.io/enable-metrics disables the sidecar's metrics",
            );
        }
    }
}
