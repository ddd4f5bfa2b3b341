//! Advances one restart by one step.

use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use trilby_crds::sidecar_rollout::{Cause, Restart, Step, WorkloadRef};

use crate::{
    Action, Rejection, Source,
    cluster::{Pod, Workload},
    gates::{Gates, Verdict, is_overdue},
    hold::note,
    round::{REVERTED, Round},
    survey::{Direction, Standing, selects},
};

/// Time for which the controller retries to sample a sidecar before it continues without a baseline.
const SAMPLE_TOLERANCE: SignedDuration = SignedDuration::from_secs(15);
/// Time within which a written annotation must appear in the workload's pod template.
const PROPAGATION_TIME: SignedDuration = SignedDuration::from_secs(30);
/// Maximum total length of the features in a baseline, in bytes. It bounds the size of the status.
const MAX_FEATURE_BYTES: usize = 8 << 10;
const NO_RESULT: &str = "the request kept failing; see the log of the rollout controller";

impl<'a> Round<'a> {
    /// Returns the restart after this round, or `None` if it is over. `others` are the other
    /// restarts of the wave.
    pub(crate) fn advance(&mut self, mut restart: Restart, others: &[Restart]) -> Option<Restart> {
        let workload = self.cluster.workload(&restart.workload)?;
        let step = match restart.step {
            Step::Pending => self.pending(&mut restart, others)?,
            Step::Starting => self.starting(&restart, workload)?,
            Step::Updating | Step::Verifying => self.updating(&restart, workload)?,
            Step::Restoring => self.restoring(&restart, workload)?,
            Step::RollingBack => self.rolling_back(&restart, workload)?,
        };
        if step != restart.step {
            restart.step = step;
            restart.since = Time(self.now);
        }
        let annotation = match step {
            Step::Starting => Some(restart.annotation.clone()),
            Step::Restoring => restart.previous_annotation.clone(),
            _ => return Some(restart),
        };
        self.actions
            .push(Action::annotate(&restart.workload, workload, annotation));
        Some(restart)
    }

    /// Returns true if the restart would be chosen again now. Its window may have closed, for example.
    fn is_still_due(&self, restart: &Restart) -> bool {
        let pods: Vec<_> = self.cluster.pods_of(&restart.workload).collect();
        let standing = self.survey().standing(&restart.workload, &pods);
        matches!(standing, Some(Standing::Due(due)) if due.annotation == restart.annotation)
    }

    fn age(&self, restart: &Restart) -> SignedDuration {
        self.now.duration_since(restart.since.0)
    }

    /// Returns true if the patch of a restart has failed for too long. A new controller process tries
    /// at least once.
    fn has_given_up(&self, restart: &Restart) -> bool {
        self.feedback.has_acted && self.age(restart) > self.settings.progress_deadline
    }

    fn pending(&mut self, restart: &mut Restart, others: &[Restart]) -> Option<Step> {
        if !self.is_still_due(restart) {
            return None;
        }
        let mut samples = self
            .feedback
            .samples
            .iter()
            .filter(|(request, _)| request.workload == restart.workload);
        let sample = samples.find_map(|(_, sample)| sample.clone());
        let Some(mut baseline) = sample.or_else(|| restart.baseline.clone()) else {
            let may_start =
                self.age(restart) > SAMPLE_TOLERANCE && !is_behind_actor_host(restart, others);
            return Some(if may_start {
                Step::Starting
            } else {
                Step::Pending
            });
        };
        let mut bytes = 0;
        baseline.features.retain(|feature| {
            bytes += feature.len();
            bytes <= MAX_FEATURE_BYTES
        });
        // A waiting restart keeps its first baseline, so that the status does not change each round.
        let had = restart.baseline.replace(baseline);
        if is_behind_actor_host(restart, others) {
            restart.baseline = had.or(restart.baseline.take());
            return Some(Step::Pending);
        }
        Some(Step::Starting)
    }

    fn starting(&mut self, restart: &Restart, workload: &Workload) -> Option<Step> {
        let result = self.feedback.annotations.get(&restart.workload);
        if has_annotation(workload, Some(&restart.annotation)) || matches!(result, Some(Ok(()))) {
            self.announce(restart);
            return Some(Step::Updating);
        }
        let is_overdue = self.has_given_up(restart);
        if let Some(error) = rejection(result).or(is_overdue.then_some(NO_RESULT)) {
            self.exclude(
                &restart.workload,
                "RestartRejected",
                &format!("the API server rejected the restart: {error}"),
            );
            return None;
        }
        self.is_still_due(restart).then_some(Step::Starting)
    }

    fn announce(&mut self, restart: &Restart) {
        let (reason, message) = match restart.cause {
            Cause::Image if restart.baseline.is_none() => (
                "SidecarUpgradeStarted",
                "restarting with the new sidecar image; only readiness and crashes are checked, because the app has API keys or port 3501 of its pods is unreachable",
            ),
            Cause::Image => (
                "SidecarUpgradeStarted",
                "restarting with the new sidecar image",
            ),
            Cause::Abort => (
                "SidecarUpgradeAborted",
                "restarting with the previous sidecar image",
            ),
            Cause::TrustAnchors => (
                "RestartedForTrustAnchors",
                "restarting because the root certificates of the sidecars expire soon",
            ),
        };
        self.inform(&restart.workload, reason, message);
    }

    fn updating(&mut self, restart: &Restart, workload: &Workload) -> Option<Step> {
        let owner = &restart.workload;
        if !has_annotation(workload, Some(&restart.annotation)) {
            if restart.step == Step::Updating && self.age(restart) < PROPAGATION_TIME {
                return Some(Step::Updating);
            }
            self.exclude_reverted(owner);
            return None;
        }
        let new_pods = self.pods_with(owner, Some(&restart.annotation));
        let is_replaced = self.is_replaced(owner, workload, &new_pods);
        if restart.cause != Cause::Image {
            let is_overdue = is_overdue(restart, workload, &new_pods, self.settings, self.now);
            if is_overdue && !is_replaced {
                self.warn(
                    owner,
                    "RestartStalled",
                    "the new pods did not become ready in time",
                );
            }
            return (!is_replaced && !is_overdue).then_some(Step::Updating);
        }
        if self.direction() == Direction::Back && self.is_current(restart) {
            return Some(Step::Restoring);
        }
        let verdict = self.gates(restart, workload, new_pods).verdict();
        self.conclude(restart, verdict, is_replaced)
    }

    fn gates<'b>(
        &'b self,
        restart: &'b Restart,
        workload: &'b Workload,
        new_pods: Vec<&'b Pod>,
    ) -> Gates<'b> {
        let samples = self
            .feedback
            .samples
            .iter()
            .filter(|(request, _)| request.workload == restart.workload);
        let samples = samples.filter_map(|(request, sample)| {
            Some((
                *new_pods.iter().find(|pod| pod.name == request.pod)?,
                sample.as_ref(),
            ))
        });
        let samples = samples.collect();
        Gates {
            restart,
            workload,
            new_pods,
            samples,
            images: &self.images,
            settings: self.settings,
            now: self.now,
        }
    }

    fn conclude(&mut self, restart: &Restart, verdict: Verdict, is_replaced: bool) -> Option<Step> {
        let owner = &restart.workload;
        match verdict {
            Verdict::Open if is_replaced => Some(Step::Verifying),
            Verdict::Open => Some(restart.step),
            Verdict::Passed => {
                self.status.verified += i32::from(self.is_current(restart));
                self.inform(
                    owner,
                    "SidecarUpgraded",
                    "the new sidecars passed all health gates",
                );
                None
            }
            Verdict::Blocked(message) => {
                self.exclude(
                    owner,
                    "WorkloadFailed",
                    &format!("rolled back, because {message}"),
                );
                Some(Step::Restoring)
            }
            Verdict::Failed(reason, message) => {
                self.warn(
                    owner,
                    "SidecarUpgradeFailed",
                    &format!("rolling back, because {message}"),
                );
                // The failure of an image that a later upgrade has replaced does not halt its successor.
                if self.is_current(restart) {
                    self.status
                        .failure
                        .get_or_insert(note(owner, reason, &message));
                }
                Some(Step::Restoring)
            }
        }
    }

    fn restoring(&mut self, restart: &Restart, workload: &Workload) -> Option<Step> {
        let result = self.feedback.annotations.get(&restart.workload);
        let is_restored = has_annotation(workload, restart.previous_annotation.as_deref());
        if is_restored || matches!(result, Some(Ok(()))) {
            return Some(Step::RollingBack);
        }
        if self.has_given_up(restart) {
            let error = rejection(result).unwrap_or(NO_RESULT);
            let message = format!("the API server rejected the rollback: {error}");
            self.warn(&restart.workload, "RollbackFailed", &message);
            return None;
        }
        Some(Step::Restoring)
    }

    fn rolling_back(&mut self, restart: &Restart, workload: &Workload) -> Option<Step> {
        let owner = &restart.workload;
        let previous = restart.previous_annotation.as_deref();
        let is_restored = has_annotation(workload, previous);
        let pods = self.pods_with(owner, previous);
        if is_restored && self.is_replaced(owner, workload, &pods) {
            self.inform(
                owner,
                "SidecarRolledBack",
                "all pods run the previous template again",
            );
            return None;
        }
        if is_overdue(restart, workload, &pods, self.settings, self.now) {
            self.warn(
                owner,
                "RollbackFailed",
                "the pods of the previous template did not become ready in time",
            );
            return None;
        }
        // A StatefulSet does not replace a pod that is not ready (kubernetes/kubernetes#67250).
        if is_restored && workload.source == Source::StatefulSets {
            let stuck = self.pods_with(owner, Some(&restart.annotation)).into_iter();
            let stuck = stuck.filter(|pod| pod.ready_since.is_none());
            let delete = |pod: &Pod| Action::DeletePod {
                namespace: owner.namespace.clone(),
                name: pod.name.to_string(),
            };
            let deletions: Vec<_> = stuck.map(delete).collect();
            self.actions.extend(deletions);
        }
        Some(Step::RollingBack)
    }

    /// Returns true if the restart belongs to the image that is being rolled out now.
    pub(crate) fn is_current(&self, restart: &Restart) -> bool {
        selects(Some(&restart.annotation), &self.status.image)
    }

    fn pods_with<'b>(&self, owner: &'b WorkloadRef, annotation: Option<&str>) -> Vec<&'b Pod>
    where
        'a: 'b,
    {
        self.cluster
            .pods_of(owner)
            .filter(|pod| pod.annotation.as_deref() == annotation)
            .collect()
    }

    /// Returns true if the workload is at rest and has no other pods than `pods`.
    fn is_replaced(&self, owner: &WorkloadRef, workload: &Workload, pods: &[&Pod]) -> bool {
        workload.unrest.is_none() && self.cluster.pods_of(owner).count() == pods.len()
    }

    pub(crate) fn exclude_reverted(&mut self, owner: &WorkloadRef) {
        let message = "another client reverted trilby.dev/sidecar-revision; if it is a GitOps tool, make it ignore that annotation";
        self.exclude(owner, REVERTED, message);
    }
}

fn rejection(result: Option<&Result<(), Rejection>>) -> Option<&str> {
    Some(&result?.as_ref().err()?.0)
}

fn has_annotation(workload: &Workload, annotation: Option<&str>) -> bool {
    workload.annotation.as_deref() == annotation
}

/// Returns true if the restart must wait for another actor host in its namespace. Each replaced host
/// pauses the actor calls of the namespace. An app without a baseline may be an actor host.
fn is_behind_actor_host(restart: &Restart, others: &[Restart]) -> bool {
    let hosts_actors = |restart: &Restart| {
        restart
            .baseline
            .as_ref()
            .is_none_or(|baseline| baseline.hosts_actors)
    };
    let replaces_pods = |other: &&Restart| !matches!(other.step, Step::Pending | Step::Verifying);
    let mut neighbors = others
        .iter()
        .filter(|other| other.workload.namespace == restart.workload.namespace);
    hosts_actors(restart) && neighbors.any(|other| replaces_pods(&other) && hosts_actors(other))
}
