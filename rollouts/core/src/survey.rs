//! Finds out which workloads need a restart, and which of them may restart now.

use std::collections::BTreeMap;

use jiff::Timestamp;
use kube_core::SelectorExt;
use trilby_crds::sidecar_rollout::{Cause, WorkloadNote, WorkloadRef};
use trilby_model::rollout::{Images, revision, selected_revision};

use crate::{
    Cluster, Settings, Window,
    cluster::{Pod, Workload},
    hold::Hold,
};

/// The inputs from which the standing of a workload follows.
#[derive(Clone, Copy)]
pub(crate) struct Survey<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) settings: &'a Settings,
    pub(crate) images: &'a Images,
    pub(crate) direction: Direction,
    pub(crate) excluded: &'a [WorkloadNote],
    pub(crate) now: Timestamp,
}

/// Determines which image workloads move to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    /// Workloads move to the new image.
    Forward,
    /// Workloads keep their image, because the rollout is paused or halted.
    Stopped,
    /// Updated workloads return to the default image.
    Back,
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
    pub(crate) workload: &'a Workload,
    pub(crate) cause: Cause,
    pub(crate) annotation: String,
}

impl<'a> Survey<'a> {
    /// Returns the standing of each workload that has pods with daprd, ordered by namespace.
    pub(crate) fn all(self) -> Vec<(WorkloadRef, Standing<'a>)> {
        let mut owners = BTreeMap::<_, Vec<&Pod>>::new();
        for (namespace, pod) in self.cluster.pods(None) {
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
        let namespace = self.cluster.namespace(&owner.namespace)?;
        let workload = self.cluster.workload(owner);
        // The control plane without a revision runs the shared instances of all namespaces.
        let is_instance = workload.is_some_and(|workload| workload.instance.is_some());
        let served_by = namespace
            .control_plane_revision
            .as_deref()
            .filter(|_| !is_instance);
        if served_by != self.settings.control_plane_revision.as_deref() {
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
        let window = match &workload.instance {
            Some(app_id) => self.cluster.window_of_app(&owner.namespace, app_id),
            None => workload.window.as_ref(),
        };
        let window = window.or(namespace.window.as_ref());
        // A workload that a later image has broken must be able to return to the default image.
        let is_retreat = restart.as_ref().is_some_and(|(cause, annotation)| {
            let default = self.images.default_image().unwrap_or_default();
            let runs_later_image =
                |pod: &&Pod| pod.image != default && self.images.contains(&pod.image);
            *cause != Cause::TrustAnchors
                && selects(Some(annotation), default)
                && pods.iter().any(runs_later_image)
        });
        let hold = self.hold(owner, workload, window.map(|text| &**text));
        let hold =
            hold.filter(|hold| !(is_retreat && matches!(hold, Hold::Rolling | Hold::NotReady)));
        Some(match (restart, hold) {
            (None, _) if is_pinned => Standing::Held(Hold::Pinned),
            (_, Some(hold)) => Standing::Held(hold),
            (None, None) => Standing::Outdated,
            (Some((cause, annotation)), None) => Standing::Due(Due {
                workload,
                cause,
                annotation,
            }),
        })
    }

    /// Returns true if a pod runs another image than the new one. `annotation` is from its workload.
    fn is_outdated(self, pod: &Pod, annotation: Option<&str>) -> bool {
        let Some(image) = self
            .settings
            .image
            .as_deref()
            .filter(|image| pod.image != *image)
        else {
            return false;
        };
        // Another webhook may rewrite the image, for example to the address of a mirror.
        let is_rewritten =
            selects(annotation, image) && !pod.is_pinned && !self.images.contains(&pod.image);
        !is_rewritten
    }

    /// Returns the cause and the new annotation of the restart that a workload needs.
    fn restart(
        self,
        pods: &[&Pod],
        current: Option<&str>,
        needs_image: bool,
    ) -> Option<(Cause, String)> {
        let image = self.settings.image.as_deref();
        let anchors = self.cluster.anchors();
        let is_updated = image.is_some_and(|image| selects(current, image));
        // A restart helps only if new pods get other trust anchors.
        let has_old_anchors = |pod: &&Pod| {
            pod.expiring_anchors
                .as_deref()
                .zip(anchors)
                .is_some_and(|(old, new)| old != new)
        };
        let (cause, selected) = match self.direction {
            Direction::Forward if needs_image => (Cause::Image, revision(image?)),
            Direction::Back if is_updated => (Cause::Abort, revision(self.images.default_image()?)),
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

    fn hold(self, owner: &WorkloadRef, workload: &Workload, window: Option<&str>) -> Option<Hold> {
        let window = match window.map(str::parse::<Window>) {
            None => self.settings.default_window.clone(),
            Some(Ok(window)) => window,
            Some(Err(error)) => return Some(Hold::InvalidWindow(error.into())),
        };
        let excluded = self.excluded.iter().find(|note| note.workload == *owner);
        let is_closed = !window.is_open(self.now);
        window
            .is_never()
            .then_some(Hold::OptedOut)
            .or_else(|| workload.obstacle.clone())
            .or_else(|| excluded.map(|note| Hold::Excluded(note.clone().into())))
            .or_else(|| is_closed.then(|| Hold::OutsideWindow(window.to_string().into())))
            .or_else(|| workload.unrest.clone())
            .or_else(|| {
                self.exceeded_budget(&owner.namespace, &[workload])
                    .map(|name| Hold::DisruptionBudget(name.into()))
            })
    }

    /// Returns the name of a `PodDisruptionBudget` that a concurrent restart of these workloads
    /// could violate. Kubernetes itself ignores budgets during a rolling update.
    pub(crate) fn exceeded_budget(
        self,
        namespace: &str,
        workloads: &[&Workload],
    ) -> Option<String> {
        let mut budgets = self.cluster.budgets(namespace);
        let exceeded = budgets.find(|(_, budget)| {
            let covered = workloads
                .iter()
                .filter(|workload| budget.selector.matches(&workload.labels));
            let disruptions: u64 = covered
                .map(|workload| u64::from(workload.max_unavailable))
                .sum();
            disruptions > budget.disruptions_allowed.into()
        });
        exceeded.map(|(name, _)| name.to_owned())
    }
}

/// Returns true if a value of the revision annotation selects `image`.
pub(crate) fn selects(annotation: Option<&str>, image: &str) -> bool {
    annotation.is_some_and(|annotation| selected_revision(annotation) == revision(image))
}

fn unsupported(kind: &str) -> Hold {
    match kind {
        "Pod" => Hold::BarePod,
        "Job" => Hold::Job,
        _ => Hold::UnsupportedKind,
    }
}
