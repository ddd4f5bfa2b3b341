//! Checks that apps do not notice a fault that is not an outage.

use std::time::Duration;

use trilby_testbed::workload::{Event, Impact};

use super::{Report, Rule};

/// The longest time by which a harmless fault may delay a job.
const MAX_DELAY: Duration = Duration::from_secs(2);

/// The latest fault, if it is harmless, and the leader's term.
#[derive(Debug, Default)]
pub(super) struct Harmless<'h> {
    fault: Option<Fault<'h>>,
    epoch: Option<u64>,
}

#[derive(Debug)]
struct Fault<'h> {
    start: Duration,
    /// The time of the recovery.
    end: Option<Duration>,
    exempt_job: Option<&'h str>,
}

impl<'h> Harmless<'h> {
    pub(super) fn observe(&mut self, event: &'h Event, report: &mut Report) {
        match event {
            Event::Injected { impact, .. } => self.begin(impact, report.time),
            Event::Recovered => {
                if let Some(fault) = &mut self.fault {
                    fault.end = Some(report.time);
                }
            }
            Event::Term { epoch } => {
                if let Some(previous) = self.epoch.replace(*epoch)
                    && previous != *epoch
                {
                    let detail = format!("the leader's term changed from {previous} to {epoch}");
                    self.forbid(detail, report);
                }
            }
            Event::Refused { job } => self.forbid(format!("job {job} was refused"), report),
            Event::CallReturned {
                sidecar,
                succeeded: false,
            } => self.forbid(format!("an actor call through {sidecar} failed"), report),
            Event::Exited { node } => self.forbid(format!("{node} exited"), report),
            _ => {}
        }
    }

    /// Checks the delivery of a tick. Only the time for which the tick has waited during the fault
    /// and its recovery counts.
    pub(super) fn check_delivery(&self, job: &str, due: Duration, report: &mut Report) {
        let Some(fault) = self.fault_for(job) else {
            return;
        };
        let end = fault.end.unwrap_or(report.time);
        let delay = end.saturating_sub(due.max(fault.start));
        report.harmless_delay = report.harmless_delay.max(delay);
        if delay > MAX_DELAY {
            report.violate(Rule::NoImpact, format!("job {job} was {delay:.1?} late"));
        }
    }

    /// Checks a delivery for which no tick was due.
    pub(super) fn check_repeat(&self, job: &str, report: &mut Report) {
        if self.fault_for(job).is_some() {
            self.forbid(format!("job {job} was repeated"), report);
        }
    }

    fn begin(&mut self, impact: &'h Impact, start: Duration) {
        self.fault = match impact {
            Impact::Outage | Impact::Degraded => None,
            Impact::Harmless { exempt_job } => Some(Fault {
                start,
                end: None,
                exempt_job: exempt_job.as_deref(),
            }),
        };
    }

    fn fault_for(&self, job: &str) -> Option<&Fault<'h>> {
        let fault = self.fault.as_ref();
        fault.filter(|fault| fault.exempt_job != Some(job))
    }

    /// Reports a violation if a harmless fault is active.
    fn forbid(&self, detail: String, report: &mut Report) {
        if self.fault.as_ref().is_some_and(|fault| fault.end.is_none()) {
            report.violate(Rule::NoImpact, detail);
        }
    }
}
