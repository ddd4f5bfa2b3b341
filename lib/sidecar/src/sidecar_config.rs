//! The cluster-wide inputs for sidecar injection. They consist of the injector's settings and of
//! values that the injector looks up at run time.

use std::{borrow::Cow, collections::BTreeMap};

use trilby_model::APP_ID;
use trilby_model::rollout::{Images, REVISION, Scope};

use crate::{
    Defaults, Toleration,
    pod::{AdmissionPod, Metadata},
};

/// Service name of the operator's API. The constants below hold the other service names and the
/// default port of the control plane (Dapr: `pkg/injector/patcher/services.go`).
const API: &str = "dapr-api";
const SENTRY: &str = "dapr-sentry";
const SCHEDULER: &str = "dapr-scheduler-server-a";
const TLS_PORT: u16 = 443;

/// Injector settings that apply to every sidecar.
#[derive(Clone, Debug)]
pub struct SidecarConfig {
    /// Default daprd image. A pod can override it with an annotation.
    pub image: String,
    /// The images among which a pod's revision chooses, instead of `image`. `None` if sidecar
    /// rollouts are disabled.
    pub rollout_images: Option<Images>,
    /// Pull policy of the daprd image.
    pub pull_policy: PullPolicy,
    /// Controls whether the kubelet copies the log of a failed daprd into the pod status.
    pub termination_message_policy: TerminationMessagePolicy,
    /// Namespace of the control plane.
    pub namespace: String,
    /// DNS domain of the cluster, such as `cluster.local`.
    pub domain: String,
    /// SPIFFE trust domain of the control plane.
    pub trust_domain: String,
    /// The service that places actors. `None` if actors are disabled.
    pub actors: Option<Actors>,
    /// The reminders service as `name:host:port`, if one is configured.
    pub reminders: Option<String>,
    /// True if sidecars receive the scheduler's address.
    pub scheduler: bool,
    /// True if shared instances are enabled in the cluster.
    pub shared_instances: bool,
    /// Image of the proxy, which also runs as the relay of a bound pod.
    pub proxy_image: String,
    /// True if daprd gets the pod IP from the downward API, as `DAPR_HOST_IP`.
    pub host_ip: bool,
    /// Selects the pods in which daprd is a native sidecar by default. An annotation overrides this
    /// default.
    pub native: Native,
    /// Default time that a pod's containers keep running after the pod is deleted, in seconds. A
    /// value of 0 disables the delay.
    pub shutdown_delay: u32,
    /// Tolerations that make the daprd container bypass its image's entrypoint. A pod is affected
    /// if it has any of these tolerations.
    pub entrypoint_tolerations: Vec<Toleration>,
    /// Default folder of the pluggable component sockets.
    pub sockets_folder: String,
    /// Default annotations, used if neither the pod nor its namespace sets them.
    pub defaults: Defaults,
    /// Defaults for daprd's security context.
    pub security: SecurityDefaults,
}

/// Defaults for daprd's security context. All boolean options are enabled by default, which makes
/// the container pass the `restricted` Pod Security Standard.
#[derive(Clone, Debug)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each bool maps to one field of the security context"
)]
pub struct SecurityDefaults {
    /// Value of `runAsNonRoot`.
    pub run_as_non_root: bool,
    /// Value of `readOnlyRootFilesystem`.
    pub read_only_root: bool,
    /// True if the container drops all Linux capabilities.
    pub drop_all_capabilities: bool,
    /// True if the seccomp profile defaults to `RuntimeDefault`. A profile that is set on the pod
    /// or in an annotation takes precedence.
    pub runtime_seccomp: bool,
    /// Value of `runAsUser`, if any.
    pub run_as_user: Option<i64>,
    /// Value of `runAsGroup`, if any.
    pub run_as_group: Option<i64>,
}

/// Selects the pods in which daprd is a native sidecar. A native sidecar is a restartable init
/// container that starts before the app containers and stops after them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Native {
    /// All pods get a native sidecar.
    All,
    /// Only pods that run to completion and pods of Knative Services get a native sidecar. A regular
    /// sidecar would keep a Job from completing. Knative would send requests to the app before a
    /// regular sidecar has started and after it has exited.
    WhereNeeded,
    /// No pod gets a native sidecar by default.
    None,
}

/// The service that places actors.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Actors {
    /// The placement service at `host:port`.
    Placement(String),
    /// A custom actors service, as `name:host:port`.
    Service(String),
}

/// The `imagePullPolicy` of the daprd container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PullPolicy {
    /// Pull the image every time the container starts.
    Always,
    /// Never pull the image.
    Never,
    /// Pull the image only if the node does not have it.
    IfNotPresent,
}

/// The `terminationMessagePolicy` of the daprd container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TerminationMessagePolicy {
    /// The pod status contains no log lines.
    File,
    /// The pod status contains the last log lines of a failed daprd. These lines are visible to
    /// every user who can read the pod.
    FallbackToLogsOnError,
}

/// Values that the injector looks up at run time. They can change from one pod to the next.
#[derive(Clone, Debug)]
pub struct InjectionInputs {
    /// The trust anchors in PEM format, exactly as they are in their file.
    pub trust_anchors: String,
    /// True if sidecars use mTLS with each other.
    pub mtls: bool,
    /// True if sidecars authenticate to sentry with a projected service account token.
    pub identity_token: bool,
}

// === impl SidecarConfig ===

impl SidecarConfig {
    /// Returns the settings with the data of the `ConfigMap` that holds the images of a rollout.
    pub fn with_rollout_images(&self, data: Option<BTreeMap<String, String>>) -> Cow<'_, Self> {
        let data = data.filter(|data| !data.is_empty());
        data.map_or(Cow::Borrowed(self), |data| {
            Cow::Owned(Self {
                rollout_images: Some(Images(data)),
                ..self.clone()
            })
        })
    }

    /// Returns the settings that apply to a pod.
    ///
    /// A pod with [a companion container](AdmissionPod::has_companion) gets a native sidecar only
    /// on request.
    /// daprd exits within 100 ms if a Component cannot connect to that container. The kubelet starts
    /// no regular container until it has seen a native sidecar running, which can then take minutes.
    pub(crate) fn for_pod(&self, pod: &AdmissionPod) -> Cow<'_, Self> {
        let is_needed = pod.runs_to_completion() || pod.metadata.is_knative_pod();
        if self.native != Native::WhereNeeded || !is_needed || pod.has_companion() {
            return Cow::Borrowed(self);
        }
        Cow::Owned(Self {
            native: Native::All,
            ..self.clone()
        })
    }

    /// Returns the daprd image for a pod that does not name an image itself.
    pub(crate) fn image_for(&self, pod: &Metadata) -> &str {
        let annotation = |key: &str| pod.annotations.get(key).map(String::as_str);
        let app = Scope::app(&pod.namespace, annotation(APP_ID));
        let images = self.rollout_images.as_ref();
        let selected = images.and_then(|images| images.select(app, annotation(REVISION)));
        selected.unwrap_or(&self.image)
    }

    /// Returns the fully qualified `host:port` of a control plane service.
    pub fn address(&self, service: &str, port: u16) -> String {
        format!("{service}.{}.svc.{}:{port}", self.namespace, self.domain)
    }

    pub(crate) fn api_address(&self) -> String {
        self.address(API, TLS_PORT)
    }

    pub(crate) fn sentry_address(&self) -> String {
        self.address(SENTRY, TLS_PORT)
    }

    pub(crate) fn scheduler_address(&self) -> Option<String> {
        self.scheduler.then(|| self.address(SCHEDULER, TLS_PORT))
    }

    /// Returns sentry's SPIFFE ID. Sidecars authenticate to sentry with a token that has this ID as
    /// its audience.
    pub(crate) fn sentry_id(&self) -> String {
        format!(
            "spiffe://{}/ns/{}/{SENTRY}",
            self.trust_domain, self.namespace
        )
    }
}

// === impl PullPolicy ===

impl PullPolicy {
    /// Parses a pull policy. Unknown values are treated as `IfNotPresent`.
    pub fn parse(text: &str) -> Self {
        match text {
            "Always" => Self::Always,
            "Never" => Self::Never,
            _ => Self::IfNotPresent,
        }
    }

    /// Returns the value as the Kubernetes API spells it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Always => "Always",
            Self::Never => "Never",
            Self::IfNotPresent => "IfNotPresent",
        }
    }
}

// === impl TerminationMessagePolicy ===

impl TerminationMessagePolicy {
    /// Returns the value as the Kubernetes API spells it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::File => "File",
            Self::FallbackToLogsOnError => "FallbackToLogsOnError",
        }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("Always", "Always")]
    #[case("Never", "Never")]
    #[case("IfNotPresent", "IfNotPresent")]
    #[case("", "IfNotPresent")]
    #[case("always", "IfNotPresent")]
    fn reads_pull_policies(#[case] text: &str, #[case] expected: &str) {
        assert_eq!(PullPolicy::parse(text).as_str(), expected);
    }
}
