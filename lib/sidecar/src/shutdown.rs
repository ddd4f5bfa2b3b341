//! Delays the shutdown of a pod so that no request fails.
//!
//! Kubernetes sends SIGTERM to all containers of a pod at the same time. The app could then exit
//! while the sidecar still accepts requests for the app. The sidecar could also exit while the app
//! still needs the sidecar.
//!
//! To prevent both cases, `preStop` hooks keep the containers running until callers have stopped
//! using the pod. daprd receives SIGTERM first and finishes its in-flight requests and messages.
//! The app receives SIGTERM afterward.
//!
//! ```text
//! deleted                            delay - 1 s                     delay
//!    | daprd: serves during preStop     | SIGTERM: finishes requests   |
//!    | app:   serves during preStop                                    | SIGTERM, grace period
//! ```
//!
//! daprd has its own flag for delaying shutdown, `--dapr-block-shutdown-duration`. The injector
//! sets this flag only if the pod requests it, because the flag also affects reloads. With the
//! flag, daprd is blocked and unready for the same duration whenever it reloads a changed
//! Configuration, Resiliency or `HTTPEndpoint`. The cause is that SIGHUP cancels the same context
//! as SIGTERM (Dapr: `Run` in `pkg/runtime/runtime.go`, and `cmd/daprd/app/app.go`).
//!
//! Pods that configure their own shutdown get no delay. Pods with a native sidecar get no delay
//! either, because the kubelet stops the sidecar after the app. Pods that use a shared instance do
//! get a delay. The instance needs that time to learn from the API server that the pod is
//! terminating.

use json_patch::jsonptr::PointerBuf;
use serde_json::{Value, json};
use trilby_model::{DAPRD, mesh::Mesh};

use crate::{
    Candidate, Warning,
    options::{Options, SHUTDOWN_DELAY},
    pod::{AdmissionPod, Container},
};

/// Time between daprd's SIGTERM and the app's SIGTERM, in seconds. daprd must stop first.
/// Otherwise, its message deliveries to the app would fail, and some brokers drop undelivered
/// messages. The value is the shortest possible duration of a `sleep` hook.
const DAPRD_LEAD_SECONDS: u32 = 1;
/// Kubernetes' default `terminationGracePeriodSeconds`.
pub(crate) const DEFAULT_GRACE_SECONDS: u32 = 30;

/// The shutdown delay of one pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Delay {
    /// Time that the app containers keep running after the pod is deleted, in seconds.
    seconds: u32,
    /// The pod's termination grace period before the delay is added, in seconds.
    grace: u32,
}

/// Location of the daprd that serves a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Daprd {
    /// daprd is a regular container in the pod.
    Regular,
    /// daprd is a native sidecar in the pod.
    Native,
    /// daprd runs in the pods of a shared instance.
    Shared,
}

/// The reason why a pod gets no shutdown delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Exempt {
    Off,
    Native,
    Block,
    Hook,
    Grace,
}

// === impl Delay ===

impl Delay {
    /// Returns how long daprd keeps running after the pod is deleted, in seconds. Returns `None` if
    /// daprd should receive SIGTERM immediately.
    pub(crate) fn daprd_seconds(self) -> Option<u32> {
        self.seconds
            .checked_sub(DAPRD_LEAD_SECONDS)
            .filter(|rest| *rest > 0)
    }

    /// Returns the pod's termination grace period with the delay, in seconds.
    pub(crate) const fn extended_grace(self) -> u32 {
        self.grace.saturating_add(self.seconds)
    }

    /// Returns the `preStop` handler that keeps a container running for the delay.
    pub(crate) fn hook(self) -> Value {
        sleep(self.seconds)
    }

    /// Returns the values that the patch adds for the delay. Each existing container gets a
    /// `preStop` hook, and the pod's grace period is extended by the delay.
    pub(crate) fn additions(self, pod: &AdmissionPod) -> impl Iterator<Item = (PointerBuf, Value)> {
        let grace = (
            PointerBuf::from_tokens(["spec", "terminationGracePeriodSeconds"]),
            json!(self.extended_grace()),
        );
        std::iter::once(grace).chain(hooks(pod, self.seconds, |_| true))
    }
}

/// Returns the `preStop` hooks for the containers that other webhooks have added to a pod with a
/// delayed sidecar. Without a hook, a mesh's proxy would exit while the app still serves requests.
pub(crate) fn missing_hooks(pod: &AdmissionPod) -> impl Iterator<Item = (PointerBuf, Value)> {
    let mut containers = pod.spec.containers.iter();
    let daprd = containers.find(|container| container.name == DAPRD);
    let seconds = daprd.and_then(Container::pre_stop_seconds);
    let delay = seconds.map(|seconds| seconds.saturating_add(DAPRD_LEAD_SECONDS));
    delay
        .into_iter()
        .flat_map(|delay| hooks(pod, delay, |_| true))
}

/// Returns the `preStop` hook for a mesh proxy that another webhook has added to a bound pod. The
/// result is empty if the pod's other containers do not sleep for the configured delay.
pub(crate) fn missing_proxy_hook(
    pod: &AdmissionPod,
    options: &Options,
) -> impl Iterator<Item = (PointerBuf, Value)> {
    let is_applied = |delay: &u32| {
        let mut containers = pod.spec.containers.iter();
        containers.any(|container| container.pre_stop_seconds() == Some(*delay))
    };
    let is_proxy = |container: &Container| Mesh::of_proxy(&container.name).is_some();
    let delay = Some(options.shutdown.delay).filter(is_applied);
    delay
        .into_iter()
        .flat_map(move |delay| hooks(pod, delay, is_proxy))
}

/// Returns a `sleep` hook for each selected container that has no `preStop` hook.
fn hooks(
    pod: &AdmissionPod,
    seconds: u32,
    is_selected: fn(&Container) -> bool,
) -> impl Iterator<Item = (PointerBuf, Value)> {
    let containers = pod.spec.containers.iter().enumerate();
    let lacking = containers
        .filter(move |(_, container)| is_selected(container) && !container.has_pre_stop_hook());
    lacking.map(move |(index, container)| {
        let index = index.to_string();
        let lifecycle = ["spec", "containers", &index, "lifecycle"];
        match &container.lifecycle {
            None => (
                PointerBuf::from_tokens(lifecycle),
                json!({"preStop": sleep(seconds)}),
            ),
            Some(_) => (
                PointerBuf::from_tokens(lifecycle.into_iter().chain(["preStop"])),
                sleep(seconds),
            ),
        }
    })
}

fn sleep(seconds: u32) -> Value {
    json!({"sleep": {"seconds": seconds}})
}

// === impl Exempt ===

impl Exempt {
    /// Returns the problem and the remedy as texts for a warning. The warning tells the user that
    /// the pod's delay annotation has no effect. Returns `None` if the delay was disabled on
    /// purpose.
    const fn reason(self) -> Option<(&'static str, &'static str)> {
        match self {
            Self::Off => None,
            Self::Native => Some((
                "has no effect with a native sidecar, which stops after the app",
                "remove the annotation",
            )),
            Self::Block => Some((
                "has no effect when dapr.io/block-shutdown-duration is set",
                "remove one of the two annotations",
            )),
            Self::Hook => Some((
                "has no effect in a pod that has a preStop hook",
                "remove the hook or the annotation",
            )),
            Self::Grace => Some((
                "is not shorter than the pod's terminationGracePeriodSeconds and was ignored",
                "shorten the delay, or increase the grace period",
            )),
        }
    }
}

// === impl Candidate ===

impl Candidate {
    /// Returns the pod's shutdown delay, if it gets one. Records a warning if the pod's delay
    /// annotation has no effect.
    pub(crate) fn shutdown_delay(&mut self) -> Option<Delay> {
        let daprd = if self.options.container.native {
            Daprd::Native
        } else {
            Daprd::Regular
        };
        delay(&self.pod, &self.options, daprd, &mut self.warnings)
    }
}

/// Returns the shutdown delay of `pod`, if it gets one. Adds a warning if the pod's delay
/// annotation has no effect.
pub(crate) fn delay(
    pod: &AdmissionPod,
    options: &Options,
    daprd: Daprd,
    warnings: &mut Vec<Warning>,
) -> Option<Delay> {
    let delay = compute_delay(pod, options, daprd);
    let annotated = pod.metadata.annotations.get(SHUTDOWN_DELAY);
    if let (Err(exempt), Some(annotated)) = (&delay, annotated) {
        let warning =
            |(problem, remedy)| Warning::annotation(SHUTDOWN_DELAY, annotated, problem, remedy);
        warnings.extend(exempt.reason().map(warning));
    }
    delay.ok()
}

/// Returns the termination grace period that `pod` has before it is patched, in seconds.
pub(crate) fn grace_seconds(pod: &AdmissionPod) -> u32 {
    let grace = pod.spec.termination_grace_period_seconds;
    let grace = grace.map_or(Ok(DEFAULT_GRACE_SECONDS), u32::try_from);
    grace.unwrap_or_default()
}

fn compute_delay(pod: &AdmissionPod, options: &Options, daprd: Daprd) -> Result<Delay, Exempt> {
    let spec = &pod.spec;
    let seconds = options.shutdown.delay;
    let grace = grace_seconds(pod);
    if seconds == 0 {
        Err(Exempt::Off)
    } else if daprd == Daprd::Native {
        Err(Exempt::Native)
    } else if daprd == Daprd::Regular && options.shutdown.block.is_some() {
        Err(Exempt::Block)
    } else if spec.containers.iter().any(Container::has_pre_stop_hook) {
        Err(Exempt::Hook)
    } else if seconds >= grace {
        Err(Exempt::Grace)
    } else {
        Ok(Delay { seconds, grace })
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use crate::{
        SidecarConfig,
        testing::{Injected, config, injected, inputs, pod},
    };

    const BLOCK: &str = "--dapr-block-shutdown-duration";

    fn sleep(seconds: u32) -> Value {
        json!({"preStop": {"sleep": {"seconds": seconds}}})
    }

    fn inject(pod: &Value) -> Injected {
        let config = SidecarConfig {
            shutdown_delay: 7,
            ..config()
        };
        injected(pod, &config, &inputs(), &[])
    }

    #[test]
    fn daprd_stops_one_second_before_the_app_and_grace_period_is_extended() {
        let mut pod = pod(&[]);
        pod["spec"]["terminationGracePeriodSeconds"] = json!(40);
        pod["spec"]["containers"] =
            json!([{"name": "a"}, {"name": "b", "lifecycle": {"postStart": {"exec": {}}}}]);
        let injected = inject(&pod);
        assert_eq!(injected.pod["spec"]["terminationGracePeriodSeconds"], 47);
        assert_eq!(injected.container("daprd")["lifecycle"], sleep(6));
        assert_eq!(injected.container("a")["lifecycle"], sleep(7));
        let mut both = sleep(7);
        both["postStart"] = json!({"exec": {}});
        assert_eq!(injected.container("b")["lifecycle"], both);
    }

    /// Checks that `--dapr-block-shutdown-duration` is set only if an annotation requests it. The
    /// flag also makes daprd unavailable for that duration on every reload.
    #[test]
    fn sets_block_shutdown_duration_only_if_annotated() {
        assert!(!inject(&pod(&[])).args().contains(BLOCK));
        let args = inject(&pod(&[("block-shutdown-duration", "3s")])).args();
        assert!(args.contains(&format!("{BLOCK} 3s")), "{args}");
    }

    #[rstest]
    #[case::replaced_in_place("StatefulSet", None, 5)]
    #[case::one_per_node("DaemonSet", None, 5)]
    #[case::replaced_beforehand("ReplicaSet", None, 7)]
    #[case::annotated("StatefulSet", Some("7"), 7)]
    fn caps_default_delay_for_statefulset_and_daemonset_pods(
        #[case] kind: &str,
        #[case] annotated: Option<&str>,
        #[case] seconds: u32,
    ) {
        let mut pod = pod(&[]);
        pod["metadata"]["ownerReferences"] =
            json!([{"apiVersion": "apps/v1", "kind": kind, "controller": true}]);
        if let Some(annotated) = annotated {
            pod["metadata"]["annotations"][super::SHUTDOWN_DELAY] = json!(annotated);
        }
        assert_eq!(inject(&pod).container("main")["lifecycle"], sleep(seconds));
    }

    #[test]
    fn extends_the_default_grace_period_if_the_pod_sets_none() {
        let injected = inject(&pod(&[]));
        assert_eq!(injected.pod["spec"]["terminationGracePeriodSeconds"], 37);
    }

    #[rstest]
    #[case::off("0", Value::Null, Value::Null)]
    #[case::short("1", sleep(1), Value::Null)]
    #[case::longer("20", sleep(20), sleep(19))]
    fn annotation_overrides_the_delay(
        #[case] value: &str,
        #[case] app: Value,
        #[case] daprd: Value,
    ) {
        let mut pod = pod(&[]);
        pod["metadata"]["annotations"][super::SHUTDOWN_DELAY] = json!(value);
        let injected = inject(&pod);
        assert_eq!(injected.container("main")["lifecycle"], app);
        assert_eq!(injected.container("daprd")["lifecycle"], daprd);
        assert_eq!(injected.warnings, []);
    }

    #[rstest]
    #[case::native(&[("enable-native-sidecar", "true")], json!({}), "native sidecar")]
    #[case::own_block(&[("block-shutdown-duration", "1s")], json!({}), "block-shutdown-duration")]
    #[case::own_hook(&[], json!({"containers": [{"name": "main", "lifecycle": {"preStop": {"exec": {}}}}]}), "preStop hook")]
    #[case::short_grace_period(&[], json!({"terminationGracePeriodSeconds": 1}), "grace period")]
    #[case::zero_grace_period(&[], json!({"terminationGracePeriodSeconds": 0}), "grace period")]
    #[case::negative_grace_period(&[], json!({"terminationGracePeriodSeconds": -1}), "grace period")]
    fn adds_no_delay_if_the_pod_configures_its_own_shutdown(
        #[case] annotations: &[(&str, &str)],
        #[case] spec: Value,
        #[case] expected: &str,
    ) {
        let mut pod = pod(annotations);
        for (field, value) in spec.as_object().unwrap() {
            pod["spec"][field] = value.clone();
        }
        let quiet = inject(&pod);
        assert_eq!(quiet.warnings, []);
        let text = quiet.patch.to_string();
        assert!(
            !text.contains("preStop") && !text.contains("terminationGrace"),
            "{text}"
        );

        pod["metadata"]["annotations"][super::SHUTDOWN_DELAY] = json!("9");
        let warnings = inject(&pod).warnings;
        assert!(warnings[0].as_str().contains(expected), "{warnings:?}");
    }
}
