//! Reports problems in pod templates as Events on the workload. When pods crash or are not created,
//! users look at the workload first.

use std::fmt::Debug;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{FutureExt, ready};
use futures::stream::{self, Stream, StreamExt};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::ObjectReference;
use kube::api::ApiResource;
use kube::runtime::controller::{self, Action, Config, Controller};
use kube::runtime::watcher;
use kube::{Client, Resource, ResourceExt};
use serde_json::Value;
use tokio::sync::mpsc::unbounded_channel;
use tracing::Instrument;
use trilby_crds::ResourceType;
use trilby_k8s::{Events, Object};
use trilby_model::ObjectKey;
use trilby_operator_core::template::{Template, TemplateProblem};
use trilby_runtime::{chain, reconcile_span};

use crate::object::api;
use crate::secrets::{SecretError, Secrets};
use crate::store::Store;

/// Delay before a changed pod template is checked. The delay gives the operator time to see
/// referenced resources that were created by the same `kubectl apply`.
const CHECK_DELAY: Duration = Duration::from_secs(10);

/// Interval at which an unchanged template is checked again.
const CHECK_INTERVAL: Duration = Duration::from_mins(5);

/// Delay before a workload is checked again after a check failed or found a problem.
const RETRY_INTERVAL: Duration = Duration::from_mins(1);

/// A workload of the kind `K`, reduced to its parsed template. Full workloads are not kept in
/// memory, which matters in large clusters.
type Workload<K> = Object<TemplateOf<K>>;

/// The template of a workload of the kind `K`. The kind is part of the type, because the items of a
/// list response do not name it.
#[derive(Clone, Debug)]
struct TemplateOf<K>(Template, PhantomData<K>);

impl<K: k8s_openapi::Resource> From<Value> for TemplateOf<K> {
    fn from(workload: Value) -> Self {
        Self(Template::new(K::KIND, workload), PhantomData)
    }
}

struct Context {
    configurations: Arc<Store>,
    secrets: Secrets,
    events: Events,
}

/// Checks the pod templates of all workloads in `namespace`, or in all namespaces if `namespace` is
/// `None`. Never returns.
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
    let namespace = namespace.as_deref();
    tokio::join!(
        control::<Deployment>(&client, namespace, Arc::clone(&context)).boxed(),
        control::<StatefulSet>(&client, namespace, Arc::clone(&context)).boxed(),
        control::<DaemonSet>(&client, namespace, Arc::clone(&context)).boxed(),
        control::<Job>(&client, namespace, Arc::clone(&context)).boxed(),
        control::<CronJob>(&client, namespace, context).boxed(),
    );
}

async fn control<K>(client: &Client, namespace: Option<&str>, context: Arc<Context>)
where
    K: k8s_openapi::Resource + Clone + Debug + Send + Sync + 'static,
{
    let kind = ResourceType::new(K::GROUP, K::VERSION, K::KIND, K::URL_PATH_SEGMENT);
    let api = api(client.clone(), kind, namespace);
    let resource = ApiResource::from(kind);
    let controller = Controller::new_with(api, watcher::Config::default(), resource.clone())
        .reconcile_all_on(deletions(Arc::clone(&context.configurations)));
    let check = |workload: Arc<Workload<K>>, context: Arc<Context>| {
        let regarding = workload.object_ref(&resource);
        let namespace = workload.namespace().unwrap_or_default();
        let key = ObjectKey::new(kind.kind, &namespace, &workload.name_any());
        let checked = async move { context.check(&workload.content.0, regarding).await };
        checked.instrument(reconcile_span("template", key))
    };
    let config = Config::default().concurrency(1).debounce(CHECK_DELAY);
    let checks = controller.with_config(config);
    let checks = checks.run(check, |_, _, _| Action::requeue(RETRY_INTERVAL), context);
    checks
        .for_each(async |result| match result {
            // `ObjectNotFound` means that the workload was deleted after its check was scheduled.
            Ok(_) | Err(controller::Error::ObjectNotFound(_)) => {}
            Err(error) => {
                let error = chain(&error);
                let kind = kind.kind;
                tracing::warn!(error, kind, "failed to check pod templates; retrying");
            }
        })
        .await;
}

/// Yields an item for each deleted Configuration. Sidecars that reference a deleted Configuration
/// exit and cannot restart.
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
                .warn_once(&regarding, "Check", *reason, text)
                .await;
        }
        let remaining: Vec<&str> = problems
            .iter()
            .map(|problem| problem.text.as_str())
            .collect();
        self.events.resolve(&regarding, "Check", &remaining).await;
        Ok(
            match (*template == Template::default(), problems.is_empty()) {
                (true, _) => Action::await_change(),
                (false, true) => Action::requeue(CHECK_INTERVAL),
                (false, false) => Action::requeue(RETRY_INTERVAL),
            },
        )
    }
}
