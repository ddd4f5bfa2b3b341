//! Finds out which workloads need a restart, and which of them may restart now.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use trilby_crds::sidecar_rollout::{Cause, Restart, Step, WorkloadNote, WorkloadRef};
use trilby_model::rollout::{revision, selected_revision};

use crate::{
    attempt::{Attempt, Direction},
    cluster::{Namespace, ObservedPod, ObservedWorkload},
    hold::Hold,
    outcome::is_gate_failure,
    round::{Round, selects},
    window::{InvalidWindow, Window},
};

/// Takes the place of the revision in an annotation that leaves the choice of the image to the injector.
const NO_REVISION: &str = "none";

/// The inputs from which the standing of a workload follows.
#[derive(Clone, Copy)]
pub(crate) struct Survey<'a, 'attempt> {
    round: Round<'a>,
    attempt: &'attempt Attempt,
}

/// What the rollout has to do about a workload.
#[derive(Debug)]
pub(crate) enum Standing<'a> {
    Updated,
    /// The workload needs a restart, but the rollout is paused, halted or aborted.
    Outdated,
    Held(Hold),
    Due(Due<'a>),
}

/// A restart that may begin now.
#[derive(Debug)]
pub(crate) struct Due<'a> {
    pub(crate) owner: WorkloadRef,
    pub(crate) workload: &'a ObservedWorkload,
    pub(crate) cause: Cause,
    /// New value of the revision annotation.
    pub(crate) annotation: String,
    /// True if the restart returns unready pods to an earlier image.
    is_rescue: bool,
}

impl Due<'_> {
    /// Returns the restart in its first step.
    pub(crate) fn restart(&self, now: Timestamp) -> Restart {
        Restart {
            workload: self.owner.clone(),
            cause: self.cause,
            rescue: self.is_rescue,
            step: Step::Pending,
            since: Time(now),
            annotation: self.annotation.clone(),
            previous_annotation: self.workload.annotation.as_deref().map(str::to_owned),
            baseline: None,
        }
    }

    /// Returns the reason why the restart must wait while the `disrupted` workloads of its
    /// namespace replace their pods.
    pub(crate) fn wait(&self, round: Round<'_>, disrupted: &[&ObservedWorkload]) -> Option<Hold> {
        let unrest = self.workload.unrest.as_ref();
        // A rescue cannot wait for the recovery that only the rescue brings.
        if let Some(hold) = unrest.filter(|hold| !self.is_rescue || **hold == Hold::Paused) {
            return Some(hold.clone());
        }
        let mut budgets = round
            .cluster
            .budgets_of(&self.owner.namespace, self.workload);
        let exhausted = budgets.find(|(_, budget)| {
            let is_alone = !disrupted.iter().any(|other| budget.covers(other));
            let all = disrupted.iter().copied().chain([self.workload]);
            !(budget.allows(all) || (self.is_rescue && is_alone))
        });
        exhausted.map(|(name, _)| Hold::BudgetExhausted(name.into()))
    }
}

impl<'a, 'attempt> Survey<'a, 'attempt> {
    pub(crate) const fn new(round: Round<'a>, attempt: &'attempt Attempt) -> Self {
        Self { round, attempt }
    }

    /// Returns the standing of each workload that has pods with daprd, ordered by namespace.
    pub(crate) fn all(self) -> Vec<(WorkloadRef, Standing<'a>)> {
        let pods: Vec<_> = self.round.cluster.pods().collect();
        let mut owners = BTreeMap::<_, Vec<&ObservedPod>>::new();
        // The pods of a workload have similar names, so most of them are adjacent.
        for siblings in pods.chunk_by(|left, right| owner_of(*left) == owner_of(*right)) {
            let known = owners.entry(owner_of(siblings[0])).or_default();
            known.extend(siblings.iter().map(|(_, pod)| *pod));
        }
        let standings = owners.into_iter().filter_map(|(owner, pods)| {
            let owner = to_reference(owner);
            let standing = self.standing(&owner, &pods)?;
            Some((owner, standing))
        });
        standings.collect()
    }

    /// Returns the workloads whose trust anchors expire soon.
    pub(crate) fn expiring(self) -> BTreeSet<WorkloadRef> {
        let cluster = self.round.cluster;
        let pods = cluster.pods().filter(|(_, pod)| self.has_old_anchors(pod));
        let served = pods.filter(|(name, _)| {
            let namespace = cluster.namespace(name);
            namespace.is_some_and(|namespace| self.serves(namespace, None))
        });
        served.map(owner_of).map(to_reference).collect()
    }

    /// Returns `None` if another control plane serves the workload.
    pub(crate) fn standing(
        self,
        owner: &WorkloadRef,
        pods: &[&ObservedPod],
    ) -> Option<Standing<'a>> {
        let namespace = self.round.cluster.namespace(&owner.namespace)?;
        let workload = self.round.cluster.workload(owner);
        if !self.serves(namespace, workload) {
            return None;
        }
        let current = workload.and_then(|workload| workload.annotation.as_deref());
        let is_pinned = namespace.is_pinned || pods.iter().any(|pod| pod.is_pinned);
        let is_outdated = pods.iter().any(|pod| self.is_outdated(pod, workload));
        let mut exclusions = self.attempt.exclusions_of(owner);
        let needs_image = is_outdated && !is_pinned && !exclusions.any(is_gate_failure);
        let restart = self.restart(pods, current, needs_image);
        if restart.is_none() && !is_outdated {
            return Some(Standing::Updated);
        }
        let Some(workload) = workload else {
            return Some(Standing::Held(unsupported(&owner.kind)));
        };
        let restart = if self.attempt.is_frozen(self.round) {
            None
        } else {
            restart
        };
        // A workload that has failed with the new image still restarts for the other causes.
        let exclusion = self
            .attempt
            .exclusions_of(owner)
            .find(|exclusion| restart.is_none() || !is_gate_failure(exclusion));
        let hold = self.hold(owner, namespace, workload, exclusion);
        let Some((cause, annotation)) = restart else {
            let hold = if is_pinned { Some(Hold::Pinned) } else { hold };
            let hold = hold.or_else(|| workload.unrest.clone());
            return Some(hold.map_or(Standing::Outdated, Standing::Held));
        };
        let due = Due {
            owner: owner.clone(),
            workload,
            cause,
            is_rescue: cause != Cause::TrustAnchors && self.is_rescue(&annotation, pods),
            annotation,
        };
        let hold = hold.or_else(|| due.wait(self.round, &[]));
        Some(hold.map_or(Standing::Due(due), Standing::Held))
    }

    /// Returns true if this control plane serves a workload. The control plane without a revision
    /// runs the shared instances of all namespaces.
    fn serves(self, namespace: &Namespace, workload: Option<&ObservedWorkload>) -> bool {
        let is_instance = workload.is_some_and(|workload| workload.instance.is_some());
        let served_by = if is_instance {
            None
        } else {
            namespace.control_plane_revision.as_deref()
        };
        served_by == self.round.settings.control_plane_revision.as_deref()
    }

    /// Returns true if `annotation` returns an unready pod from a later image to the default image
    /// or the previous one. Only these images have passed a whole rollout.
    fn is_rescue(self, annotation: &str, pods: &[&ObservedPod]) -> bool {
        let images = self.round.images;
        let previous = self.attempt.previous_default.as_deref();
        let mut proven = images.default_image().into_iter().chain(previous);
        let Some(target) = proven.find(|image| selects(Some(annotation), image)) else {
            return false;
        };
        // An earlier image, which a failed app can keep, has no revision.
        let is_later = |image: &str| image != target && images.0.contains_key(&revision(image));
        pods.iter()
            .any(|pod| pod.ready_since.is_none() && is_later(&pod.image))
    }

    /// Returns true if a pod needs a restart of its workload to get the new image.
    fn is_outdated(self, pod: &ObservedPod, workload: Option<&ObservedWorkload>) -> bool {
        // Another restart would not replace a pod that the last one left on an unreachable node.
        let is_straggler = |workload: &ObservedWorkload| {
            workload.unrest.is_none()
                && pod.annotation != workload.annotation
                && self
                    .round
                    .is_image_selected_by(workload.annotation.as_deref())
        };
        let image = self.round.settings.image.as_deref();
        image.is_some_and(|image| pod.image.as_str() != image)
            && !workload.is_some_and(is_straggler)
    }

    /// Returns true if the trust anchors of a pod expire soon, and a new pod would get other ones.
    fn has_old_anchors(self, pod: &ObservedPod) -> bool {
        let old = pod.expiring_anchors.as_deref();
        old.is_some_and(|old| self.round.cluster.anchors().is_some_and(|new| old != new))
    }

    /// Returns the cause and the new annotation of the restart that a workload needs.
    fn restart(
        self,
        pods: &[&ObservedPod],
        current: Option<&str>,
        needs_image: bool,
    ) -> Option<(Cause, String)> {
        let image = self.round.settings.image.as_deref();
        let (cause, selected) = match self.attempt.direction(self.round) {
            Direction::Forward if needs_image => (Cause::Image, revision(image?)),
            Direction::Back if self.round.is_image_selected_by(current) => {
                (Cause::Abort, revision(self.round.images.default_image()?))
            }
            _ if pods.iter().any(|pod| self.has_old_anchors(pod)) => (
                Cause::TrustAnchors,
                current.map_or(NO_REVISION, selected_revision).to_owned(),
            ),
            _ => return None,
        };
        let anchors = self.round.cluster.anchors().unwrap_or("0");
        let annotation = format!("{selected}.{anchors}");
        match cause {
            _ if current != Some(&annotation) => Some((cause, annotation)),
            // The pods were created while the annotation's revision was unknown to the injector.
            Cause::Image => Some((cause, format!("{annotation}.1"))),
            Cause::Abort | Cause::TrustAnchors => None,
        }
    }

    /// Returns the first reason why a workload must not restart now, even if it is healthy.
    fn hold(
        self,
        owner: &WorkloadRef,
        namespace: &Namespace,
        workload: &ObservedWorkload,
        exclusion: Option<&WorkloadNote>,
    ) -> Option<Hold> {
        let window = match self.window(owner, namespace, workload) {
            Ok(window) => window,
            Err(error) => return Some(Hold::InvalidWindow(error.into())),
        };
        if window.is_never() {
            return Some(Hold::OptedOut);
        }
        if let Some(hold) = &workload.unsafe_strategy {
            return Some(hold.clone());
        }
        if let Some(exclusion) = exclusion {
            return Some(Hold::Excluded(exclusion.clone().into()));
        }
        let mut budgets = self.round.cluster.budgets_of(&owner.namespace, workload);
        if let Some((name, _)) = budgets.find(|(_, budget)| budget.forbids_disruptions()) {
            return Some(Hold::BudgetTooStrict(name.into()));
        }
        let is_closed = !window.is_open(self.round.now);
        is_closed.then(|| Hold::OutsideWindow(window.to_string().into()))
    }

    /// Returns the maintenance window of a workload. A shared instance follows its app.
    fn window(
        self,
        owner: &WorkloadRef,
        namespace: &Namespace,
        workload: &ObservedWorkload,
    ) -> Result<Window, InvalidWindow> {
        let own = match &workload.instance {
            Some(app_id) => self.round.cluster.window_of_app(&owner.namespace, app_id),
            None => workload.window.as_ref(),
        };
        match own.or(namespace.window.as_ref()) {
            Some(text) => text.parse(),
            None => Ok(self.round.settings.default_window.clone()),
        }
    }
}

/// Returns the namespace, the name and the kind of a pod's workload.
fn owner_of<'a>((namespace, pod): (&'a str, &'a ObservedPod)) -> (&'a str, &'a str, &'a str) {
    (namespace, &pod.owner_name, &pod.owner_kind)
}

fn to_reference((namespace, name, kind): (&str, &str, &str)) -> WorkloadRef {
    WorkloadRef {
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        kind: kind.to_owned(),
    }
}

fn unsupported(kind: &str) -> Hold {
    match kind {
        "Pod" => Hold::BarePod,
        "Job" => Hold::Job,
        _ => Hold::UnsupportedKind,
    }
}
