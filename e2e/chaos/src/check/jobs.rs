//! Checks the delivery guarantees for jobs.
//!
//! A job should be delivered once for each of its due times ("ticks"). A delivery does not identify
//! its due time, so the checker compares only totals. For each job, it compares the number of due
//! times so far, the number of deliveries, and the job's stored counter.

use std::{collections::BTreeMap, time::Duration};

use trilby_testbed::workload::{Event, Ticks};

use super::{Report, Rule, harmless::Harmless};

/// How many duplicate deliveries of a job are allowed during one fault.
///
/// A job is delivered again if a scheduler replica or a sidecar joins or leaves before the job's
/// acknowledgment is stored (docs/concepts/scheduler.md). Each fault causes two such membership
/// changes: one when the fault starts and one when it ends.
const REPEATS_PER_FAULT: u64 = 2;

/// The state of all requested jobs.
#[derive(Debug, Default)]
pub(super) struct Jobs<'h> {
    jobs: BTreeMap<&'h str, Job<'h>>,
    stopped: Option<Duration>,
}

#[derive(Debug)]
struct Job<'h> {
    name: &'h str,
    ticks: Ticks,
    is_acknowledged: bool,
    /// Number of deliveries that were neither early nor repeated.
    delivered: u64,
    /// Number of duplicate deliveries during each fault. The key is the fault's sequence number,
    /// that is, the number of faults injected before the delivery.
    repeats: BTreeMap<u64, u64>,
    /// Values of the job's stored counter, keyed by the revision of the write.
    counts: BTreeMap<i64, u64>,
}

// === impl Jobs ===

impl<'h> Jobs<'h> {
    pub(super) fn observe(
        &mut self,
        event: &'h Event,
        harmless: &Harmless<'_>,
        report: &mut Report,
    ) {
        match event {
            Event::Requested { job, ticks } => {
                report.counts.requested += 1;
                self.jobs.insert(job, Job::new(job, *ticks));
            }
            Event::Acknowledged { job } => self.update(job, |job| job.acknowledge(report)),
            Event::Delivered { job, .. } => self.update(job, |job| job.deliver(harmless, report)),
            Event::Counted {
                job,
                revision,
                count,
            } => self.update(job, |job| job.store(*revision, *count, report)),
            Event::Stopped => self.stopped = Some(report.time),
            _ => {}
        }
    }

    /// Reports each scheduled run of a job that is still undelivered at the end of the history.
    pub(super) fn finish(&self, report: &mut Report) {
        let stopped = self.stopped.unwrap_or(report.time);
        for job in self.jobs.values().filter(|job| job.is_acknowledged) {
            job.finish(stopped, report);
        }
    }

    fn update(&mut self, name: &str, update: impl FnOnce(&mut Job<'h>)) {
        if let Some(job) = self.jobs.get_mut(name) {
            update(job);
        }
    }
}

// === impl Job ===

impl<'h> Job<'h> {
    fn new(name: &'h str, ticks: Ticks) -> Self {
        Self {
            name,
            ticks,
            is_acknowledged: false,
            delivered: 0,
            repeats: BTreeMap::new(),
            counts: BTreeMap::new(),
        }
    }

    fn acknowledge(&mut self, report: &mut Report) {
        report.counts.acknowledged += 1;
        self.is_acknowledged = true;
    }

    fn deliver(&mut self, harmless: &Harmless<'_>, report: &mut Report) {
        report.counts.deliveries += 1;
        if self.delivered < self.ticks.due_by(report.time) {
            let due = report.time.saturating_sub(self.measure_lateness(report));
            harmless.check_delivery(self.name, due, report);
            self.delivered += 1;
        } else if report.time < self.ticks.first {
            let early = self.ticks.first.saturating_sub(report.time);
            self.violate(
                report,
                Rule::NotEarly,
                &format!("was delivered {early:.3?} early"),
            );
        } else {
            harmless.check_repeat(self.name, report);
            self.repeat(report);
        }
    }

    /// Records a duplicate delivery. A delivery counts as a duplicate if no run of the job is due
    /// when the delivery arrives.
    fn repeat(&mut self, report: &mut Report) {
        report.counts.repeats += 1;
        let repeats = self.repeats.entry(report.counts.faults).or_default();
        *repeats += 1;
        let allowed = REPEATS_PER_FAULT * report.faults.len() as u64;
        if report.faults.is_empty() {
            let detail = "was delivered again or early while no fault was active";
            self.violate(report, Rule::BoundedRepeats, detail);
        } else if *repeats == allowed + 1 {
            let detail = format!("was repeated more than {allowed} times");
            self.violate(report, Rule::BoundedRepeats, &detail);
        }
    }

    /// Checks one write to the job's counter. The same write can be seen several times and out of
    /// order, because every etcd member reports every write.
    fn store(&mut self, revision: i64, count: u64, report: &mut Report) {
        if self.counts.insert(revision, count).is_some() {
            return;
        }
        report.counts.counter_writes += 1;
        let neighbor = |(_, count): (_, &u64)| *count;
        let before = self.counts.range(..revision).next_back().map(neighbor);
        let after = self.counts.range(revision + 1..).next().map(neighbor);
        for pair in [before.zip(Some(count)), Some(count).zip(after)] {
            if let Some((from, to)) = pair.filter(|(from, to)| to < from) {
                let detail = format!("had its counter set back from {from} to {to}");
                self.violate(report, Rule::MonotonicCounter, &detail);
            }
        }
        if count > self.ticks.due_by(report.time) {
            let detail = format!("counted tick {count} before it was due");
            self.violate(report, Rule::NotEarly, &detail);
        } else if count > self.delivered + self.repeats.values().sum::<u64>() {
            let detail = format!("counted tick {count} without delivering it");
            self.violate(report, Rule::NoLoss, &detail);
        }
    }

    fn finish(&self, stopped: Duration, report: &mut Report) {
        let expected = self.ticks.due_by(stopped).max(1);
        if self.delivered < expected {
            let overdue = self.measure_lateness(report);
            if self.ticks.period.is_some() {
                report.backlog = report.backlog.max(overdue);
            }
            let detail = format!("had {} of {expected} deliveries", self.delivered);
            self.violate(report, Rule::NoLoss, &detail);
        }
    }

    /// Returns how late the job's next undelivered run is. Also updates the maximum delay in
    /// `report`.
    fn measure_lateness(&self, report: &mut Report) -> Duration {
        let due = self.ticks.after(self.delivered).unwrap_or(Duration::MAX);
        let lateness = report.time.saturating_sub(due);
        let worst = match self.ticks.period {
            Some(_) => &mut report.repeating_lateness,
            None => &mut report.one_shot_lateness,
        };
        *worst = lateness.max(*worst);
        lateness
    }

    fn violate(&self, report: &mut Report, rule: Rule, detail: &str) {
        report.violate(rule, format!("job {} {detail}", self.name));
    }
}
