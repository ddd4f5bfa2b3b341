//! Tells of problems in the pod templates of workloads, as Events on the workload: it is the object
//! that its author looks at when pods don't come, or crash.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, ready};
use futures::stream::{self, Stream, StreamExt};
use k8s_openapi::api::core::v1::ObjectReference;
use kube::api::ApiResource;
use kube::runtime::controller::{self, Action, Config, Controller};
use kube::runtime::watcher;
use kube::{Client, Resource};
use tokio::sync::mpsc::unbounded_channel;
use trilby_crds::ResourceType;
use trilby_k8s::{Events, Object};
use trilby_operator_core::{
    service::WorkloadKind,
    template::{Template, TemplateProblem},
};
use trilby_runtime::chain;

use crate::object::api;
use crate::secrets::{SecretError, Secrets};
use crate::store::Store;

/// Kinds of workloads that are checked.
const KINDS: [ResourceType; 5] = [
    WorkloadKind::Deployment.resource_type(),
    WorkloadKind::StatefulSet.resource_type(),
    ResourceType::new("apps", "v1", "DaemonSet", "daemonsets"),
    ResourceType::new("batch", "v1", "Job", "jobs"),
    ResourceType::new("batch", "v1", "CronJob", "cronjobs"),
];

/// Until a new template is checked: what it refers to may come with the same `kubectl apply`.
const APPLY_TIME: Duration = Duration::from_secs(10);

/// Until a template is checked again, though it is the same.
const CHECK_INTERVAL: Duration = Duration::from_mins(5);

/// Until a workload is checked again whose check failed, or found something.
const RETRY_INTERVAL: Duration = Duration::from_mins(1);

/// A workload with what may be wrong with its template: of a big cluster only this is ever in
/// memory.
type Workload = Object<Template>;

struct Context {
    configurations: Arc<Store>,
    secrets: Secrets,
    events: Events,
}

/// Checks the templates of all workloads, for ever; those of one namespace if it is given.
pub(crate) async fn check_templates(
    client: Client,
    namespace: Option<String>,
    configurations: Arc<Store>,
) {
    configurations.available().await;
    let context = Arc::new(Context {
        configurations,
        secrets: Secrets::new(client.clone()),
        events: Events::new(client.clone(), "dapr-operator"),
    });
    let control = |kind| control(&client, kind, namespace.as_deref(), Arc::clone(&context));
    join_all(KINDS.map(control)).await;
}

async fn control(
    client: &Client,
    kind: ResourceType,
    namespace: Option<&str>,
    context: Arc<Context>,
) {
    let api = api(client.clone(), kind, namespace);
    let resource = ApiResource::from(kind);
    let controller = Controller::new_with(api, watcher::Config::default(), resource.clone())
        .reconcile_all_on(deletions(Arc::clone(&context.configurations)));
    let check = |workload: Arc<Workload>, context: Arc<Context>| {
        let regarding = workload.object_ref(&resource);
        async move { context.check(&workload.content, regarding).await }
    };
    let config = Config::default().concurrency(1).debounce(APPLY_TIME);
    let checks = controller.with_config(config);
    let checks = checks.run(check, |_, _, _| Action::requeue(RETRY_INTERVAL), context);
    checks
        .for_each(async |result| match result {
            // A workload that was deleted since its check was due.
            Ok(_) | Err(controller::Error::ObjectNotFound(_)) => {}
            Err(error) => {
                let (error, kind) = (chain(&error), kind.kind);
                tracing::warn!(
                    error,
                    kind,
                    "cannot check pod templates of this kind; retrying"
                );
            }
        })
        .await;
}

/// An item for each Configuration that goes: sidecars that name it end, and don't start again.
fn deletions(configurations: Arc<Store>) -> impl Stream<Item = ()> + Send {
    let (observer, mut names) = unbounded_channel();
    configurations.notify(observer);
    let names = stream::poll_fn(move |context| names.poll_recv(context));
    names.filter_map(move |name| {
        let found = configurations.get(&name.namespace, &name.name);
        ready(found.is_none().then_some(()))
    })
}

// === impl Context ===

impl Context {
    async fn check(
        &self,
        template: &Template,
        regarding: ObjectReference,
    ) -> Result<Action, SecretError> {
        let namespace = regarding.namespace.as_deref().unwrap_or_default();
        let configuration = template.configuration();
        let has_configuration =
            configuration.is_none_or(|name| self.configurations.get(namespace, name).is_some());
        let secrets = self.secrets.presence(namespace, template.secrets()).await?;
        let problems = template.problems(namespace, has_configuration, &secrets);
        for TemplateProblem { reason, text, .. } in &problems {
            self.events
                .warn_once(&regarding, "Check", reason.name(), text)
                .await;
        }
        let lasting: Vec<&str> = problems.iter().map(|it| it.text.as_str()).collect();
        self.events.resolve(&regarding, "Check", &lasting).await;
        Ok(
            match (*template == Template::default(), problems.is_empty()) {
                (true, _) => Action::await_change(),
                (false, true) => Action::requeue(CHECK_INTERVAL),
                (false, false) => Action::requeue(RETRY_INTERVAL),
            },
        )
    }
}
