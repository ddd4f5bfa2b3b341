//! Checks that each actor has only one active instance.
//!
//! An instance exists from its first call until its sidecar deactivates the actor or exits. Two
//! instances of an actor may exist at the same time, because a frozen sidecar cannot deactivate its
//! actors. However, once another instance has handled a call, the earlier instance must not handle
//! any more calls.

use std::collections::{BTreeMap, BTreeSet};

use trilby_testbed::{Node, workload::Event};

use super::{Report, Rule};

/// The state of all actors.
#[derive(Debug, Default)]
pub(super) struct Actors<'h> {
    /// The existing actor instances. Each instance is a pair of an actor and the sidecar that hosts
    /// it.
    instances: BTreeSet<(&'h str, Node)>,
    /// The sidecar that handled the latest call of each actor.
    latest: BTreeMap<&'h str, Node>,
    /// The violations that were already reported. Each entry holds an actor and the sequence number
    /// of the injected fault. Each actor is reported at most once per fault.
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
