//! The health gates, which decide whether a workload works with its new sidecars.

use jiff::{SignedDuration, Timestamp};
use trilby_crds::sidecar_rollout::{Baseline, Restart, Step};
use trilby_model::rollout::Images;

use crate::{
    Settings,
    cluster::{Pod, Workload},
    sample::CONNECTION,
    survey::selects,
};

/// Time for which the kubelet may retry to start daprd, for example after a failed image pull.
const START_TOLERANCE: SignedDuration = SignedDuration::from_mins(1);
/// Time that a ready sidecar gets to load its subscriptions and connect to the control plane.
const WARM_UP: SignedDuration = SignedDuration::from_secs(30);
/// Minimum number of calls for which the error rate is evaluated.
const MIN_CALLS: i64 = 20;
/// Increase of the error rate that fails the gate, in percentage points.
const MAX_ERROR_INCREASE: i128 = 5;

/// The result of the health gates.
#[derive(Debug)]
pub(crate) enum Verdict {
    /// It is too early to decide.
    Open,
    Passed,
    /// A gate failed. The values are the reason and a description.
    Failed(&'static str, String),
    /// The new pods cannot run for a reason that is unrelated to their sidecar.
    Blocked(String),
}

/// The evidence about one restart.
pub(crate) struct Gates<'a> {
    pub(crate) restart: &'a Restart,
    pub(crate) workload: &'a Workload,
    /// The pods that were created from the new template.
    pub(crate) new_pods: Vec<&'a Pod>,
    /// The sampled new pods. The sample is `None` if the sidecar did not respond.
    pub(crate) samples: Vec<(&'a Pod, Option<&'a Baseline>)>,
    pub(crate) images: &'a Images,
    pub(crate) settings: &'a Settings,
    pub(crate) now: Timestamp,
}

impl Gates<'_> {
    pub(crate) fn verdict(&self) -> Verdict {
        let failure = self.new_pods.iter().find_map(|pod| self.pod_failure(pod));
        let is_warm = |pod: &Pod| {
            pod.ready_since
                .is_some_and(|since| self.age(since) > WARM_UP)
        };
        let mut warm = self.samples.iter().filter(|(pod, _)| is_warm(pod));
        // The control plane can interrupt a connection, so a connection fails only at the deadline.
        let is_overdue = self.is_overdue();
        let counts = |feature: &str| is_overdue || !feature.ends_with(CONNECTION);
        if let Some(verdict) = failure
            .or_else(|| warm.find_map(|(pod, sample)| self.lost_features(pod, (*sample)?, counts)))
        {
            return verdict;
        }
        if self.is_soaked() {
            return self.error_rate().unwrap_or(Verdict::Passed);
        }
        if is_overdue {
            self.timeout()
        } else {
            Verdict::Open
        }
    }

    fn age(&self, time: Timestamp) -> SignedDuration {
        self.now.duration_since(time)
    }

    fn pod_failure(&self, pod: &Pod) -> Option<Verdict> {
        let name = &pod.name;
        if let Some(crash) = &pod.crash {
            return Some(Verdict::Failed(
                "SidecarCrashed",
                format!("daprd in pod {name} exited: {crash}"),
            ));
        }
        if let Some(problem) = pod
            .sidecar_problem
            .as_ref()
            .filter(|_| self.age(pod.created) > START_TOLERANCE)
        {
            return Some(Verdict::Failed(
                "SidecarCannotStart",
                format!("daprd in pod {name} cannot start: {problem}"),
            ));
        }
        let is_other_image = self.images.contains(&pod.image)
            && !selects(Some(&self.restart.annotation), &pod.image);
        (is_other_image && !pod.is_pinned).then(|| {
            let message = format!(
                "pod {name} got {}; check the log of the injector",
                pod.image
            );
            Verdict::Failed("UnexpectedImage", message)
        })
    }

    fn lost_features(
        &self,
        pod: &Pod,
        sample: &Baseline,
        counts: impl Fn(&str) -> bool,
    ) -> Option<Verdict> {
        let before = self
            .restart
            .baseline
            .iter()
            .flat_map(|baseline| &baseline.features);
        let lost = before.filter(|feature| counts(feature) && !sample.features.contains(feature));
        let lost: Vec<&str> = lost.take(3).map(String::as_str).collect();
        let message = || format!("daprd in pod {} lacks: {}", pod.name, lost.join(", "));
        (!lost.is_empty()).then(|| Verdict::Failed("SidecarDegraded", message()))
    }

    /// Returns true if all pods are ready and match the baseline at the end of the soak time.
    fn is_soaked(&self) -> bool {
        let is_complete = |(pod, sample): &(&Pod, Option<&Baseline>)| {
            sample.is_some_and(|sample| self.lost_features(pod, sample, |_| true).is_none())
        };
        let matches_baseline = !self.samples.is_empty() && self.samples.iter().all(is_complete);
        self.restart.step == Step::Verifying
            && self.age(self.restart.since.0) >= self.settings.soak_time
            && self.workload.unrest.is_none()
            && !self.new_pods.is_empty()
            && (self.restart.baseline.is_none() || matches_baseline)
    }

    fn error_rate(&self) -> Option<Verdict> {
        let before = self.restart.baseline.as_ref()?;
        let samples = || self.samples.iter().filter_map(|(_, sample)| *sample);
        let calls = samples().fold(0, |sum, sample| sample.calls.saturating_add(sum));
        let failed = samples().fold(0, |sum, sample| sample.failed_calls.saturating_add(sum));
        let percent = |failed: i64, calls: i64| i128::from(failed) * 100 / i128::from(calls.max(1));
        let old = percent(before.failed_calls, before.calls);
        let new = percent(failed, calls);
        let message = || format!("{new}% of {calls} calls failed, compared with {old}% before");
        (calls >= MIN_CALLS && new > old + MAX_ERROR_INCREASE)
            .then(|| Verdict::Failed("ErrorRateIncreased", message()))
    }

    fn is_overdue(&self) -> bool {
        is_overdue(
            self.restart,
            self.workload,
            &self.new_pods,
            self.settings,
            self.now,
        )
    }

    fn timeout(&self) -> Verdict {
        let own_problem = self
            .new_pods
            .iter()
            .find_map(|pod| pod.own_problem.as_deref());
        let unready = self.new_pods.iter().find(|pod| pod.ready_since.is_none());
        let unreachable = self.samples.iter().find(|(_, sample)| sample.is_none());
        match (own_problem, unready, unreachable) {
            (Some(problem), ..) => Verdict::Blocked(format!("a new pod cannot run: {problem}")),
            (_, Some(pod), _) => Verdict::Failed(
                "PodNotReady",
                format!("pod {} did not become ready in time", pod.name),
            ),
            (.., Some((pod, _))) => Verdict::Failed(
                "SidecarUnresponsive",
                format!("daprd in pod {} does not serve its metadata", pod.name),
            ),
            _ => Verdict::Blocked(
                "Kubernetes did not replace all pods; check the Events of the workload".to_owned(),
            ),
        }
    }
}

/// Returns true if the current step of a restart has made no progress within the deadline. Each new
/// pod counts as progress, but the step gets at most one deadline for each replica.
pub(crate) fn is_overdue(
    restart: &Restart,
    workload: &Workload,
    new_pods: &[&Pod],
    settings: &Settings,
    now: Timestamp,
) -> bool {
    let soak = if restart.step == Step::Verifying {
        settings.soak_time
    } else {
        SignedDuration::ZERO
    };
    let start = restart.since.0;
    let deadline = settings.progress_deadline.saturating_add(soak);
    let progress = new_pods
        .iter()
        .map(|pod| pod.created)
        .fold(start, Timestamp::max);
    let steps = i32::try_from(workload.replicas)
        .unwrap_or(i32::MAX)
        .saturating_add(1);
    now.duration_since(progress) > deadline
        || now.duration_since(start) > deadline.saturating_mul(steps)
}
