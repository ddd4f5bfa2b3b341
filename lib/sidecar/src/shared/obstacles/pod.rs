//! Reduces a pod to the fields that determine whether it uses a shared instance.

use serde::Deserialize;
use serde_json::Value;

use crate::{
    options::PROTOCOL,
    pod::{AdmissionPod, Metadata, Spec},
};

/// The annotations on which an obstacle depends.
const KEYS: [&str; 9] = [
    "dapr.io/app-port",
    PROTOCOL,
    "dapr.io/app-ssl",
    "dapr.io/inject-pluggable-components",
    "dapr.io/pluggable-components",
    "dapr.io/unix-domain-socket-path",
    "dapr.io/volume-mounts",
    "dapr.io/volume-mounts-rw",
    "trilby.dev/relay",
];

/// The fields of a pod or a pod template that determine whether it uses a shared instance. The type
/// is small, because controllers keep one for each workload.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodProfile {
    /// The annotated app ID, or that of an `OpenFunction` function. Empty if the pod has neither.
    pub(crate) app_id: Box<str>,
    /// The mode that the pod names itself, not yet validated.
    pub(crate) mode: Option<Box<str>>,
    annotations: Box<[(&'static str, Box<str>)]>,
    /// Names of the volumes that are neither a Secret nor a `ConfigMap`.
    pub(super) local_volumes: Box<[String]>,
    /// The field that selects Windows, if any.
    pub(super) windows: Option<&'static str>,
}

// === impl PodProfile ===

impl PodProfile {
    /// Reads a pod or a pod template in `namespace`. A malformed `metadata` or `spec` counts as
    /// empty, because the API server rejects such a pod in any mode.
    pub fn read(pod: &Value, namespace: &str) -> Self {
        let pod = AdmissionPod {
            metadata: Metadata::deserialize(&pod["metadata"]).unwrap_or_default(),
            spec: Spec::deserialize(&pod["spec"]).unwrap_or_default(),
        };
        Self::of(&pod, namespace)
    }

    pub(crate) fn of(pod: &AdmissionPod, namespace: &str) -> Self {
        let annotation = |key| Some((key, pod.metadata.annotations.get(key)?.as_str().into()));
        let volumes = pod.spec.volumes.iter();
        let local = volumes.filter(|volume| volume.secret.is_none() && volume.config_map.is_none());
        let annotated = pod.metadata.annotated_app_id().map(str::to_owned);
        let app_id = annotated.or_else(|| pod.derived_app_id(namespace));
        let mode = pod.metadata.opt_in().and_then(|opt_in| opt_in.mode);
        Self {
            app_id: app_id.unwrap_or_default().into(),
            mode: mode.map(Box::from),
            annotations: KEYS.into_iter().filter_map(annotation).collect(),
            local_volumes: local.map(|volume| volume.name.clone()).collect(),
            windows: if pod.is_windows() {
                Some("spec.os.name")
            } else {
                (pod.spec.node_selector.os == "windows").then_some("spec.nodeSelector")
            },
        }
    }

    /// Returns the app ID, or an empty string if the pod has none.
    pub fn app_id(&self) -> &str {
        &self.app_id
    }

    /// Returns the mode that the pod names itself. The value is not validated.
    pub fn mode(&self) -> Option<&str> {
        self.mode.as_deref()
    }

    pub(super) fn metadata(&self) -> Metadata {
        let annotations = self.annotations.iter();
        let annotations = annotations.map(|(key, value)| ((*key).to_owned(), value.to_string()));
        Metadata {
            annotations: annotations.collect(),
            ..Metadata::default()
        }
    }
}
