//! Gauges of the jobs that this replica owns, which Dapr's scheduler does not have.

use std::{collections::BTreeMap, fmt, sync::Arc};

use parking_lot::Mutex;
use prometheus_client::{collector::Collector, encoding::DescriptorEncoder, metrics::MetricType};
use trilby_scheduler_core::{
    engine::{JobState, Summary},
    name::namespace_and_target,
    streams::TargetType,
};

/// Apps and actor types of a namespace that have series of their own; apps invent actor types.
const MAX_TARGETS: usize = 200;
/// The same of all namespaces together.
const MAX_SERIES: usize = 5_000;
/// The target of all further ones.
const OTHERS: &str = "_other";

/// The last count; clones show the same.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoredJobs(Arc<Mutex<BTreeMap<Labels, Summary>>>);

type Labels = Vec<(&'static str, String)>;

// === impl StoredJobs ===

impl StoredJobs {
    /// Replaces the last count.
    pub(crate) fn set(&self, summaries: BTreeMap<&str, Summary>) {
        let (mut series, mut targets) = (BTreeMap::new(), BTreeMap::<&str, usize>::new());
        // Backwards, so that apps come before actor types.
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
            let known = series.entry(labels).and_modify(|it| add(it, &summary));
            known.or_insert(summary);
        }
        *self.0.lock() = series;
    }
}

impl Collector for StoredJobs {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let series = self.0.lock();
        let (name, help) = ("trilby_scheduler_jobs", "Jobs that this replica owns");
        let mut gauges = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (labels, summary) in series.iter() {
            for (state, jobs) in &summary.jobs {
                let labels = [&labels[..], &[("state", state_name(*state).to_owned())]].concat();
                gauges
                    .encode_family(&labels)?
                    .encode_gauge(&i64::from(*jobs))?;
            }
        }
        let (name, help) = (
            "trilby_scheduler_next_due_timestamp",
            "When the first is due",
        );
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
    sum.due = sum.due.min(summary.due);
    for (state, jobs) in &summary.jobs {
        *sum.jobs.entry(*state).or_default() += jobs;
    }
}

/// The label `type` of all metrics.
pub(super) fn type_name(target: Option<TargetType>) -> &'static str {
    match target {
        Some(TargetType::Job) => "job",
        Some(TargetType::ActorReminder) => "actor",
        None => "unknown",
    }
}

fn state_name(state: JobState) -> &'static str {
    match state {
        JobState::Scheduled => "scheduled",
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
    fn a_namespace_with_many_actor_types_takes_no_series_from_others() {
        let mut consumers = vec!["app||shop||cart||".to_owned()];
        consumers.extend((0..MAX_TARGETS + 3).map(|it| format!("actorreminder||bank||{it}||")));
        let summary = Summary {
            jobs: [(JobState::Overdue, 2)].into(),
            due: jiff::Timestamp::UNIX_EPOCH,
        };
        let (stored, mut registry, mut text) =
            (StoredJobs::default(), Registry::default(), String::new());
        stored.set(
            consumers
                .iter()
                .map(|it| (&**it, summary.clone()))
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
