//! Warns the author of a workload or a Component that cannot work on a shared instance. The injector's
//! response reaches only the controller that creates the pods.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;
use trilby_model::shared::{MODE, Mode};
use trilby_sidecar::{
    shared::{Choice, ComponentProfile, PodProfile},
    workload::pod_of,
};

use crate::{modes::Modes, resource::Resource};

/// The cluster state that determines which pods use a shared instance.
pub struct Sharing<'a> {
    /// The default annotations.
    pub modes: &'a Modes,
    /// Returns the IDs of the apps in a namespace that use a shared instance.
    pub bound_apps: &'a dyn Fn(&str) -> BTreeSet<Box<str>>,
}

/// Returns the warnings for a Component that an app on a shared instance would load, but cannot use.
/// The warnings name no app, because the webhook cannot authenticate its caller.
pub(super) fn component_warnings(request: &Value, sharing: &Sharing<'_>) -> Vec<String> {
    let is_component = super::kind(request) == Some(trilby_model::Kind::Component);
    let profile = is_component.then(|| ComponentProfile::read(&request["object"]));
    let Some(profile) = profile.flatten() else {
        return Vec::new();
    };
    let apps = (sharing.bound_apps)(request["namespace"].as_str().unwrap_or_default());
    let mut obstacles = apps.iter().map(|app_id| profile.obstacles(app_id, false));
    let Some(obstacles) = obstacles.find(|obstacles| !obstacles.is_empty()) else {
        return Vec::new();
    };
    let summary = "an app in the scope of this Component uses a shared instance; the injector will \
                   reject its new pods, or give them sidecars";
    let obstacles = obstacles.iter().map(ToString::to_string);
    std::iter::once(summary.to_owned())
        .chain(obstacles)
        .collect()
}

/// Returns the warnings for a workload that names a mode which its pods cannot use. Returns none for
/// other objects. `components` returns the Components of a namespace.
pub(super) fn workload_warnings(
    request: &Value,
    modes: &Modes,
    components: impl Fn(&str) -> Vec<Arc<Resource>>,
) -> Vec<String> {
    let namespace = request["namespace"].as_str().unwrap_or_default();
    let pod = pod_of(&request["object"], namespace).unwrap_or_default();
    match pod["metadata"]["annotations"][MODE]
        .as_str()
        .map(str::parse::<Mode>)
    {
        None => return Vec::new(),
        Some(Err(error)) => return vec![error.to_string()],
        Some(Ok(_)) => {}
    }
    let pod = PodProfile::read(&pod, namespace);
    let profiles: Vec<_> = components(namespace)
        .iter()
        .filter_map(|component| ComponentProfile::read(&component.to_value()))
        .collect();
    let Some(Choice::Refused(unfit)) = modes.choose(namespace, &pod, &profiles) else {
        return Vec::new();
    };
    let summary = unfit.summary();
    let obstacles = unfit.redacted().obstacles;
    let summary = format!(
        "the injector will reject the pods of this workload, or give them sidecars: {summary}"
    );
    let obstacles = obstacles.iter().map(ToString::to_string);
    std::iter::once(summary).chain(obstacles).collect()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;
    use trilby_sidecar::Defaults;

    use super::*;
    use crate::{fixtures::component_with, validation::respond};

    #[rstest]
    #[case::bound_app("a", 2)]
    #[case::other_app("b", 0)]
    fn warns_about_a_component_of_a_bound_app(#[case] scope: &str, #[case] expected: usize) {
        let metadata = json!([{"name": "consumerID", "value": "{podName}"}]);
        let spec = json!({"type": "pubsub.redis", "metadata": metadata});
        let object = json!({"metadata": {"name": "bus"}, "spec": spec, "scopes": [scope]});
        let request = json!({"kind": {"group": "dapr.io", "kind": "Component"}, "object": object});
        let sharing = Sharing {
            modes: &Modes::default(),
            bound_apps: &|_| ["a".into()].into(),
        };
        assert_eq!(component_warnings(&request, &sharing).len(), expected);
    }

    #[rstest]
    #[case::refused("shared-deployment", "{podName}", &["will reject", "spec.metadata of a Component"])]
    #[case::unknown("shared", "fixed", &["is not a valid mode"])]
    #[case::shared("shared-deployment", "fixed", &[])]
    #[case::sidecar("sidecar", "{podName}", &[])]
    fn warns_about_a_workload_but_admits_it(
        #[case] mode: &str,
        #[case] consumer_id: &str,
        #[case] expected: &[&str],
        #[values("Deployment", "CronJob")] kind: &str,
    ) {
        let annotations =
            json!({"dapr.io/enabled": "true", "dapr.io/app-id": "a", "trilby.dev/mode": mode});
        let mut spec = json!({"template": {"metadata": {"annotations": annotations}}});
        if kind == "CronJob" {
            spec = json!({"jobTemplate": {"spec": spec}});
        }
        let review = json!({"request": {
            "kind": {"kind": kind}, "namespace": "default", "object": {"kind": kind, "spec": spec},
        }});
        let metadata = json!([{"name": "consumerID", "value": consumer_id}]);
        let bus = json!({"spec": {"type": "pubsub.redis", "metadata": metadata}});
        let components = |_: &str| vec![Arc::new(component_with("bus", &bus))];
        let modes = Modes::new(Some(Mode::Sidecar), Defaults::default());
        let sharing = Sharing {
            modes: &modes,
            bound_apps: &|_| BTreeSet::new(),
        };
        let response = respond(review, &sharing, components).unwrap()["response"].take();
        assert_eq!(response["allowed"], true);
        let warnings = response["warnings"].as_array().unwrap();
        assert_eq!(warnings.len(), expected.len(), "{warnings:?}");
        for (warning, expected) in warnings.iter().zip(expected) {
            assert!(warning.as_str().unwrap().contains(expected), "{warning}");
        }
    }
}
