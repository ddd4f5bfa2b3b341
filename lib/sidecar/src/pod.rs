//! Lenient parsing of the few pod fields that affect injection.
//!
//! Lists and maps may be missing or `null`, and all other fields are ignored. A pod from a newer
//! API server is therefore never rejected because of unknown fields.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ResourceRequirements;
use serde::{
    Deserialize, Deserializer,
    de::{DeserializeOwned, IgnoredAny},
};
use serde_json::{Map, Value, value::RawValue};
use trilby_model::{
    APP_ID, DAPRD, OptIn, knative,
    mesh::Mesh,
    opt_in,
    shared::{FUNCTION_CONTEXTS, function_app_id},
};

/// A pod reduced to its metadata, which is enough to decide whether it opts in to Dapr. All other
/// fields are skipped during parsing.
#[derive(Debug, Deserialize)]
pub struct PartialPod {
    /// The pod's metadata.
    #[serde(default, deserialize_with = "nullable")]
    pub metadata: Metadata,
}

/// The fields of a pod that affect injection.
#[derive(Debug, Deserialize)]
pub(crate) struct AdmissionPod {
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) metadata: Metadata,
    pub(crate) spec: Spec,
}

/// The metadata of a pod.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Metadata {
    /// Name of the pod. Empty if the API server has yet to generate it.
    #[serde(default, deserialize_with = "nullable")]
    pub name: String,
    /// Namespace of the pod. It comes from the request, because a manifest can omit it.
    #[serde(skip)]
    pub(crate) namespace: String,
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) labels: Map<String, Value>,
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) annotations: BTreeMap<String, String>,
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) owner_references: Vec<Owner>,
}

/// An entry in a pod's `ownerReferences`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Owner {
    /// API group and version of the owner, such as `apps/v1`.
    #[serde(default, deserialize_with = "nullable")]
    pub api_version: String,
    /// Kind of the owner, such as `ReplicaSet`.
    #[serde(default, deserialize_with = "nullable")]
    pub kind: String,
    /// Name of the owner, which is in the pod's namespace.
    #[serde(default, deserialize_with = "nullable")]
    pub name: String,
    /// UID of the owner.
    #[serde(default, deserialize_with = "nullable")]
    pub uid: String,
    /// True if this owner is the pod's controller. A pod has at most one controller.
    #[serde(default, deserialize_with = "nullable")]
    controller: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Spec {
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) containers: Vec<Container>,
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) init_containers: Vec<Container>,
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) volumes: Vec<Volume>,
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) tolerations: Vec<Toleration>,
    pub(crate) security_context: Option<SecurityContext>,
    #[serde(default, deserialize_with = "lenient")]
    pub(crate) node_selector: NodeSelector,
    #[serde(default, deserialize_with = "nullable")]
    os: Named,
    pub(crate) termination_grace_period_seconds: Option<i64>,
    #[serde(default, deserialize_with = "lenient")]
    pub(crate) host_network: bool,
    #[serde(default, deserialize_with = "lenient")]
    pub(crate) dns_policy: String,
    #[serde(default, deserialize_with = "lenient")]
    restart_policy: String,
    #[serde(default, deserialize_with = "lenient")]
    pub(crate) automount_service_account_token: Option<bool>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Container {
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) name: String,
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) env: Vec<Variable>,
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) volume_mounts: Vec<Mount>,
    pub(crate) lifecycle: Option<Lifecycle>,
    pub(crate) startup_probe: Option<IgnoredAny>,
    #[serde(default, deserialize_with = "lenient")]
    pub(crate) resources: ResourceRequirements,
    #[serde(default, deserialize_with = "lenient")]
    pub(crate) ports: Vec<Port>,
    #[serde(default, deserialize_with = "lenient")]
    pub(crate) restart_policy: String,
}

/// A port that a container declares.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Port {
    container_port: Option<i32>,
    protocol: Option<String>,
}

/// A lifecycle hook of type `sleep`.
#[derive(Debug, Deserialize)]
struct SleepHook {
    sleep: Sleep,
}

#[derive(Debug, Deserialize)]
struct Sleep {
    seconds: u32,
}

/// Lifecycle hooks of a container.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Lifecycle {
    pub(crate) pre_stop: Option<Box<RawValue>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Mount {
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) name: String,
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) mount_path: String,
}

/// An environment variable. `value` is empty for a variable that uses `valueFrom`.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct Variable {
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) name: String,
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) value: String,
}

/// A volume of a pod. Of its possible sources, only those that any pod can mount are read.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Volume {
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) name: String,
    pub(crate) secret: Option<IgnoredAny>,
    pub(crate) config_map: Option<IgnoredAny>,
}

/// Any object with a `name` field. All other fields are ignored.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct Named {
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) name: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SecurityContext {
    seccomp_profile: Option<IgnoredAny>,
    #[serde(default, deserialize_with = "lenient")]
    pub(crate) run_as_user: Option<i64>,
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) sysctls: Vec<Named>,
}

#[derive(Debug, Default, Deserialize)]
pub(crate) struct NodeSelector {
    #[serde(default, rename = "kubernetes.io/os")]
    pub(crate) os: String,
}

/// A pod toleration. Two tolerations are equal if all their fields are equal. A missing string
/// equals an empty one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Toleration {
    /// Key of the tolerated taint.
    #[serde(default, deserialize_with = "nullable")]
    pub key: String,
    /// The match operator: `Equal` or `Exists`.
    #[serde(default, deserialize_with = "nullable")]
    pub operator: String,
    /// Value of the tolerated taint.
    #[serde(default, deserialize_with = "nullable")]
    pub value: String,
    /// Effect of the tolerated taint.
    #[serde(default, deserialize_with = "nullable")]
    pub effect: String,
    /// Time for which the pod tolerates the taint, in seconds.
    pub toleration_seconds: Option<i64>,
}

/// Deserializes `null` as the default value.
///
/// # Errors
/// Fails if the value is neither `null` nor a valid `T`.
pub fn nullable<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

/// Deserializes any value that is not a valid `T` as the default value. A field that only causes
/// warnings must never cause the rejection of a pod.
fn lenient<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Default + DeserializeOwned,
{
    let value = Box::<RawValue>::deserialize(deserializer)?;
    Ok(serde_json::from_str(value.get()).unwrap_or_default())
}

// === impl Container ===

impl Container {
    pub(crate) fn has_pre_stop_hook(&self) -> bool {
        self.pre_stop_hook().is_some()
    }

    /// Returns the duration of the container's `preStop` hook, if the hook is of type `sleep`.
    pub(crate) fn pre_stop_seconds(&self) -> Option<u32> {
        let hook: SleepHook = serde_json::from_str(self.pre_stop_hook()?.get()).ok()?;
        Some(hook.sleep.seconds)
    }

    fn pre_stop_hook(&self) -> Option<&RawValue> {
        self.lifecycle.as_ref()?.pre_stop.as_deref()
    }

    pub(crate) fn declares_tcp_port(&self, number: i32) -> bool {
        self.ports.iter().any(|port| {
            port.container_port == Some(number)
                && matches!(port.protocol.as_deref(), None | Some("" | "TCP"))
        })
    }
}

// === impl PartialPod ===

impl PartialPod {
    /// Parses the metadata of `object`. Returns `None` if the object is missing or cannot be
    /// parsed.
    pub(crate) fn read(object: Option<&RawValue>) -> Option<Self> {
        serde_json::from_str(object?.get()).ok()
    }
}

// === impl Metadata ===

impl Metadata {
    /// Returns how the pod opts in to Dapr, or `None` if the pod does not opt in.
    pub fn opt_in(&self) -> Option<OptIn<'_>> {
        opt_in(&self.annotations, |label| self.labels.contains_key(label))
    }

    /// Returns the app ID annotation, unless it is missing or empty.
    pub(crate) fn annotated_app_id(&self) -> Option<&str> {
        let app_id = self.annotations.get(APP_ID)?;
        (!app_id.is_empty()).then_some(app_id)
    }

    /// Returns the total length of the annotations' keys and values, in bytes.
    pub(crate) fn annotation_bytes(&self) -> usize {
        let annotations = self.annotations.iter();
        annotations
            .map(|(key, value)| key.len() + value.len())
            .sum()
    }

    /// Returns the owner reference of the pod's controller, if it has one.
    pub(crate) fn controller(&self) -> Option<&Owner> {
        self.owner_references.iter().find(|owner| owner.controller)
    }

    /// Returns true if the pod must terminate before its replacement is created. This applies to
    /// pods of a `StatefulSet` or `DaemonSet`, in any API group.
    pub(crate) fn terminates_before_replacement(&self) -> bool {
        self.controller()
            .is_some_and(|owner| matches!(owner.kind.as_str(), "StatefulSet" | "DaemonSet"))
    }

    /// Returns true if the pod belongs to a revision of a Knative Service.
    pub(crate) fn is_knative_pod(&self) -> bool {
        self.labels.contains_key(knative::REVISION)
    }
}

// === impl AdmissionPod ===

impl AdmissionPod {
    pub(crate) fn read(object: Option<&RawValue>) -> Result<Self, serde_json::Error> {
        serde_json::from_str(object.map_or("null", RawValue::get))
    }

    /// Returns true if the pod already has a daprd container or init container.
    pub(crate) fn is_injected(&self) -> bool {
        let init = self
            .spec
            .init_containers
            .iter()
            .map(|container| &container.name);
        let mut names = self
            .spec
            .containers
            .iter()
            .map(|container| &container.name)
            .chain(init);
        names.any(|name| name == DAPRD)
    }

    /// Returns true if the pod has a mesh proxy that starts after a native daprd.
    ///
    /// A startup probe on daprd would then cause a deadlock. The proxy waits for the probe, but
    /// daprd may need the proxy to reach sentry. Istio also redirects every HTTP probe to its proxy
    /// container (Istio: `pkg/kube/inject/app_probe.go`).
    pub(crate) fn has_late_proxy(&self) -> bool {
        let init_containers = self.spec.init_containers.iter();
        let after_daprd = init_containers.skip_while(|container| container.name != DAPRD);
        let mut later = after_daprd.chain(&self.spec.containers);
        later.any(|container| Mesh::of_proxy(&container.name).is_some())
    }

    /// Returns true if the pod is finished once its containers have exited, such as the pod of a Job
    /// or a step of a workflow engine.
    pub(crate) fn runs_to_completion(&self) -> bool {
        matches!(self.spec.restart_policy.as_str(), "Never" | "OnFailure")
    }

    /// Returns true if the pod has a regular container besides the app, such as a database proxy.
    /// A Component may connect to that container, so the container must not wait for daprd. The
    /// proxies of Knative and of meshes do not count.
    pub(crate) fn has_companion(&self) -> bool {
        let is_platform =
            |name: &str| name == knative::QUEUE_PROXY || Mesh::of_proxy(name).is_some();
        let containers = self.spec.containers.iter();
        containers
            .filter(|container| !is_platform(&container.name))
            .count()
            > 1
    }

    /// Derives the app ID from the `OpenFunction` context variable in the pod's containers.
    /// Returns `None` if the pod is not a function, or has an app ID annotation.
    pub(crate) fn derived_app_id(&self, namespace: &str) -> Option<String> {
        if !self.metadata.opt_in()?.is_function || self.metadata.annotated_app_id().is_some() {
            return None;
        }
        let variables = self
            .spec
            .containers
            .iter()
            .flat_map(|container| &container.env);
        let mut contexts =
            variables.filter(|variable| FUNCTION_CONTEXTS.contains(&variable.name.as_str()));
        contexts.find_map(|context| function_app_id(&context.value, namespace))
    }

    pub(crate) fn tolerates_any(&self, marks: &[Toleration]) -> bool {
        self.spec
            .tolerations
            .iter()
            .any(|toleration| marks.contains(toleration))
    }

    /// Returns true if the pod's security context sets a seccomp profile for all containers.
    pub(crate) fn has_seccomp_profile(&self) -> bool {
        let context = self.spec.security_context.as_ref();
        context.is_some_and(|context| context.seccomp_profile.is_some())
    }

    /// Returns true if `spec.os.name` is `windows`. The API server rejects Linux security fields in
    /// such pods.
    pub(crate) fn is_windows(&self) -> bool {
        self.spec.os.name == "windows"
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    fn read(object: &serde_json::Value) -> Result<AdmissionPod, serde_json::Error> {
        AdmissionPod::read(Some(&serde_json::value::to_raw_value(object)?))
    }

    #[rstest]
    #[case::nulls(json!({"metadata": {"labels": null, "annotations": null},
        "spec": {"containers": null, "volumes": null, "tolerations": null, "os": null}}))]
    #[case::absent(json!({"spec": {}}))]
    #[case::newer(json!({"kind": 7, "metadata": {"managedFields": 1, "newer": []},
        "spec": {"containers": [{"name": "a", "env": [{"name": "X", "newer": {}}], "newer": 1}],
                 "tolerations": [{"key": "k", "newer": 1}], "newer": {}}}))]
    fn accepts_null_missing_and_unknown_fields(#[case] object: serde_json::Value) {
        assert!(!read(&object).unwrap().is_injected());
    }

    #[rstest]
    #[case::null(json!(null))]
    #[case::text(json!("pod"))]
    #[case::no_spec(json!({"metadata": {}}))]
    #[case::list(json!({"spec": {"containers": {}}}))]
    fn rejects_objects_that_are_not_pods(#[case] object: serde_json::Value) {
        assert!(read(&object).is_err());
    }

    #[rstest]
    #[case("containers")]
    #[case("initContainers")]
    fn finds_daprd(#[case] list: &str) {
        let object = json!({"spec": {list: [{"name": "a"}, {"name": "daprd"}]}});
        assert!(read(&object).unwrap().is_injected());
    }

    #[rstest]
    #[case::equal(json!({"key": "k", "operator": "Exists", "tolerationSeconds": 5}), true)]
    #[case::operator(json!({"key": "k", "tolerationSeconds": 5}), false)]
    #[case::seconds(json!({"key": "k", "operator": "Exists"}), false)]
    fn compares_tolerations_by_value(#[case] own: serde_json::Value, #[case] expected: bool) {
        let pod = read(&json!({"spec": {"tolerations": [own]}})).unwrap();
        let mark = Toleration {
            key: "k".into(),
            operator: "Exists".into(),
            toleration_seconds: Some(5),
            ..Toleration::default()
        };
        assert_eq!(pod.tolerates_any(&[mark]), expected);
    }
}
