//! The health gates, which decide whether a workload works with its new sidecars.

use jiff::SignedDuration;
use trilby_crds::sidecar_rollout::{Baseline, Connection, Step};
use trilby_diagnostics::Reason;

use crate::{
    cluster::ObservedPod,
    decision::Feedback,
    outcome::{Failure, Outcome},
    replacement::Replacement,
    round::selects,
};

/// Time for which the kubelet may retry to start daprd, for example after a failed image pull.
const START_TOLERANCE: SignedDuration = SignedDuration::from_mins(1);
/// Time that a ready sidecar gets to load its subscriptions and connect to the control plane.
const WARM_UP: SignedDuration = SignedDuration::from_secs(30);
/// Minimum number of calls for which the error rate is evaluated.
const MIN_CALLS: i64 = 20;
/// Increase of the error rate that fails the gate, in percentage points.
const MAX_ERROR_INCREASE: i128 = 5;
/// Maximum number of lost features and connections that a message names.
const MAX_NAMED_LOSSES: usize = 3;

/// The evidence about the new pods of one restart, on which the health gates decide.
pub(crate) struct Evidence<'a> {
    replacement: &'a Replacement<'a>,
    /// The sampled new pods. The sample is `None` if the sidecar did not respond.
    samples: Vec<(&'a ObservedPod, Option<&'a Baseline>)>,
}

impl<'a> Evidence<'a> {
    pub(crate) fn gather(replacement: &'a Replacement<'a>, feedback: &'a Feedback) -> Self {
        let samples = feedback.samples_of(&replacement.restart.workload);
        let samples = samples.filter_map(|(name, sample)| {
            let pod = replacement.pods.iter().find(|pod| pod.name == name)?;
            Some((*pod, sample))
        });
        Self {
            replacement,
            samples: samples.collect(),
        }
    }

    /// Applies the health gates. Returns `None` if it is too early to decide. The sidecars of up to
    /// `tolerated_pods` pods may fail, provided that the update finishes nevertheless.
    pub(crate) fn verdict(&self, tolerated_pods: usize) -> Option<Outcome> {
        let failure = self.pod_failures().nth(tolerated_pods);
        if let Some(failure) = failure.or_else(|| self.degradation()) {
            return Some(Outcome::Failed(failure));
        }
        if self.is_soaked() {
            return Some(self.error_rate().map_or(Outcome::Verified, Outcome::Failed));
        }
        self.replacement.is_overdue().then(|| self.timeout())
    }

    fn baseline(&self) -> Option<&Baseline> {
        self.replacement.restart.baseline.as_ref()
    }

    fn pod_failures(&self) -> impl Iterator<Item = Failure> {
        let pods = self.replacement.pods.iter();
        pods.filter_map(|pod| self.pod_failure(pod))
    }

    /// Fails a pod whose daprd has exited, cannot start, or has another image than was selected.
    fn pod_failure(&self, pod: &ObservedPod) -> Option<Failure> {
        let Replacement { round, restart, .. } = self.replacement;
        let name = &pod.name;
        if let Some(crash) = &pod.crash {
            return Some(Failure {
                reason: Reason::SidecarCrashing,
                message: format!("daprd in pod {name} exited: {crash}"),
            });
        }
        if let Some(problem) = &pod.sidecar_problem
            && round.age(pod.created) > START_TOLERANCE
        {
            return Some(Failure {
                reason: Reason::SidecarCannotStart,
                message: format!("daprd in pod {name} cannot start: {problem}"),
            });
        }
        let image = &pod.image;
        let is_other_image = !selects(Some(&restart.annotation), image);
        (is_other_image && !pod.is_pinned).then(|| Failure {
            reason: Reason::UnexpectedImage,
            message: format!("pod {name} got {image}; check the log of the injector"),
        })
    }

    /// Fails a sidecar that has warmed up and lacks a part of the baseline.
    fn degradation(&self) -> Option<Failure> {
        let baseline = self.baseline()?;
        let round = self.replacement.round;
        // The control plane can interrupt a connection, so a connection fails only at the deadline.
        let needs_connections = self.replacement.is_overdue();
        self.samples.iter().find_map(|&(pod, sample)| {
            let sample = sample?;
            if round.age(pod.ready_since?) <= WARM_UP {
                return None;
            }
            let mut lost = Vec::new();
            if needs_connections {
                lost.extend(lost_connections(baseline, sample).map(ToString::to_string));
            }
            lost.extend(lost_features(baseline, sample).cloned());
            lost.truncate(MAX_NAMED_LOSSES);
            (!lost.is_empty()).then(|| Failure {
                reason: Reason::SidecarDegraded,
                message: format!("daprd in pod {} lacks: {}", pod.name, lost.join(", ")),
            })
        })
    }

    /// Returns true if the pods are ready and match the baseline at the end of the soak time.
    fn is_soaked(&self) -> bool {
        let Replacement {
            round,
            restart,
            workload,
            pods,
        } = self.replacement;
        restart.step == Step::Verifying
            && round.age(restart.since.0) >= round.settings.soak_time
            && workload.unrest.is_none()
            && !pods.is_empty()
            && self.matches_baseline()
    }

    fn matches_baseline(&self) -> bool {
        let Some(baseline) = self.baseline() else {
            return true;
        };
        let is_complete = |sample: &Baseline| {
            lost_connections(baseline, sample).next().is_none()
                && lost_features(baseline, sample).next().is_none()
        };
        let mut samples = self.samples.iter().map(|(_, sample)| sample);
        !self.samples.is_empty() && samples.all(|sample| sample.is_some_and(is_complete))
    }

    fn error_rate(&self) -> Option<Failure> {
        let before = self.baseline()?;
        let samples = || self.samples.iter().filter_map(|(_, sample)| *sample);
        let calls = samples().fold(0, |sum, sample| sample.calls.saturating_add(sum));
        let failed = samples().fold(0, |sum, sample| sample.failed_calls.saturating_add(sum));
        let percent = |failed: i64, calls: i64| i128::from(failed) * 100 / i128::from(calls.max(1));
        let old = percent(before.failed_calls, before.calls);
        let new = percent(failed, calls);
        (calls >= MIN_CALLS && new > old + MAX_ERROR_INCREASE).then(|| Failure {
            reason: Reason::ErrorRateIncreased,
            message: format!("{new}% of {calls} calls failed, compared with {old}% before"),
        })
    }

    /// Determines why the restart has missed its deadline.
    fn timeout(&self) -> Outcome {
        let pods = &self.replacement.pods;
        if let Some(problem) = pods.iter().find_map(|pod| pod.own_problem.as_deref()) {
            return Outcome::Blocked {
                problem: format!("a new pod cannot run: {problem}"),
            };
        }
        if let Some(pod) = pods.iter().find(|pod| pod.ready_since.is_none()) {
            return Outcome::Failed(self.pod_failure(pod).unwrap_or_else(|| Failure {
                reason: Reason::PodNotReady,
                message: format!("pod {} did not become ready in time", pod.name),
            }));
        }
        if let Some((pod, _)) = self.samples.iter().find(|(_, sample)| sample.is_none()) {
            return Outcome::Failed(Failure {
                reason: Reason::SidecarUnresponsive,
                message: format!("daprd in pod {} does not serve its metadata", pod.name),
            });
        }
        let refusal = self.replacement.workload.refusal.as_deref();
        let cause = refusal.unwrap_or("check the Events of the workload");
        Outcome::Blocked {
            problem: format!("Kubernetes did not replace all pods: {cause}"),
        }
    }
}

fn lost_connections<'a>(
    before: &'a Baseline,
    after: &'a Baseline,
) -> impl Iterator<Item = &'a Connection> {
    let connections = before.connections.iter();
    connections.filter(|connection| !after.connections.contains(connection))
}

fn lost_features<'a>(
    before: &'a Baseline,
    after: &'a Baseline,
) -> impl Iterator<Item = &'a String> {
    let features = before.features.iter();
    features.filter(|feature| !after.features.contains(feature))
}
