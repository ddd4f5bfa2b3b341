//! The desired state of one shared instance.

mod demand;
pub(crate) mod exposure;
mod key_inputs;
mod scaling;
mod status_inputs;
pub(crate) mod usage;

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube_core::Resource as _;
use trilby_crds::shared_instance::{SharedInstance, SharedInstanceSpec, Strategy};
use trilby_model::shared::{INSTANCE, Names};
use trilby_sidecar::shared::{App as AppLocation, Instance};

use self::key_inputs::KeyInputs;
use self::scaling::Scaling;
use self::status_inputs::StatusInputs;
use crate::app::App;
use crate::condition::Conflict;
use crate::instance::{CONFIGURATION, duration, is_managed, workload_configuration};
use crate::kind::ObjectKind;
use crate::ownership::Owner;
use crate::registry::binding::DEFAULT_ACCOUNT;
use crate::registry::item::Endpoints;
use crate::registry::knative::KnativeService;
use crate::registry::observed::MissingPods;
use crate::registry::pods::PodSettings;
use crate::watched::WatchedKind;

/// Default interval between token rotations.
const DEFAULT_ROTATE_AFTER: SignedDuration = SignedDuration::from_hours(30 * 24);
const PORT: &str = "dapr.io/app-port";
const PROTOCOL: &str = "dapr.io/app-protocol";

/// The desired state of one shared instance, merged from its `SharedInstance` and its workloads.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Names of the shared instance's Kubernetes objects.
    pub names: Names,
    /// Namespace of the `SharedInstance`.
    pub namespace: String,
    /// Name of the `SharedInstance`.
    pub name: String,
    pub(crate) uid: String,
    pub(crate) generation: Option<i64>,
    /// True if Trilby created the `SharedInstance`.
    pub(crate) is_managed: bool,
    pub(crate) spec: SharedInstanceSpec,
    /// The daprd annotations of the oldest workload, overridden by those of the `SharedInstance`.
    pub(crate) settings: BTreeMap<String, String>,
    /// The Configuration of the oldest workload, or of the last workload if none is left. `None` if
    /// the app has never had a key.
    pub(crate) workload_configuration: Option<String>,
    /// Scheduling and image pull settings, inherited from the workloads that use the instance.
    pods: PodSettings,
    /// The oldest workload, if it is a Knative Service.
    knative: Option<KnativeService>,
    /// The app's pods that have a sidecar, or `None` until their Service has listed them.
    pub(crate) sidecars: Option<Endpoints>,
    /// True if a workload that falls back to sidecars has an app port. `None` without such workloads.
    pub(crate) fallback_has_port: Option<bool>,
    /// The pods of the instance that have an address.
    pub(crate) replicas: Option<Endpoints>,
    /// True if API keys are enabled. Only then does the chart let the controller list them.
    pub(crate) accepts_keys: bool,
    pub(crate) keys: KeyInputs,
    pub(crate) inputs: StatusInputs,
    pub(crate) scaling: Scaling,
}

/// Returns true for a priority class that the chart's admission policy refuses.
fn is_system_class(name: &str) -> bool {
    name.starts_with("system-")
}

// === impl Plan ===

impl Plan {
    pub(crate) fn new(
        app: &App<'_>,
        instance: &SharedInstance,
        names: &Names,
        conflict: Option<Conflict>,
    ) -> Self {
        let oldest = app.shared_workloads().next();
        let spec = instance.spec.clone().unwrap_or_default();
        let mut settings = oldest.map_or_default(|workload| workload.settings.clone());
        let keys = KeyInputs::new(app, instance, names);
        let recorded = workload_configuration(instance);
        let workload_configuration = match oldest {
            Some(_) if keys.has_keys || recorded.is_some() => settings.get(CONFIGURATION).cloned(),
            _ => recorded.cloned(),
        };
        settings.extend(spec.annotations.clone().unwrap_or_default());
        settings.extend(app_settings(&spec));
        let mut plan = Self {
            names: names.clone(),
            namespace: app.name.namespace.to_string(),
            name: instance.metadata.name.clone().unwrap_or_default(),
            uid: instance.metadata.uid.clone().unwrap_or_default(),
            generation: instance.metadata.generation,
            is_managed: is_managed(instance),
            spec,
            settings,
            workload_configuration,
            pods: PodSettings::of(app.shared_workloads().map(|workload| &workload.pods)),
            knative: oldest.and_then(|workload| workload.knative.clone()),
            sidecars: app.registry.endpoints(app.name, &names.sidecar_service()),
            fallback_has_port: app
                .fallbacks
                .iter()
                .map(|(workload, _)| workload.has_app_port())
                .max(),
            replicas: app.registry.endpoints(app.name, &names.instance()),
            accepts_keys: app.registry.is_installed(WatchedKind::ApiKeys),
            keys,
            inputs: StatusInputs::new(app, instance, names, conflict),
            scaling: Scaling::default(),
        };
        plan.add_settings_for_keys();
        plan.scaling = Scaling::new(app, instance, &plan);
        plan
    }

    /// Adds the settings that API keys need if no workload provides them.
    fn add_settings_for_keys(&mut self) {
        if self.keys.has_keys
            && let Some(name) = self.workload_configuration.clone()
        {
            self.settings
                .entry(CONFIGURATION.to_owned())
                .or_insert(name);
        }
        if let (AppLocation::Clients, Some(protocol)) = (self.app(), self.keys.receive) {
            let setting = self.settings.entry(PROTOCOL.to_owned());
            setting.or_insert_with(|| protocol.as_str().to_owned());
        }
    }

    /// Returns the input that `trilby-sidecar` needs to build the shared instance's pod template.
    pub fn instance(&self, proxy_image: &str) -> Instance {
        let spec = &self.spec;
        Instance {
            names: self.names.clone(),
            namespace: self.namespace.clone(),
            annotations: self.settings.clone(),
            pod_annotations: self.pod_annotations(),
            pod_labels: spec.pod_labels.clone().unwrap_or_default(),
            app: self.app(),
            proxy_image: proxy_image.to_owned(),
            proxy_args: self.proxy_args(),
            service_account: spec.service_account_name.clone(),
            resources: spec.resources.clone(),
            proxy_resources: spec.proxy_resources.clone(),
            pull_secrets: self.pull_secrets(),
            volumes: self.pods.volumes.clone(),
            priority_class: spec.priority_class_name.clone().or_else(|| {
                self.pods
                    .priority_class
                    .clone()
                    .filter(|class| !is_system_class(class))
            }),
            node_selector: self.node_selector(),
            tolerations: spec
                .tolerations
                .clone()
                .unwrap_or_else(|| self.pods.tolerations.clone()),
            affinity: spec.affinity.clone(),
            topology_spread_constraints: spec.topology_spread_constraints.clone(),
        }
    }

    fn proxy_args(&self) -> Vec<String> {
        let mut args = vec![format!("--api-keys={}", self.accepts_keys)];
        // A preference for nearby pods would leave the pods on all other nodes idle.
        if self.strategy() == Strategy::Deployment {
            args.push("--node-name=".to_owned());
        }
        let hold_timeout = self.spec.hold_timeout.as_ref();
        args.extend(hold_timeout.map(|timeout| format!("--hold-timeout={timeout}")));
        args
    }

    fn pod_annotations(&self) -> BTreeMap<String, String> {
        let mut annotations = self.spec.pod_annotations.clone().unwrap_or_default();
        annotations.extend(self.knative().map(KnativeService::pod_annotation));
        annotations
    }

    /// Returns the Knative Service that receives daprd's calls. Returns `None` if the app has no
    /// port, or if the `SharedInstance` names the app's pods or its host.
    fn knative(&self) -> Option<&KnativeService> {
        if !self.serves_bound_pods() || !self.has_port() {
            return None;
        }
        self.knative
            .as_ref()
            .filter(|service| !service.name.is_empty())
    }

    /// Returns the names of the image pull secrets. By default, the instance uses the same secrets
    /// as the app's pods, as a sidecar would.
    fn pull_secrets(&self) -> Vec<String> {
        let values = self.spec.image_pull_secrets.as_ref();
        values.map_or_else(
            || self.pods.pull_secrets.clone(),
            |values| values.iter().map(|secret| secret.name.clone()).collect(),
        )
    }

    /// Returns the node selector. By default, a DaemonSet runs on the nodes that can run the app's
    /// pods. A Deployment can run on any node by default.
    fn node_selector(&self) -> BTreeMap<String, String> {
        let inherited = || match self.strategy() {
            Strategy::DaemonSet => self.pods.node_selector.clone(),
            Strategy::Deployment => BTreeMap::new(),
        };
        self.spec.node_selector.clone().unwrap_or_else(inherited)
    }

    /// Returns the service accounts of the workloads that use the instance.
    pub fn accounts(&self) -> &BTreeSet<Box<str>> {
        &self.inputs.accounts
    }

    /// Returns the name of daprd's Configuration, if `dapr.io/config` is set.
    pub(crate) fn configuration(&self) -> Option<&str> {
        let name = self.settings.get(CONFIGURATION)?;
        (!name.is_empty()).then_some(name)
    }

    /// Returns a warning if `dapr.io/config` is set but `found` is false. Sentry rejects the
    /// instance's pods while their Configuration is missing.
    pub fn missing_configuration_warning(&self, found: bool) -> Option<String> {
        if found {
            return None;
        }
        let name = self.configuration()?;
        let namespace = &self.namespace;
        Some(format!(
            "dapr.io/config: Configuration \"{name}\" does not exist in namespace {namespace}, so \
             daprd cannot start; create it, or remove the annotation"
        ))
    }

    /// Returns a warning if the app runs as its own service `account`, which a sidecar would share.
    /// A user who has chosen the instance's account needs no warning.
    pub fn account_warning(&self, account: &str) -> Option<String> {
        (account != DEFAULT_ACCOUNT && self.spec.service_account_name.is_none()).then(|| {
            format!(
                "the app runs as service account {account}, but its shared daprd runs as {}, so \
                 Components cannot use the app's cloud identity or permissions; if they need them, \
                 set spec.serviceAccountName and spec.podLabels on SharedInstance {}",
                self.names.instance(),
                self.name,
            )
        })
    }

    /// Returns a warning if the instance does not inherit the priority class of its app.
    pub fn priority_warning(&self) -> Option<String> {
        let class = self.pods.priority_class.as_deref()?;
        (is_system_class(class) && self.spec.priority_class_name.is_none()).then(|| {
            format!(
                "the app has the priority class {class}, which a shared daprd may not use, so daprd \
                 can be preempted before the app; set spec.priorityClassName on SharedInstance {}",
                self.name,
            )
        })
    }

    /// Returns the UID of the instance's DaemonSet if it has not created all of its pods.
    pub fn incomplete_daemon_set(&self) -> Option<&str> {
        match self.inputs.missing_pods.as_ref()? {
            MissingPods::SeeEvents { uid } => Some(uid),
            MissingPods::Rejected(_) => None,
        }
    }

    /// Returns the UID of the `SharedInstance`.
    pub fn uid(&self) -> &str {
        &self.uid
    }

    /// Returns the interval between token rotations.
    pub fn rotate_after(&self) -> SignedDuration {
        let tokens = self.spec.tokens.as_ref();
        duration(tokens.and_then(|tokens| tokens.rotate_after.as_deref()))
            .unwrap_or(DEFAULT_ROTATE_AFTER)
    }

    /// Returns the creation time of the oldest pod that uses the instance, or `None` if there is no
    /// such pod.
    pub fn oldest_pod(&self) -> Option<Timestamp> {
        self.inputs.oldest_pod
    }

    pub(crate) fn strategy(&self) -> Strategy {
        self.spec.strategy.unwrap_or_default()
    }

    /// Returns the kind of workload that runs the shared instance's pods.
    pub(crate) fn workload_kind(&self) -> ObjectKind {
        ObjectKind::of_workload(self.strategy())
    }

    /// Returns the `SharedInstance` as the owner of its objects.
    pub fn owner(&self) -> Owner {
        let reference = OwnerReference {
            api_version: SharedInstance::api_version(&()).into_owned(),
            kind: SharedInstance::kind(&()).into_owned(),
            name: self.name.clone(),
            uid: self.uid.clone(),
            controller: Some(true),
            block_owner_deletion: Some(true),
        };
        Owner {
            reference,
            label: INSTANCE,
            app_id: self.names.app_id().to_owned(),
        }
    }

    pub(crate) fn app(&self) -> AppLocation {
        let app = self.spec.app.clone().unwrap_or_default();
        let port = app.port.and_then(|port| port.try_into().ok());
        match (app.host, self.knative()) {
            (Some(host), _) => AppLocation::Address {
                host,
                port: port.unwrap_or_default(),
            },
            (None, Some(service)) => AppLocation::Knative(service.name.clone()),
            (None, None) if self.keys.receive.is_some() && !self.has_port() => AppLocation::Clients,
            (None, None) => AppLocation::Pods(port),
        }
    }

    fn has_port(&self) -> bool {
        self.port(PORT).is_some_and(|port| port > 0)
    }

    /// Returns the protocol with which daprd calls the app.
    pub(crate) fn app_protocol(&self) -> &str {
        self.settings.get(PROTOCOL).map_or("http", String::as_str)
    }

    /// Returns the port of the app's pods, or `None` if the proxy does not call them directly.
    pub(crate) fn app_port(&self) -> Option<i32> {
        match self.app() {
            AppLocation::Pods(_) => self.port(PORT).filter(|port| *port > 0),
            AppLocation::Address { .. }
            | AppLocation::Clients
            | AppLocation::Knative(_)
            | AppLocation::None => None,
        }
    }

    /// Returns true if there is an app that daprd calls through the proxy.
    pub(crate) fn has_app(&self) -> bool {
        matches!(
            self.app(),
            AppLocation::Address { .. } | AppLocation::Clients | AppLocation::Knative(_)
        ) || self.app_port().is_some()
    }

    /// Returns the binding names listed in `spec.exclusiveBindings`.
    pub(crate) fn exclusive_bindings(&self) -> &[String] {
        self.spec.exclusive_bindings.as_deref().unwrap_or_default()
    }

    /// Returns `spec.app.selector`, which selects the app's pods. `None` means that the app
    /// consists of the pods that use the shared instance.
    pub(crate) fn app_selector(&self) -> Option<&BTreeMap<String, String>> {
        self.spec.app.as_ref().and_then(|app| app.selector.as_ref())
    }

    /// Returns true unless the `SharedInstance` names another app than the pods that are bound to it.
    pub(crate) fn serves_bound_pods(&self) -> bool {
        let app = self.spec.app.as_ref();
        app.is_none_or(|app| app.host.is_none() && app.selector.is_none())
    }

    /// Returns the port from the annotation named `setting`. Returns `None` if the annotation is
    /// missing or is not a number.
    fn port(&self, setting: &str) -> Option<i32> {
        self.settings
            .get(setting)
            .and_then(|value| value.trim().parse().ok())
    }
}

/// Returns the daprd annotations that correspond to `spec.app`.
fn app_settings(spec: &SharedInstanceSpec) -> impl Iterator<Item = (String, String)> {
    let app = spec.app.as_ref();
    let protocol = app.and_then(|app| app.protocol);
    let protocol = protocol.map(|protocol| (PROTOCOL.to_owned(), protocol.as_str().to_owned()));
    let port = app.and_then(|app| app.port);
    let port = port.map(|port| (PORT.to_owned(), port.to_string()));
    protocol.into_iter().chain(port)
}
