//! What the annotations of workloads ask for.

use std::collections::BTreeMap;

use config::GoDuration;
use injector_core::shared::{MODE, Modes};
use operator_core::kind::Kind;
use operator_core::resource::Resource;
use operator_core::service::ServiceIndex;
use reason::Reason::{
    self, FailedCreate, MiddlewareNotFound, ServiceNameTaken, ShutdownCutShort,
    UnknownReasonIgnored,
};
use reason::Severity::Critical;
use serde::Deserialize;

use crate::exceptions::IGNORE;
use crate::facts::OPERATOR;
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

pub(super) fn refused_pods(facts: &Facts, found: &mut Findings) {
    for (key, workload) in facts.with_sidecar() {
        if let Some(message) = &workload.replica_failure {
            found.add(FailedCreate, key, &**message);
        }
    }
}

/// Middleware that is there, but not for this app.
pub(super) fn middleware(facts: &Facts, found: &mut Findings) {
    for (key, workload) in facts.with_sidecar() {
        let find = |kind, name: Option<&str>| facts.resource(kind, &key.namespace, name?);
        let configuration = find(Kind::Configuration, workload.configuration());
        let Some((configuration, app)) = configuration.zip(workload.app_id()) else {
            continue;
        };
        let spec = &configuration.to_value()["spec"];
        let handlers =
            ["httpPipeline", "appHttpPipeline"].map(|it| spec[it]["handlers"].as_array());
        let handlers = handlers.into_iter().flatten().flatten();
        let components = handlers.filter_map(|it| find(Kind::Component, it["name"].as_str()));
        for name in components
            .filter(|it| !it.is_visible_to(app))
            .map(Resource::name)
        {
            let message =
                format!("its Configuration names Component {name:?}, whose scopes leave it out");
            found.add(MiddlewareNotFound, key, message).remedy =
                format!("add {app} to the `scopes` of that Component");
        }
    }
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
            found.add(ShutdownCutShort, key, message);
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
    for (_, service) in facts.objects(Source::Services) {
        if let Ok(service) = Deserialize::deserialize(service) {
            index.apply_service(service);
        }
    }
    for workload in facts.workloads.values() {
        if let Some(workload) = workload.service.clone() {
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

pub(super) fn exceptions(facts: &Facts, found: &mut Findings) {
    for (key, exceptions) in &facts.exceptions {
        let names = exceptions.names.iter();
        for name in names.filter(|name| Reason::named(name).is_none()) {
            let message = format!("{IGNORE}: nothing is called {name:?}");
            found.add(UnknownReasonIgnored, key, message);
        }
    }
}
