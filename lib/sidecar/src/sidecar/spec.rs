//! The inputs for building a daprd container.

use k8s_openapi::api::core::v1::VolumeMount;

use crate::{InjectionInputs, SidecarConfig, options::Options};

/// Port of daprd's HTTP API. Annotations cannot change this port.
pub(crate) const HTTP_PORT: i32 = 3500;

/// All inputs for building a daprd container.
pub(crate) struct Sidecar<'a> {
    pub(crate) config: &'a SidecarConfig,
    pub(crate) inputs: &'a InjectionInputs,
    pub(crate) options: &'a Options,
    pub(crate) app_id: &'a str,
    /// Namespace of the pod.
    pub(crate) namespace: &'a str,
    /// Volume mounts of the container, in order.
    pub(crate) mounts: Vec<VolumeMount>,
    /// Folder of the component sockets. `None` if the pod has no pluggable components.
    pub(crate) sockets_folder: Option<&'a str>,
    /// True if the container sets `command` to bypass the image's entrypoint.
    pub(crate) ignore_entrypoint: bool,
    /// True if daprd gets a startup probe. The probe makes the app containers wait until daprd, a
    /// native sidecar, has started.
    pub(crate) blocks_app_start: bool,
    /// The health endpoint that the readiness probe checks.
    pub(crate) ready: Health,
    /// Time that daprd keeps running after the pod is deleted, in seconds. See the `shutdown`
    /// module.
    pub(crate) shutdown_delay: Option<u32>,
    /// Properties of the pod that affect daprd's security context.
    pub(crate) security: PodSecurity,
}

/// Properties of a pod that affect daprd's security context.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PodSecurity {
    pub(crate) windows: bool,
    /// True if the pod must pass the `restricted` Pod Security Standard.
    pub(crate) restricted: bool,
    pub(crate) has_seccomp_profile: bool,
}

/// The daprd health endpoint that a probe checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Health {
    /// Healthy once daprd's APIs respond and daprd has connected to the app's port.
    Full,
    /// Healthy once daprd's APIs respond, regardless of the app.
    Apis,
}
