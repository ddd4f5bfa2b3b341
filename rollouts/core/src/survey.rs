//! Finds out which workloads need a restart, and which of them may restart now.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use trilby_crds::sidecar_rollout::{Cause, Restart, Step, WorkloadRef};
use trilby_model::rollout::{revision, selected_revision};

use crate::{
    attempt::{Attempt, Direction},
    cluster::{Namespace, Pod, Workload},
    hold::Hold,
    images::selects,
    round::Round,
    window::{InvalidWindow, Window},
};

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
    /// The workload needs the new image, but the rollout does not move forward.
    Outdated,
    Held(Hold),
    Due(Due<'a>),
}

/// A restart that may begin now.
#[derive(Debug)]
pub(crate) struct Due<'a> {
    pub(crate) owner: WorkloadRef,
    pub(crate) workload: &'a Workload,
    pub(crate) cause: Cause,
    /// New value of the revision annotation.
    pub(crate) annotation: String,
}

impl Due<'_> {
    /// Returns the restart in its first step.
    pub(crate) fn restart(&self, now: Timestamp) -> Restart {
        Restart {
            workload: self.owner.clone(),
            cause: self.cause,
            step: Step::Pending,
            since: Time(now),
            annotation: self.annotation.clone(),
            previous_annotation: self.workload.annotation.as_deref().map(str::to_owned),
            baseline: None,
        }
    }
}

impl<'a, 'attempt> Survey<'a, 'attempt> {
    pub(crate) const fn new(round: Round<'a>, attempt: &'attempt Attempt) -> Self {
        Self { round, attempt }
    }

    /// Returns the standing of each workload that has pods with daprd, ordered by namespace.
    pub(crate) fn all(self) -> Vec<(WorkloadRef, Standing<'a>)> {
        let mut owners = BTreeMap::<_, Vec<&Pod>>::new();
        for (namespace, pod) in self.round.cluster.pods(None) {
            owners
                .entry((namespace, &pod.owner_name, &pod.owner_kind))
                .or_default()
                .push(pod);
        }
        let standings = owners
            .into_iter()
            .filter_map(|((namespace, name, kind), pods)| {
                let owner = WorkloadRef {
                    namespace: namespace.to_owned(),
                    name: name.to_string(),
                    kind: kind.to_string(),
                };
                let standing = self.standing(&owner, &pods)?;
                Some((owner, standing))
            });
        standings.collect()
    }

    /// Returns `None` if another control plane serves the workload.
    pub(crate) fn standing(self, owner: &WorkloadRef, pods: &[&Pod]) -> Option<Standing<'a>> {
        let namespace = self.round.cluster.namespace(&owner.namespace)?;
        let workload = self.round.cluster.workload(owner);
        if !self.serves(namespace, workload) {
            return None;
        }
        let current = workload.and_then(|workload| workload.annotation.as_deref());
        let is_pinned = namespace.is_pinned || pods.iter().any(|pod| pod.is_pinned);
        let is_outdated = pods.iter().any(|pod| self.is_outdated(pod, current));
        let restart = self.restart(pods, current, is_outdated && !is_pinned);
        if restart.is_none() && !is_outdated {
            return Some(Standing::Updated);
        }
        let Some(workload) = workload else {
            return Some(Standing::Held(unsupported(&owner.kind)));
        };
        let hold = self.hold(owner, namespace, workload);
        let Some((cause, annotation)) = restart else {
            let hold = if is_pinned { Some(Hold::Pinned) } else { hold };
            return Some(hold.map_or(Standing::Outdated, Standing::Held));
        };
        let due = Due {
            owner: owner.clone(),
            workload,
            cause,
            annotation,
        };
        Some(match hold {
            // A workload that a later image has broken must be able to return to the default image.
            Some(Hold::Rolling | Hold::NotReady) if self.is_retreat(&due, pods) => {
                Standing::Due(due)
            }
            Some(hold) => Standing::Held(hold),
            None => Standing::Due(due),
        })
    }

    /// Returns true if this control plane serves a workload. The control plane without a revision
    /// runs the shared instances of all namespaces.
    fn serves(self, namespace: &Namespace, workload: Option<&Workload>) -> bool {
        let is_instance = workload.is_some_and(|workload| workload.instance.is_some());
        let served_by = if is_instance {
            None
        } else {
            namespace.control_plane_revision.as_deref()
        };
        served_by == self.round.settings.control_plane_revision.as_deref()
    }

    /// Returns true if a restart moves pods from a later image back to the default image.
    fn is_retreat(self, due: &Due<'_>, pods: &[&Pod]) -> bool {
        let images = self.round.images;
        let default = images.default_image().unwrap_or_default();
        let runs_later_image = |pod: &&Pod| pod.image != default && images.contains(&pod.image);
        due.cause != Cause::TrustAnchors
            && selects(Some(&due.annotation), default)
            && pods.iter().any(runs_later_image)
    }

    /// Returns true if a pod runs another image than the new one. `annotation` is from its workload.
    fn is_outdated(self, pod: &Pod, annotation: Option<&str>) -> bool {
        let Some(image) = self.round.settings.image.as_deref() else {
            return false;
        };
        // Another webhook may rewrite the image, for example to the address of a mirror.
        let is_rewritten = || {
            selects(annotation, image) && !pod.is_pinned && !self.round.images.contains(&pod.image)
        };
        pod.image != image && !is_rewritten()
    }

    /// Returns the cause and the new annotation of the restart that a workload needs.
    fn restart(
        self,
        pods: &[&Pod],
        current: Option<&str>,
        needs_image: bool,
    ) -> Option<(Cause, String)> {
        let image = self.round.settings.image.as_deref();
        let anchors = self.round.cluster.anchors();
        let is_updated = image.is_some_and(|image| selects(current, image));
        // A restart helps only if new pods get other trust anchors.
        let has_old_anchors = |pod: &&Pod| {
            pod.expiring_anchors
                .as_deref()
                .zip(anchors)
                .is_some_and(|(old, new)| old != new)
        };
        let (cause, selected) = match self.attempt.direction(self.round) {
            Direction::Forward if needs_image => (Cause::Image, revision(image?)),
            Direction::Back if is_updated => {
                (Cause::Abort, revision(self.round.images.default_image()?))
            }
            _ if pods.iter().any(has_old_anchors) => (
                Cause::TrustAnchors,
                current.map_or("default", selected_revision).to_owned(),
            ),
            _ => return None,
        };
        let annotation = format!("{selected}.{}", anchors.unwrap_or("0"));
        match cause {
            _ if current != Some(&annotation) => Some((cause, annotation)),
            // The pods were created while the annotation's revision was unknown to the injector.
            Cause::Image => Some((cause, format!("{annotation}.1"))),
            Cause::Abort | Cause::TrustAnchors => None,
        }
    }

    /// Returns the first reason why a workload must not restart now.
    fn hold(self, owner: &WorkloadRef, namespace: &Namespace, workload: &Workload) -> Option<Hold> {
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
        if let Some(exclusion) = self.attempt.exclusion(owner) {
            return Some(Hold::Excluded(exclusion.clone().into()));
        }
        if !window.is_open(self.round.now) {
            return Some(Hold::OutsideWindow(window.to_string().into()));
        }
        if let Some(hold) = &workload.unrest {
            return Some(hold.clone());
        }
        let budget = self
            .round
            .cluster
            .exceeded_budget(&owner.namespace, &[workload]);
        budget.map(|name| Hold::DisruptionBudget(name.into()))
    }

    /// Returns the maintenance window of a workload. A shared instance follows its app.
    fn window(
        self,
        owner: &WorkloadRef,
        namespace: &Namespace,
        workload: &Workload,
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

fn unsupported(kind: &str) -> Hold {
    match kind {
        "Pod" => Hold::BarePod,
        "Job" => Hold::Job,
        _ => Hold::UnsupportedKind,
    }
}
