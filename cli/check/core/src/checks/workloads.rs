//! What the annotations of workloads ask for.

use std::collections::BTreeMap;
use std::rc::Rc;

use serde_json::Value;
use trilby_config::GoDuration;
use trilby_diagnostics::{
    Reason::{
        self, AnnotationDeprecated, FailedCreate, GracePeriodTooShort, MiddlewareNotFound,
        ServiceNameTaken, UnknownReasonIgnored,
    },
    Severity::Critical,
};
use trilby_model::{
    Kind,
    shared::{MODE, Modes},
};
use trilby_operator_core::{resource::Resource, service::ServiceIndex};

use crate::exceptions::IGNORE;
use crate::facts::{AppService, OPERATOR};
use crate::finding::Findings;
use crate::{Facts, ObjectKey, Source};

/// How long daprd finishes calls unless an annotation says otherwise, in seconds (Dapr: `cmd/daprd/options`).
const FINISH: u64 = 5;

/// What the operator says in Events. Secrets are not read.
pub(super) fn templates(facts: &Facts, found: &mut Findings) {
    let knows_all = facts.is_complete(Source::Resources(Kind::Configuration));
    for (key, workload) in &facts.workloads {
        let (namespace, template) = (&*key.namespace, &workload.template);
        let exists = |name| {
            let configuration = facts.resource(Kind::Configuration, namespace, name);
            configuration.is_some()
        };
        let has_configuration = !knows_all || template.configuration().is_none_or(exists);
        for problem in template.problems(namespace, has_configuration, &BTreeMap::new()) {
            let finding = found.add(problem.reason, key, problem.text);
            if problem.is_fatal {
                finding.severity = Critical;
            }
        }
    }
}

pub(super) fn deprecated(facts: &Facts, found: &mut Findings) {
    const DEPRECATED: [(&str, &str); 3] = [
        ("dapr.io/app-ssl", "dapr.io/app-protocol: https, or grpcs"),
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
                found.add(AnnotationDeprecated, key, format!("{old} is now {new}"));
            }
        }
    }
}

pub(super) fn refused_pods(facts: &Facts, found: &mut Findings) {
    let explained = found.explained();
    let workloads = facts.with_sidecar();
    for (key, workload) in workloads.filter(|(key, _)| !explained.contains(key)) {
        if let Some(message) = &workload.replica_failure {
            found.add(FailedCreate, key, &**message);
        }
    }
}

/// Middleware that is there, but not for this app.
pub(super) fn middleware(facts: &Facts, found: &mut Findings) {
    for (key, workload, handlers) in facts.with_configuration(handlers) {
        let Some((handlers, app)) = handlers.zip(workload.app_id()) else {
            continue;
        };
        let components = handlers
            .iter()
            .filter_map(|it| facts.resource(Kind::Component, &key.namespace, it));
        for name in components
            .filter(|it| !it.is_visible_to(app))
            .map(Resource::name)
        {
            let message =
                format!("its Configuration names Component {name:?}, whose scopes leave it out");
            found.add(MiddlewareNotFound, key, message).remedy =
                format!("add {app:?} to the `scopes` of that Component").into();
        }
    }
}

/// The Components in the pipelines of a Configuration.
fn handlers(spec: &Value) -> Rc<[String]> {
    let pipelines = ["httpPipeline", "appHttpPipeline"].map(|it| spec[it]["handlers"].as_array());
    let handlers = pipelines.into_iter().flatten().flatten();
    handlers
        .filter_map(|it| it["name"].as_str().map(str::to_owned))
        .collect()
}

/// What daprd is asked to wait for before it ends, and how long it may then finish calls.
pub(super) fn shutdown(facts: &Facts, found: &mut Findings) {
    for (key, workload) in facts.with_sidecar() {
        let block = workload.annotation("dapr.io/block-shutdown-duration");
        let block = block.and_then(|it| it.parse::<GoDuration>().ok()?.as_std());
        let finish = workload.annotation("dapr.io/graceful-shutdown-seconds");
        let finish = finish.and_then(|it| it.parse().ok());
        let needed = block.unwrap_or_default().as_secs();
        let needed = needed.saturating_add(finish.unwrap_or(FINISH));
        if (block.is_some() || finish.is_some()) && needed > workload.grace {
            let message = format!(
                "daprd may take {needed} s to end, and is killed after {} s",
                workload.grace
            );
            found.add(GracePeriodTooShort, key, message);
        }
    }
}

/// The operator's own index tells who has which Service.
pub(super) fn service_names(facts: &Facts, found: &mut Findings) {
    let mut operators = facts.services().filter(|it| it.name == OPERATOR);
    let mode = operators.find_map(|it| it.flag("default-mode"));
    let mut index = ServiceIndex::new(true, Modes::new(mode.map(str::to_owned)));
    for (key, namespace) in facts.objects(Source::Namespaces) {
        let mode = namespace["metadata"]["annotations"][MODE].as_str();
        index.apply_namespace(&key.name, mode.map(str::to_owned));
    }
    for (name, keys) in workloads_by_service(facts) {
        let service = facts.app_services.get(&name);
        // As nearly all are. The index takes kilobytes for each.
        if keys.len() == 1 && service.is_none_or(|it| it.is_ours) {
            continue;
        }
        if let Some(service) = service.and_then(AppService::to_service) {
            index.apply_service(service);
        }
        for workload in keys
            .into_iter()
            .filter_map(|it| facts.workloads[it].to_service_workload(it))
        {
            index.apply_workload(workload);
        }
    }
    for service in index.keys() {
        for conflict in index.conflicts(&service) {
            let owner = conflict.workload;
            let key = ObjectKey::new(&owner.kind, &service.namespace, &owner.name);
            found.add(ServiceNameTaken, &key, conflict.message);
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

pub(super) fn exceptions(facts: &Facts, found: &mut Findings) {
    for (key, exceptions) in &facts.exceptions {
        let names = exceptions.names.iter();
        for name in names.filter(|name| Reason::named(name).is_none()) {
            let message = format!("{IGNORE}: there is no finding {name:?}");
            found.add(UnknownReasonIgnored, key, message);
        }
    }
}
