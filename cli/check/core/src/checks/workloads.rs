//! Checks the Dapr annotations of workloads.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use serde_json::Value;
use trilby_config::{GoDuration, truthy};
use trilby_diagnostics::{
    Reason::{
        self, AnnotationDeprecated, AppUnreachable, FailedCreate, GracePeriodTooShort,
        MiddlewareNotFound, ProtectionIneffective, ServiceNameTaken, UnknownReasonIgnored,
    },
    Severity::Critical,
};
use trilby_model::Kind;
use trilby_operator_core::{
    modes::{Modes, namespace_defaults},
    protection::{Protection, ignored_keys},
    resource::Resource,
    service::ServiceIndex,
};
use trilby_sidecar::{Defaults, NO_BUILT_IN_STORE};

use crate::exceptions::IGNORE;
use crate::facts::{AppService, OPERATOR};
use crate::finding::Findings;
use crate::{FactSource, Facts, ObjectKey, PodFacts};

/// Default time that daprd allows for in-flight calls at shutdown, in seconds (Dapr:
/// `cmd/daprd/options`).
const DEFAULT_GRACEFUL_SHUTDOWN_SECS: u64 = 5;

/// Reports problems in pod templates. The operator publishes the same problems as Events.
/// References to Secrets are not checked, because the checks do not read these Secrets.
pub(super) fn templates(facts: &Facts, findings: &mut Findings) {
    let knows_all = facts.is_complete(FactSource::Resources(Kind::Configuration));
    for (key, workload) in &facts.workloads {
        let namespace = &*key.namespace;
        let template = &workload.template;
        let exists = |name| {
            let configuration = facts.resource(Kind::Configuration, namespace, name);
            configuration.is_some()
        };
        let has_configuration = !knows_all || template.configuration().is_none_or(exists);
        for problem in template.problems(namespace, has_configuration, &BTreeMap::new()) {
            let finding = findings.add(problem.reason, key, problem.text);
            if problem.is_fatal {
                finding.severity = Critical;
            }
        }
    }
}

pub(super) fn deprecated(facts: &Facts, findings: &mut Findings) {
    const DEPRECATED: [(&str, &str); 3] = [
        (
            "dapr.io/app-ssl",
            "dapr.io/app-protocol set to https or grpcs",
        ),
        (
            "dapr.io/http-max-request-size",
            "dapr.io/max-body-size, with a unit such as Mi",
        ),
        (
            "dapr.io/http-read-buffer-size",
            "dapr.io/read-buffer-size, with a unit such as Ki",
        ),
    ];
    for (key, workload) in facts.with_sidecar() {
        for (old, new) in DEPRECATED {
            if workload.annotation(old).is_some() {
                findings.add(
                    AnnotationDeprecated,
                    key,
                    format!("{old} is deprecated; use {new}"),
                );
            }
        }
    }
}

pub(super) fn rejected_pods(facts: &Facts, findings: &mut Findings) {
    let explained = findings.explained();
    let workloads = facts.with_sidecar();
    for (key, workload) in workloads.filter(|(key, _)| !explained.contains(key)) {
        if let Some(message) = &workload.replica_failure {
            findings.add(FailedCreate, key, &**message);
        }
    }
}

/// Reports middleware Components that an app's Configuration references but whose scopes exclude
/// that app.
pub(super) fn middleware(facts: &Facts, findings: &mut Findings) {
    for (key, workload, handlers) in facts.with_configuration(handlers) {
        let Some((handlers, app)) = handlers.zip(workload.app_id()) else {
            continue;
        };
        let components = handlers
            .iter()
            .filter_map(|name| facts.resource(Kind::Component, &key.namespace, name));
        for name in components
            .filter(|component| !component.is_visible_to(app))
            .map(Resource::name)
        {
            let message = format!(
                "the app's Configuration uses Component {name:?}, but the app is not in the \
                     Component's scopes"
            );
            findings.add(MiddlewareNotFound, key, message).remedy =
                format!("add {app:?} to the `scopes` of the Component").into();
        }
    }
}

/// Reports apps whose daprd would ignore the encryption keys of a state store.
pub(super) fn encryption(facts: &Facts, findings: &mut Findings) {
    let encrypts = |component: &&Resource| *component.protection() == Protection::Encryption;
    let encrypted = facts.by_scope(Kind::Component, |component| encrypts(&component));
    let components = facts.by_scope(Kind::Component, |_| true);
    for (key, workload, defaults) in facts.with_defaults() {
        let app = workload.app_id();
        let Some(app) = app.filter(|app| encrypted.has_any_for(&key.namespace, app)) else {
            continue;
        };
        let mut visible: Vec<_> = components.visible_to(&key.namespace, app).collect();
        visible.sort_by_key(|component| component.name());
        let has_store = !workload
            .setting(NO_BUILT_IN_STORE, &defaults)
            .is_some_and(truthy);
        for store in visible.iter().copied().filter(encrypts) {
            if let Some(cause) = ignored_keys(&store.to_value(), &visible, has_store) {
                let message = format!("Component {:?}: {cause}", store.name());
                findings.add(ProtectionIneffective, key, message);
            }
        }
    }
}

/// Returns the names of the Components in the HTTP pipelines of a Configuration.
fn handlers(spec: &Value) -> Rc<[String]> {
    let pipelines =
        ["httpPipeline", "appHttpPipeline"].map(|field| spec[field]["handlers"].as_array());
    let handlers = pipelines.into_iter().flatten().flatten();
    handlers
        .filter_map(|handler| handler["name"].as_str().map(str::to_owned))
        .collect()
}

/// Reports workloads whose termination grace period is shorter than the time that daprd needs to
/// shut down. The shutdown takes up to `dapr.io/block-shutdown-duration` plus
/// `dapr.io/graceful-shutdown-seconds`.
pub(super) fn shutdown(facts: &Facts, findings: &mut Findings) {
    for (key, workload) in facts.with_sidecar() {
        let block = workload.annotation("dapr.io/block-shutdown-duration");
        let block = block.and_then(|value| value.parse::<GoDuration>().ok()?.as_std());
        let finish = workload.annotation("dapr.io/graceful-shutdown-seconds");
        let finish = finish.and_then(|value| value.parse().ok());
        let needed = block.unwrap_or_default().as_secs();
        let needed = needed.saturating_add(finish.unwrap_or(DEFAULT_GRACEFUL_SHUTDOWN_SECS));
        if (block.is_some() || finish.is_some()) && needed > workload.grace_period_secs {
            let message = format!(
                "daprd may need {needed}s to shut down, but is killed after {}s",
                workload.grace_period_secs
            );
            findings.add(GracePeriodTooShort, key, message);
        }
    }
}

/// Reports workloads that cannot get their app's Service because the Service name is taken. Uses
/// the operator's Service index to decide which workloads need each Service.
pub(super) fn service_names(facts: &Facts, findings: &mut Findings) {
    let mut operators = facts.services().filter(|service| service.name == OPERATOR);
    let mode = operators.find_map(|operator| operator.flag("default-mode"));
    let modes = Modes::new(mode.and_then(|mode| mode.parse().ok()), Defaults::default());
    let mut index = ServiceIndex::new(true, modes);
    let namespaces = facts.objects(FactSource::Namespaces);
    index.reset_namespaces(
        namespaces
            .filter_map(|(_, object)| namespace_defaults(object))
            .collect(),
    );
    for (name, keys) in workloads_by_service(facts) {
        let service = facts.app_services.get(&name);
        // Skip Services that cannot conflict, which is nearly all of them. Each index entry takes
        // kilobytes of memory.
        if service.is_none_or(|service| service.is_operator_managed) {
            continue;
        }
        if let Some(service) = service.and_then(AppService::to_service) {
            index.apply_service(service);
        }
        for workload in keys
            .into_iter()
            .filter_map(|key| facts.workloads[key].to_service_workload(key))
        {
            index.apply_workload(workload);
        }
    }
    for service in index.keys() {
        for warning in index.warnings(&service) {
            if warning.reason != ServiceNameTaken {
                continue;
            }
            let owner = warning.workload;
            let key = ObjectKey::new(&owner.kind, &service.namespace, &owner.name);
            findings.add(ServiceNameTaken, &key, warning.message);
        }
    }
}

fn workloads_by_service(facts: &Facts) -> BTreeMap<ObjectKey, Vec<&ObjectKey>> {
    let mut services = BTreeMap::<_, Vec<_>>::new();
    for (key, workload) in &facts.workloads {
        if let Some(service) = &workload.service {
            let name = ObjectKey::new("Service", &key.namespace, &service.name);
            services.entry(name).or_default().push(key);
        }
    }
    services
}

/// Reports apps that have ready sidecars, but no Service that selects any of them.
pub(super) fn unreachable_apps(facts: &Facts, findings: &mut Findings) {
    let mut operators = facts.services().filter(|service| service.name == OPERATOR);
    if operators.any(|operator| operator.switch("disable-service-reconciler") == Some(true)) {
        return;
    }
    for ((namespace, app_id), pods) in invocable_pods(facts) {
        let name = format!("{app_id}-dapr");
        let key = ObjectKey::new("Service", namespace, &name);
        let problem = match facts.app_services.get(&key) {
            None => "does not exist",
            Some(service) if service.is_shared => continue,
            // Another controller may write the endpoints of a Service without a selector.
            Some(service) if !service.is_operator_managed && service.selector.is_empty() => {
                continue;
            }
            Some(service) if pods.iter().any(|pod| service.selector.selects(&pod.labels)) => {
                continue;
            }
            Some(_) => "selects none of them",
        };
        let message = format!("app {app_id:?} has ready sidecars, but Service {name} {problem}");
        let owners: BTreeSet<_> = pods.iter().map(|pod| &pod.owner).collect();
        for owner in owners {
            findings.add(AppUnreachable, owner, &message);
        }
    }
}

/// Returns the ready pods that can serve calls through a sidecar, by namespace and app ID. Omits
/// the pods that get no Service: those of Jobs, those without a workload, and those whose name is
/// their app ID.
fn invocable_pods(facts: &Facts) -> BTreeMap<(&str, &str), Vec<&PodFacts>> {
    let mut apps = BTreeMap::<_, Vec<_>>::new();
    for (key, pod) in facts.pods() {
        let is_serving = pod.sidecar().is_some() && pod.app_port.is_some() && pod.is_ready();
        if let Some(app_id) = pod.app_id.as_deref()
            && is_serving
            && key.name != app_id
            && !matches!(&*pod.owner.kind, "Job" | "Pod")
        {
            apps.entry((&*key.namespace, app_id)).or_default().push(pod);
        }
    }
    apps
}

pub(super) fn exceptions(facts: &Facts, findings: &mut Findings) {
    for (key, exceptions) in &facts.exceptions {
        let names = exceptions.names.iter();
        for name in names.filter(|name| Reason::of_finding(name).is_none()) {
            let message = format!("{IGNORE}: {name:?} is not a known finding reason");
            findings.add(UnknownReasonIgnored, key, message);
        }
    }
}
