//! The part that a service mesh has in a pod.

use k8s_openapi::api::core::v1::{Container, Pod, PodSpec};
use trilby_model::{DAPRD, mesh::Mesh, shared::INSTANCE};

/// Annotation that Istio's network plugin sets on a pod in ambient mode.
const AMBIENT_REDIRECTION: &str = "ambient.istio.io/redirection";

/// How a pod takes part in a service mesh.
#[derive(Debug)]
pub(crate) enum Membership {
    /// The pod has a proxy container.
    Proxy(Proxy),
    /// Istio's ambient mode redirects the pod's traffic.
    Ambient {
        /// True if the pod belongs to a shared instance.
        is_instance: bool,
    },
}

/// A mesh's proxy container, and its conflicts with the other containers of the pod.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(crate) struct Proxy {
    pub(crate) mesh: Mesh,
    /// True if the proxy is a regular container instead of a native sidecar.
    pub(crate) is_classic: bool,
    /// True if a classic proxy has no `sleep` hook as long as daprd's.
    pub(crate) stops_before_daprd: bool,
    /// True if a classic proxy waits for the startup probe of a native daprd.
    pub(crate) waits_for_daprd: bool,
    /// True if daprd calls other sidecars without mTLS.
    pub(crate) has_plaintext_daprd: bool,
}

// === impl Membership ===

impl Membership {
    /// Returns `None` if the pod is not in a mesh.
    pub(super) fn read(pod: &Pod, spec: &PodSpec) -> Option<Self> {
        let annotations = &pod.metadata.annotations;
        let labels = &pod.metadata.labels;
        let redirection = annotations
            .as_ref()
            .and_then(|all| all.get(AMBIENT_REDIRECTION));
        if redirection.is_some_and(|value| value == "enabled") {
            let is_instance = labels
                .as_ref()
                .is_some_and(|all| all.contains_key(INSTANCE));
            return Some(Self::Ambient { is_instance });
        }
        Proxy::read(spec).map(Self::Proxy)
    }
}

// === impl Proxy ===

impl Proxy {
    fn read(spec: &PodSpec) -> Option<Self> {
        let regular = &spec.containers[..];
        let init = spec.init_containers.as_deref().unwrap_or_default();
        let mut all = regular.iter().chain(init);
        let mesh = all.find_map(|container| Mesh::of_proxy(&container.name))?;
        let classic = named(regular, mesh.proxy());
        let regular_daprd = named(regular, DAPRD);
        let native_daprd = named(init, DAPRD);
        let daprd_args = regular_daprd
            .or(native_daprd)
            .and_then(|daprd| daprd.args.as_ref());
        Some(Self {
            mesh,
            is_classic: classic.is_some(),
            stops_before_daprd: classic
                .is_some_and(|proxy| sleep_seconds(proxy) < regular_daprd.and_then(sleep_seconds)),
            waits_for_daprd: classic.is_some()
                && native_daprd.is_some_and(|daprd| daprd.startup_probe.is_some()),
            has_plaintext_daprd: daprd_args
                .is_some_and(|args| !args.iter().any(|arg| arg == "--enable-mtls")),
        })
    }
}

fn named<'a>(containers: &'a [Container], name: &str) -> Option<&'a Container> {
    containers.iter().find(|container| container.name == name)
}

fn sleep_seconds(container: &Container) -> Option<i64> {
    let hook = container.lifecycle.as_ref()?.pre_stop.as_ref()?;
    Some(hook.sleep.as_ref()?.seconds)
}
