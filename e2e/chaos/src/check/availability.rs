//! Checks that the services keep working while a majority of their replicas is healthy.

use std::{collections::BTreeMap, time::Duration};

use trilby_testbed::workload::{Event, Impact};

use super::{Report, Rule};

/// The longest time between two deliveries of a repeating job, and between two successful actor calls.
const MAX_PAUSE: Duration = Duration::from_secs(40);

/// The latest signs of progress.
#[derive(Debug, Default)]
pub(super) struct Availability<'h> {
    /// The time of the latest delivery of each repeating job.
    deliveries: BTreeMap<&'h str, Duration>,
    /// The time of the latest successful call of any actor.
    call: Option<Duration>,
    /// A pause counts only from this time, which is the end of the latest outage.
    since: Duration,
}

impl<'h> Availability<'h> {
    pub(super) fn observe(&mut self, event: &'h Event, report: &mut Report) {
        match event {
            Event::Injected {
                impact: Impact::Outage,
                ..
            } => self.since = Duration::MAX,
            Event::Recovered => self.since = self.since.min(report.time),
            Event::Requested { job, ticks } if ticks.period.is_some() => {
                self.deliveries.insert(job, ticks.first);
            }
            Event::Delivered { job, .. } => {
                if let Some(last) = self.deliveries.get_mut(job.as_str()) {
                    let last = std::mem::replace(last, report.time);
                    let pause = self.check_pause(&format!("job {job}"), last, report);
                    report.job_pause = report.job_pause.max(pause);
                }
            }
            Event::CallReturned {
                succeeded: true, ..
            } => {
                if let Some(last) = self.call.replace(report.time) {
                    let pause = self.check_pause("all actor calls", last, report);
                    report.actor_pause = report.actor_pause.max(pause);
                }
            }
            _ => {}
        }
    }

    /// Returns the length of the pause that began at `last` and ends now.
    fn check_pause(&self, subject: &str, last: Duration, report: &mut Report) -> Duration {
        let pause = report.time.saturating_sub(last.max(self.since));
        if pause > MAX_PAUSE {
            let detail = format!("{subject} paused for {pause:.1?}");
            report.violate(Rule::Availability, detail);
        }
        pause
    }
}
