//! How a pod ends without a failed call.
//!
//! Kubernetes tells all containers of a pod to end at the same moment. An app that obeys is gone
//! while its sidecar still takes calls for it, and a sidecar that obeys is gone while the app still
//! needs it. So `preStop` hooks let both go on until callers have forgotten the pod: first daprd is
//! told to end, and finishes the calls and messages that run, and then the app is.
//!
//! ```text
//! deleted                              delay - 1 s                    delay
//!    | daprd: preStop sleeps, serves on    | SIGTERM: ends what runs    |
//!    | app:   preStop sleeps, serves on                                 | SIGTERM, and its own grace
//! ```
//!
//! daprd has a flag of its own for this, `--dapr-block-shutdown-duration`. It stays off unless the
//! pod asks for it, because daprd also waits so long, and is not ready meanwhile, each time it
//! takes over a changed Configuration, Resiliency or `HTTPEndpoint` (Dapr:
//! `pkg/runtime/runtime.go`, `Run`, and `cmd/daprd/app/app.go`, where a SIGHUP ends the same
//! context as a SIGTERM).
//!
//! Pods whose author says how they end are left alone, and so are native sidecars, which the
//! kubelet stops after the app. A shared daprd is told only by the API server that a pod is
//! leaving, so pods that are bound to one go on, too.

use json_patch::jsonptr::PointerBuf;
use serde_json::{Value, json};

use crate::{
    Candidate, Warning,
    options::{Options, SHUTDOWN_DELAY},
    pod::Pod,
};

/// How much sooner than the app daprd is told to end, in seconds: the least that a hook can sleep.
/// After the app it would hand messages to nobody, which some brokers drop.
const LEAD: u32 = 1;
/// Grace of a pod that doesn't say, in seconds.
const GRACE: u32 = 30;

/// The delay of one pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Delay {
    /// How long the pod's own containers go on, in seconds.
    seconds: u32,
    /// How long the pod may take to end, in seconds.
    grace: u32,
}

/// Where the daprd of a pod is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Daprd {
    /// Among the pod's containers.
    Beside,
    /// In the pod, as a native sidecar.
    Native,
    /// In other pods.
    Elsewhere,
}

/// Why a pod gets no delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Exempt {
    Off,
    /// The cluster doesn't know the hook.
    Old,
    Native,
    Block,
    Hook,
    Grace,
}

// === impl Delay ===

impl Delay {
    /// How long daprd goes on, in seconds; `None` if it is told to end at once.
    pub(crate) fn of_daprd(self) -> Option<u32> {
        self.seconds.checked_sub(LEAD).filter(|rest| *rest > 0)
    }

    /// The hook that has a container go on.
    pub(crate) fn hook(self) -> Value {
        json!({"sleep": {"seconds": self.seconds}})
    }

    /// The additions to the pod's own fields: the hooks, and the time that they take.
    pub(crate) fn additions(self, pod: &Pod) -> impl Iterator<Item = (PointerBuf, Value)> {
        let grace = (
            PointerBuf::from_tokens(["spec", "terminationGracePeriodSeconds"]),
            json!(u64::from(self.grace) + u64::from(self.seconds)),
        );
        let containers = pod.spec.containers.iter().enumerate();
        let hooks = containers.map(move |(index, container)| {
            let index = index.to_string();
            let lifecycle = ["spec", "containers", &index, "lifecycle"];
            match &container.lifecycle {
                None => (
                    PointerBuf::from_tokens(lifecycle),
                    json!({"preStop": self.hook()}),
                ),
                Some(_) => (
                    PointerBuf::from_tokens(lifecycle.into_iter().chain(["preStop"])),
                    self.hook(),
                ),
            }
        });
        std::iter::once(grace).chain(hooks)
    }
}

// === impl Exempt ===

impl Exempt {
    /// What the author of an annotation should know, if anything.
    const fn reason(self) -> Option<(&'static str, &'static str)> {
        match self {
            Self::Off => None,
            Self::Old => Some(("needs Kubernetes 1.30 and was ignored", "remove it")),
            Self::Native => Some((
                "has no effect with a native sidecar, which ends after the app",
                "remove it",
            )),
            Self::Block => Some((
                "has no effect beside dapr.io/block-shutdown-duration",
                "remove one of the two",
            )),
            Self::Hook => Some((
                "has no effect in a pod that has a preStop hook",
                "remove the hook, or the annotation",
            )),
            Self::Grace => Some((
                "is not shorter than the pod's terminationGracePeriodSeconds and was ignored",
                "make it shorter, or the grace period longer",
            )),
        }
    }
}

// === impl Candidate ===

impl Candidate {
    /// The delay of the pod, if it gets one. An annotation of its own without effect is warned of.
    pub(crate) fn shutdown_delay(&mut self) -> Option<Delay> {
        let daprd = if self.options.container.native {
            Daprd::Native
        } else {
            Daprd::Beside
        };
        delay(&self.pod, &self.options, daprd, &mut self.warnings)
    }
}

/// The delay of `pod`, if it gets one. An annotation of its own without effect is warned of.
pub(crate) fn delay(
    pod: &Pod,
    options: &Options,
    daprd: Daprd,
    warnings: &mut Vec<Warning>,
) -> Option<Delay> {
    let delay = due(pod, options, daprd);
    let annotated = pod.metadata.annotations.get(SHUTDOWN_DELAY);
    if let (Err(exempt), Some(annotated)) = (&delay, annotated) {
        let warning =
            |(problem, remedy)| Warning::annotation(SHUTDOWN_DELAY, annotated, problem, remedy);
        warnings.extend(exempt.reason().map(warning));
    }
    delay.ok()
}

fn due(pod: &Pod, options: &Options, daprd: Daprd) -> Result<Delay, Exempt> {
    let spec = &pod.spec;
    let seconds = options.shutdown.delay.ok_or(Exempt::Old)?;
    let grace = spec.termination_grace_period_seconds;
    let grace = grace.map_or(Ok(GRACE), u32::try_from).unwrap_or_default();
    let mut hooks = spec
        .containers
        .iter()
        .filter_map(|one| one.lifecycle.as_ref());
    if seconds == 0 {
        Err(Exempt::Off)
    } else if daprd == Daprd::Native {
        Err(Exempt::Native)
    } else if daprd == Daprd::Beside && options.shutdown.block.is_some() {
        Err(Exempt::Block)
    } else if hooks.any(|lifecycle| lifecycle.pre_stop.is_some()) {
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
            shutdown_delay: Some(7),
            ..config()
        };
        injected(pod, &config, &inputs(), &[])
    }

    #[test]
    fn daprd_goes_a_moment_before_the_app_and_the_app_loses_no_time() {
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

    /// daprd would be out of service for as long at each reload.
    #[test]
    fn daprd_blocks_no_shutdown_unless_the_pod_says_so() {
        assert!(!inject(&pod(&[])).args().contains(BLOCK));
        let args = inject(&pod(&[("block-shutdown-duration", "3s")])).args();
        assert!(args.contains(&format!("{BLOCK} 3s")), "{args}");
    }

    #[rstest]
    #[case::replaced_in_place("StatefulSet", None, 5)]
    #[case::one_per_node("DaemonSet", None, 5)]
    #[case::replaced_beforehand("ReplicaSet", None, 7)]
    #[case::said("StatefulSet", Some("7"), 7)]
    fn a_pod_without_a_successor_goes_sooner(
        #[case] kind: &str,
        #[case] said: Option<&str>,
        #[case] seconds: u32,
    ) {
        let mut pod = pod(&[]);
        pod["metadata"]["ownerReferences"] =
            json!([{"apiVersion": "apps/v1", "kind": kind, "controller": true}]);
        if let Some(said) = said {
            pod["metadata"]["annotations"][super::SHUTDOWN_DELAY] = json!(said);
        }
        assert_eq!(inject(&pod).container("main")["lifecycle"], sleep(seconds));
    }

    #[test]
    fn a_pod_that_says_no_grace_has_that_of_kubernetes() {
        let injected = inject(&pod(&[]));
        assert_eq!(injected.pod["spec"]["terminationGracePeriodSeconds"], 37);
    }

    #[rstest]
    #[case::off("0", Value::Null, Value::Null)]
    #[case::short("1", sleep(1), Value::Null)]
    #[case::longer("20", sleep(20), sleep(19))]
    fn the_pod_may_say_another_delay(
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

    #[test]
    fn an_old_cluster_gets_no_hook() {
        let old = SidecarConfig {
            shutdown_delay: None,
            ..config()
        };
        let mut pod = pod(&[]);
        pod["metadata"]["annotations"][super::SHUTDOWN_DELAY] = json!("9");
        let injected = injected(&pod, &old, &inputs(), &[]);
        assert!(!injected.patch.to_string().contains("preStop"));
        assert!(injected.warnings[0].as_str().contains("1.30"));
    }

    #[rstest]
    #[case::native(&[("enable-native-sidecar", "true")], json!({}), "native sidecar")]
    #[case::own_block(&[("block-shutdown-duration", "1s")], json!({}), "block-shutdown-duration")]
    #[case::own_hook(&[], json!({"containers": [{"name": "main", "lifecycle": {"preStop": {"exec": {}}}}]}), "preStop hook")]
    #[case::in_a_hurry(&[], json!({"terminationGracePeriodSeconds": 1}), "grace period")]
    #[case::at_once(&[], json!({"terminationGracePeriodSeconds": 0}), "grace period")]
    #[case::no_time(&[], json!({"terminationGracePeriodSeconds": -1}), "grace period")]
    fn a_pod_that_decides_itself_is_left_alone(
        #[case] annotations: &[(&str, &str)],
        #[case] spec: Value,
        #[case] says: &str,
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
        assert!(warnings[0].as_str().contains(says), "{warnings:?}");
    }
}
