//! Builds the service account and RBAC objects of a shared instance.
//!
//! The proxy watches the endpoints of the app and of the instance. It also watches and updates the
//! instance's Lease, but has no access to other Leases. It writes its reports to one `ConfigMap`. If API
//! keys are enabled, it watches those of the namespace, which hold no secrets.
//!
//! The chart's admission policy `dapr-shared-instances-access` allows only these rules.
//!
//! daprd needs no permissions of its own. However, its built-in secret store reads Secrets with the
//! pod's service account. In a sidecar, this would be the app's account. The instance must not get
//! more access than the app has. It may get or list the namespace's Secrets only if every
//! workload that uses the instance may.
//!
//! The instance receives no access to Secrets in two cases: if any workload's account is limited to
//! specific Secrets, or if the instance runs with a user-provided service account.

use k8s_openapi::api::core::v1::ServiceAccount;
use k8s_openapi::api::rbac::v1::{PolicyRule, Role, RoleBinding, RoleRef, Subject};
use trilby_crds::shared_instance;

use super::inputs::TemplateInputs;
use super::metadata::metadata;
use crate::plan::Plan;

const GROUP: &str = "rbac.authorization.k8s.io";

/// Builds the instance's service account, unless the user provided one. The account's token is
/// mounted only in pods that explicitly request the token.
pub(super) fn account(plan: &Plan) -> Option<ServiceAccount> {
    let is_needed = plan.spec.service_account_name.is_none();
    is_needed.then(|| ServiceAccount {
        metadata: metadata(plan, plan.names.instance()),
        automount_service_account_token: Some(false),
        ..ServiceAccount::default()
    })
}

pub(super) fn role(plan: &Plan, inputs: &TemplateInputs) -> Role {
    let mut rules = Vec::new();
    if plan.accepts_keys {
        rules.push(rule(shared_instance::GROUP, "apikeys", &["list", "watch"]));
    }
    rules.extend([
        PolicyRule {
            resource_names: Some(vec![plan.names.usage()]),
            ..rule("", "configmaps", &["patch"])
        },
        rule("discovery.k8s.io", "endpointslices", &["list", "watch"]),
        PolicyRule {
            resource_names: Some(vec![plan.names.instance()]),
            ..rule(
                "coordination.k8s.io",
                "leases",
                &["get", "list", "watch", "update"],
            )
        },
    ]);
    // A user-provided service account would gain this permission in every pod that uses it.
    if !inputs.secret_verbs.is_empty() && plan.spec.service_account_name.is_none() {
        rules.push(rule("", "secrets", inputs.secret_verbs));
    }
    Role {
        metadata: metadata(plan, plan.names.role()),
        rules: Some(rules),
    }
}

pub(super) fn binding(plan: &Plan) -> RoleBinding {
    let account = plan.spec.service_account_name.clone();
    RoleBinding {
        metadata: metadata(plan, plan.names.role()),
        role_ref: RoleRef {
            api_group: GROUP.to_owned(),
            kind: "Role".to_owned(),
            name: plan.names.role(),
        },
        subjects: Some(vec![Subject {
            kind: "ServiceAccount".to_owned(),
            name: account.unwrap_or_else(|| plan.names.instance()),
            namespace: Some(plan.namespace.clone()),
            ..Subject::default()
        }]),
    }
}

fn rule(group: &str, resource: &str, verbs: &[&str]) -> PolicyRule {
    PolicyRule {
        api_groups: Some(vec![group.to_owned()]),
        resources: Some(vec![resource.to_owned()]),
        verbs: verbs.iter().map(|verb| (*verb).to_owned()).collect(),
        ..PolicyRule::default()
    }
}
