//! The rule for actors.
//!
//! An instance exists from its first call until its sidecar deactivates it or exits. An instance
//! that only exists does no harm: a frozen sidecar cannot deactivate anything. The rule is violated
//! when an instance handles a call after another instance of the same actor has handled one.

use std::collections::{BTreeMap, BTreeSet};

use super::{Report, Rule};
use crate::{history::Event, testbed::Node};

/// The state of all actors.
#[derive(Debug, Default)]
pub(super) struct Actors<'h> {
    /// The actor and the sidecar of each existing instance.
    instances: BTreeSet<(&'h str, Node)>,
    /// The sidecar that handled the latest call of each actor.
    latest: BTreeMap<&'h str, Node>,
    /// An actor is reported once per fault.
    reported: BTreeSet<(&'h str, u64)>,
}

impl<'h> Actors<'h> {
    pub(super) fn observe(&mut self, event: &'h Event, report: &mut Report) {
        match event {
            Event::Called { actor, sidecar } => self.call(actor, *sidecar, report),
            Event::Deactivated { actor, sidecar } => {
                self.instances.remove(&(actor, *sidecar));
            }
            Event::Exited { node } => self.instances.retain(|(_, sidecar)| sidecar != node),
            Event::CallReturned { succeeded, .. } => {
                report.counts.calls += 1;
                report.counts.failed_calls += u64::from(!succeeded);
            }
            _ => {}
        }
    }

    fn call(&mut self, actor: &'h str, sidecar: Node, report: &mut Report) {
        let previous = self.latest.insert(actor, sidecar);
        if self.instances.insert((actor, sidecar)) {
            report.counts.activations += 1;
        } else if let Some(other) = previous.filter(|other| *other != sidecar)
            && self.reported.insert((actor, report.counts.faults))
        {
            let detail = format!("{actor} was active on both {sidecar} and {other}");
            report.violate(Rule::SingleActivation, detail);
        }
    }
}
