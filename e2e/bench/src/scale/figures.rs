//! Computes what the app experienced in the last part of a history.
//!
//! A delivery does not identify its tick. As in the fault test, a delivery counts as a repeat
//! if no tick of its job is outstanding.

use std::{collections::HashMap, time::Duration};

use anyhow::{Result, ensure};
use trilby_testbed::workload::{Entry, Event, Ticks};

/// A tick counts as lost if it has been due for this long at the end of the history.
const LOST_AFTER: Duration = Duration::from_secs(2);

/// The figures of one period.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Figures {
    /// The time from the due time to the delivery of each tick, in ascending order.
    delays: Vec<Duration>,
    /// The longest time between two deliveries of a repeating job.
    pub(super) longest_gap: Duration,
    /// The longest time for which a repeating job has not fired at the end of the period.
    pub(super) open_gap: Duration,
    /// The time of the first delivery of a job that was requested in the period.
    pub(super) first_new_job: Option<Duration>,
    /// The time by which every repeating job has fired in the period.
    pub(super) all_fired: Option<Duration>,
    /// The number of deliveries for which no tick was outstanding.
    pub(super) repeats: u64,
    /// The number of acknowledged jobs, including those from before the period.
    pub(super) acknowledged: u64,
    /// The number of acknowledged one-shot jobs that are overdue.
    pub(super) lost_jobs: u64,
    /// The number of overdue ticks of repeating jobs.
    pub(super) lost_ticks: u64,
}

#[derive(Debug)]
struct Job {
    ticks: Ticks,
    is_new: bool,
    is_acknowledged: bool,
    /// The number of deliveries that were not repeats.
    delivered: u64,
    last_delivery: Duration,
    first_in_period: Option<Duration>,
}

impl Figures {
    /// Returns the figures of the period from `since` until `now`, which ends the history.
    pub(super) fn new<'h>(
        entries: impl IntoIterator<Item = &'h Entry>,
        since: Duration,
        now: Duration,
    ) -> Self {
        let mut figures = Self::default();
        let mut jobs = HashMap::new();
        for (time, event) in entries {
            match event {
                Event::Requested { job, ticks } => {
                    jobs.insert(job, Job::new(*ticks, *time >= since));
                }
                Event::Acknowledged { job } => {
                    jobs.entry(job).and_modify(|job| job.is_acknowledged = true);
                }
                Event::Delivered { job, .. } => {
                    jobs.entry(job)
                        .and_modify(|job| figures.deliver(job, *time, since));
                }
                _ => {}
            }
        }
        for job in jobs.values().filter(|job| job.is_acknowledged) {
            figures.finish(job, now);
        }
        let repeating = jobs.values().filter(|job| job.ticks.period.is_some());
        let firsts: Option<Vec<_>> = repeating.map(|job| job.first_in_period).collect();
        figures.all_fired = firsts.into_iter().flatten().max();
        figures.delays.sort_unstable();
        figures
    }

    /// Returns a percentile of the delays. The 100th percentile is the maximum.
    pub(super) fn delay(&self, percentile: usize) -> Option<Duration> {
        let rank = (self.delays.len() * percentile).div_ceil(100);
        self.delays.get(rank.checked_sub(1)?).copied()
    }

    /// Fails if an acknowledged job or a tick is overdue.
    pub(super) fn ensure_no_loss(&self) -> Result<()> {
        ensure!(self.lost_jobs == 0, "{} jobs were lost", self.lost_jobs);
        ensure!(self.lost_ticks == 0, "{} ticks were lost", self.lost_ticks);
        Ok(())
    }

    fn deliver(&mut self, job: &mut Job, time: Duration, since: Duration) {
        let due = job.ticks.after(job.delivered).filter(|due| *due <= time);
        let gap = time.saturating_sub(job.last_delivery);
        job.delivered += u64::from(due.is_some());
        job.last_delivery = time;
        if time < since {
            return;
        }
        job.first_in_period.get_or_insert(time);
        match due {
            Some(due) => self.delays.push(time.saturating_sub(due)),
            None => self.repeats += 1,
        }
        if job.ticks.period.is_some() {
            self.longest_gap = self.longest_gap.max(gap);
        }
        if job.is_new {
            self.first_new_job.get_or_insert(time);
        }
    }

    fn finish(&mut self, job: &Job, now: Duration) {
        self.acknowledged += 1;
        let due = job.ticks.due_by(now.saturating_sub(LOST_AFTER));
        let overdue = due.saturating_sub(job.delivered);
        if job.ticks.period.is_some() {
            self.lost_ticks += overdue;
            self.open_gap = self.open_gap.max(now.saturating_sub(job.last_delivery));
        } else {
            self.lost_jobs += overdue;
        }
    }
}

impl Job {
    fn new(ticks: Ticks, is_new: bool) -> Self {
        Self {
            ticks,
            is_new,
            is_acknowledged: false,
            delivered: 0,
            last_delivery: ticks.first,
            first_in_period: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use trilby_testbed::Node;

    use super::*;

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// Returns the entries of an acknowledged job that is due when it is requested.
    fn job(name: &str, requested: u64, period: Option<u64>, deliveries: &[u64]) -> Vec<Entry> {
        let first = seconds(requested);
        let period = period.map(seconds);
        let ticks = Ticks { first, period };
        let job = || name.to_owned();
        let mut entries = vec![
            (first, Event::Requested { job: job(), ticks }),
            (first, Event::Acknowledged { job: job() }),
        ];
        for &time in deliveries {
            let sidecar = Node::Sidecar(0);
            entries.push((
                seconds(time),
                Event::Delivered {
                    job: job(),
                    sidecar,
                },
            ));
        }
        entries
    }

    #[test]
    fn reports_an_outage_that_loses_one_job_and_repeats_a_tick() {
        let mut entries = [
            job("repeating", 0, Some(1), &[0, 1, 5, 5, 5, 5, 5, 6]),
            job("lost", 1, None, &[]),
            job("old", 1, None, &[3]),
            job("new", 3, None, &[4]),
        ]
        .concat();
        entries.sort_by_key(|(time, _)| *time);
        let figures = Figures::new(&entries, seconds(2), seconds(10));
        let expected = Figures {
            delays: [0, 0, 1, 1, 2, 2, 3].map(seconds).into(),
            longest_gap: seconds(4),
            open_gap: seconds(4),
            first_new_job: Some(seconds(4)),
            all_fired: Some(seconds(5)),
            repeats: 1,
            acknowledged: 4,
            lost_jobs: 1,
            lost_ticks: 2,
        };
        assert_eq!(figures, expected);
        assert!(figures.ensure_no_loss().is_err());
        assert_eq!(figures.delay(50), Some(seconds(1)));
        assert_eq!(figures.delay(100), Some(seconds(3)));
    }
}
