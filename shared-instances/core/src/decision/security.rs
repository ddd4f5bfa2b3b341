//! Keeps an instance from running without a security setting that its namespace names.
//!
//! The injector rejects such pods, but it does not see the replicas of an instance.

use kube_core::Resource as _;
use trilby_crds::shared_instance::SharedInstance;
use trilby_diagnostics::Reason;
use trilby_model::shared::Names;

use super::action::Decision;
use crate::app::App;
use crate::condition::Conflict;
use crate::instance::is_managed;
use crate::plan::Plan;

/// Reports a conflict if neither the instance nor its oldest workload has such a setting.
pub(super) fn conflict(
    app: &App<'_>,
    instance: &SharedInstance,
    names: &Names,
    decision: &mut Decision,
) -> Option<Conflict> {
    let defaults = app.registry.defaults(&app.name.namespace);
    // An idle instance keeps the settings of its last workload, which its plan no longer has.
    let is_orphaned = is_managed(instance) && !app.is_requested();
    if is_orphaned || defaults.is_empty() {
        return None;
    }
    let settings = Plan::new(app, instance, names, None).settings;
    let missing = defaults.missing_security_settings(|key| settings.contains_key(key));
    if missing.is_empty() {
        return None;
    }
    let message = format!(
        "{} on the namespace: a namespace cannot set this security setting, so the instance's pods \
         are neither created nor updated; set it on the app's workloads or in spec.annotations, or \
         remove it from the namespace",
        missing.join(", ")
    );
    let conflict = Conflict::new(Reason::ProtectionIneffective, message);
    decision.report(instance.object_ref(&()), &conflict);
    Some(conflict)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use crate::fixtures::{at, instance, key, managed, workload};
    use crate::{Action, BoundKind, Decision, Registry, WatchedKind};

    const CONFIG: &str = "dapr.io/config";

    fn namespace_with(annotation: &str) -> Registry {
        let mut registry = Registry::default();
        let namespace =
            json!({"metadata": {"name": "shop", "annotations": {annotation: "strict"}}});
        registry.apply(WatchedKind::Namespaces, &namespace);
        registry
    }

    fn decide(registry: &Registry) -> Decision {
        crate::decide(registry, &key(), at(1_000_000))
    }

    fn applies(decision: &Decision) -> bool {
        let mut actions = decision.actions.iter();
        actions.any(|action| matches!(action, Action::Apply(_)))
    }

    #[rstest]
    fn instance_without_the_setting_gets_no_pods(
        #[values(CONFIG, "trilby.dev/api-tls-secret")] annotation: &str,
    ) {
        let mut registry = namespace_with(annotation);
        registry.apply_instance(instance(&json!({})));
        let decision = decide(&registry);
        let [Action::UpdateStatus { status, .. }] = &decision.actions[..] else {
            panic!("{:?}", decision.actions)
        };
        let conditions = json!(status.conditions).to_string();
        assert!(conditions.contains(annotation), "{conditions}");

        registry.apply_instance(instance(&json!({"annotations": {annotation: "own"}})));
        assert!(applies(&decide(&registry)));
    }

    #[rstest]
    #[case::from_workload(CONFIG, json!("own"), true)]
    #[case::lacking(CONFIG, Value::Null, false)]
    #[case::no_security_setting("dapr.io/env", Value::Null, true)]
    fn instance_can_get_the_setting_from_its_workload(
        #[case] annotation: &str,
        #[case] configuration: Value,
        #[case] expected: bool,
    ) {
        let mut registry = namespace_with(annotation);
        let mut annotations = json!({"trilby.dev/mode": "shared-deployment"});
        if configuration.is_string() {
            annotations[CONFIG] = configuration;
        }
        registry.apply_workload(workload(BoundKind::Deployment, "web", 10, &annotations));
        registry.apply_instance(managed(&json!({})));
        assert_eq!(applies(&decide(&registry)), expected);
    }

    #[test]
    fn idle_instance_is_not_reported() {
        let mut registry = namespace_with(CONFIG);
        registry.apply_instance(managed(&json!({})));
        assert!(decide(&registry).notices.is_empty());
    }
}
