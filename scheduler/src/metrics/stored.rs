//! Gauges for the jobs that this replica owns. Dapr's scheduler does not have these metrics.

use std::{collections::BTreeMap, fmt, sync::Arc};

use parking_lot::Mutex;
use prometheus_client::{collector::Collector, encoding::DescriptorEncoder, metrics::MetricType};
use trilby_scheduler_core::{
    engine::{JobState, Summary},
    name::namespace_and_target,
    streams::TargetType,
};

/// Maximum number of apps and actor types per namespace that get their own series. The limit is
/// needed because apps can create any number of actor types.
const MAX_TARGETS: usize = 200;
/// Maximum number of apps and actor types that get their own series, across all namespaces.
const MAX_SERIES: usize = 5_000;
/// The value of the `target` label for the apps and actor types that do not get their own series.
const OTHERS: &str = "_other";

/// A collector of the most recent job counts. Clones share their values.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoredJobs(Arc<Mutex<BTreeMap<Labels, Summary>>>);

type Labels = Vec<(&'static str, String)>;

// === impl StoredJobs ===

impl StoredJobs {
    /// Replaces the job counts with new summaries, keyed by consumer (an app or actor type).
    pub(crate) fn set(&self, summaries: BTreeMap<&str, Summary>) {
        let mut series = BTreeMap::new();
        let mut targets = BTreeMap::<&str, usize>::new();
        // Iterate in reverse, so that apps get their own series before actor types do.
        for (consumer, summary) in summaries.into_iter().rev() {
            let (namespace, target) = namespace_and_target(consumer);
            let count = targets.entry(namespace).or_default();
            *count += 1;
            let is_beyond = *count > MAX_TARGETS || series.len() >= MAX_SERIES;
            let target = if is_beyond { OTHERS } else { target };
            let labels = vec![
                ("job_namespace", namespace.to_owned()),
                ("target", target.to_owned()),
                ("type", type_name(Some(TargetType::of(consumer))).to_owned()),
            ];
            let known = series.entry(labels).and_modify(|sum| add(sum, &summary));
            known.or_insert(summary);
        }
        *self.0.lock() = series;
    }
}

impl Collector for StoredJobs {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let series = self.0.lock();
        let name = "trilby_scheduler_jobs";
        let help = "Number of jobs that this replica owns";
        let mut gauges = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (labels, summary) in series.iter() {
            for (state, jobs) in &summary.jobs {
                let labels = [&labels[..], &[("state", state_name(*state).to_owned())]].concat();
                gauges
                    .encode_family(&labels)?
                    .encode_gauge(&i64::from(*jobs))?;
            }
        }
        let name = "trilby_scheduler_next_due_timestamp";
        let help = "Earliest due time of the jobs that this replica owns, in Unix seconds";
        let mut gauges = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (labels, summary) in series.iter() {
            gauges
                .encode_family(labels)?
                .encode_gauge(&summary.due.as_second())?;
        }
        Ok(())
    }
}

fn add(sum: &mut Summary, summary: &Summary) {
    for (state, jobs) in &summary.jobs {
        sum.add(*state, *jobs, summary.due);
    }
}

/// Returns the value of the `type` label, which all metrics share.
pub(super) fn type_name(target: Option<TargetType>) -> &'static str {
    match target {
        Some(TargetType::Job) => "job",
        Some(TargetType::ActorReminder) => "actor",
        None => "unknown",
    }
}

pub(crate) fn state_name(state: JobState) -> &'static str {
    match state {
        JobState::Scheduled => "scheduled",
        JobState::Running => "running",
        JobState::Retrying => "retrying",
        JobState::Overdue => "overdue",
        JobState::Undeliverable => "undeliverable",
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::{encoding::text::encode, registry::Registry};

    use super::*;

    #[test]
    fn many_actor_types_in_one_namespace_do_not_displace_other_namespaces() {
        let mut consumers = vec!["app||shop||cart||".to_owned()];
        consumers
            .extend((0..MAX_TARGETS + 3).map(|index| format!("actorreminder||bank||{index}||")));
        let summary = Summary {
            jobs: [(JobState::Overdue, 2)].into(),
            due: jiff::Timestamp::UNIX_EPOCH,
        };
        let stored = StoredJobs::default();
        let mut registry = Registry::default();
        let mut text = String::new();
        stored.set(
            consumers
                .iter()
                .map(|consumer| (&**consumer, summary.clone()))
                .collect(),
        );
        registry.register_collector(Box::new(stored));
        encode(&mut text, &registry).unwrap();
        for series in [
            r#"jobs{job_namespace="bank",target="_other",type="actor",state="overdue"} 6"#,
            r#"jobs{job_namespace="shop",target="cart",type="job",state="overdue"} 2"#,
            r#"next_due_timestamp{job_namespace="shop",target="cart",type="job"} 0"#,
        ] {
            assert!(text.contains(series), "{series}: {text}");
        }
    }
}
