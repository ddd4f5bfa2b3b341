//! Settings and pods for this crate's tests.

use serde_json::{Value, json, value::to_raw_value};

use crate::{
    Actors, Admission, Component, Defaults, InjectionInputs, InjectionPlan, Native, PullPolicy,
    SecurityDefaults, SidecarConfig, TerminationMessagePolicy, Warning, plan,
};

/// Returns the settings of the example in Dapr's documentation, with opt-in features disabled.
pub(crate) fn config() -> SidecarConfig {
    SidecarConfig {
        image: "daprd:test".into(),
        rollout_images: None,
        pull_policy: PullPolicy::Always,
        termination_message_policy: TerminationMessagePolicy::FallbackToLogsOnError,
        namespace: "dapr-system".into(),
        domain: "cluster.local".into(),
        trust_domain: "cluster.local".into(),
        actors: Some(Actors::Placement("placement:50005".into())),
        reminders: None,
        scheduler: true,
        shared_instances: true,
        proxy_image: "proxy:test".into(),
        host_ip: false,
        native: Native::WhereNeeded,
        shutdown_delay: 0,
        entrypoint_tolerations: Vec::new(),
        sockets_folder: "/sockets".into(),
        defaults: Defaults::default(),
        security: SecurityDefaults {
            run_as_non_root: true,
            read_only_root: true,
            drop_all_capabilities: false,
            runtime_seccomp: false,
            run_as_user: None,
            run_as_group: None,
        },
    }
}

pub(crate) fn inputs() -> InjectionInputs {
    InjectionInputs {
        trust_anchors: "PEM\n".into(),
        mtls: true,
        identity_token: false,
    }
}

/// Returns a Dapr-enabled pod with app ID `app1` and one container. The keys in `annotations` get
/// the prefix `dapr.io/`.
pub(crate) fn pod(annotations: &[(&str, &str)]) -> Value {
    let mut pod = json!({
        "metadata": {"name": "p1", "labels": {"l": "1"},
            "annotations": {"dapr.io/enabled": "true", "dapr.io/app-id": "app1"}},
        "spec": {"containers": [{"name": "main", "image": "app"}]},
    });
    for (key, value) in annotations {
        pod["metadata"]["annotations"][format!("dapr.io/{key}")] = json!(value);
    }
    pod
}

/// Runs admission for `object` in a namespace without defaults. `is_authorized` determines whether
/// the caller may request injection.
pub(crate) fn admitted(object: &Value, is_authorized: bool, config: &SidecarConfig) -> Admission {
    admitted_with(object, is_authorized, config, &Defaults::default())
}

/// Runs admission for `object` in a namespace with the given `defaults`.
pub(crate) fn admitted_with(
    object: &Value,
    is_authorized: bool,
    config: &SidecarConfig,
    defaults: &Defaults,
) -> Admission {
    let object = to_raw_value(object).unwrap();
    let authorize = || {
        is_authorized
            .then_some(())
            .ok_or_else(|| Warning::new("unauthorized"))
    };
    plan(Some(&object), "default", authorize, config, defaults, &[])
}

pub(crate) struct Injected {
    pub(crate) pod: Value,
    pub(crate) patch: Value,
    pub(crate) warnings: Vec<Warning>,
}

/// Builds the injection patch for `object` and applies it.
pub(crate) fn injected(
    object: &Value,
    config: &SidecarConfig,
    inputs: &InjectionInputs,
    components: &[Component],
) -> Injected {
    let admission = admitted(object, true, config);
    let InjectionPlan::Inject(candidate) = admission.plan else {
        unreachable!("{admission:?}")
    };
    let injection = candidate.inject(config, inputs, components).unwrap();
    let mut pod = object.clone();
    json_patch::patch(&mut pod, &injection.patch).unwrap();
    let patch = serde_json::to_value(&injection.patch).unwrap();
    Injected {
        pod,
        patch,
        warnings: injection.warnings,
    }
}

impl Injected {
    /// Returns the regular container with the given name.
    pub(crate) fn container(&self, name: &str) -> &Value {
        let containers = self.pod["spec"]["containers"].as_array().unwrap();
        containers
            .iter()
            .find(|container| container["name"] == name)
            .unwrap()
    }

    /// Returns the names of the containers in `list`.
    pub(crate) fn names(&self, list: &str) -> Vec<&str> {
        let containers = self.pod["spec"][list].as_array().into_iter().flatten();
        containers
            .map(|container| container["name"].as_str().unwrap())
            .collect()
    }

    /// Returns daprd's arguments, joined by spaces.
    pub(crate) fn args(&self) -> String {
        let args = self.container("daprd")["args"].as_array().unwrap();
        args.iter()
            .map(|arg| arg.as_str().unwrap())
            .collect::<Vec<_>>()
            .join(" ")
    }
}
