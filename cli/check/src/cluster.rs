//! Reads clusters, as whoever runs the program may.

use std::cell::RefCell;
use std::path::Path;
use std::pin::pin;

use anyhow::{Context, Result};
use futures::future::join_all;
use futures::{StreamExt, TryStreamExt};
use http::Request;
use indicatif::{ProgressBar, ProgressStyle};
use kube::api::{ApiResource, DynamicObject, ListParams};
use kube::config::Kubeconfig;
use kube::core::GroupVersionKind;
use kube::{Api, Client, Error};
use serde_json::Value;
use tokio::time::timeout;
use trilby_check_core::{Facts, Source};
use trilby_k8s::{client, context_client, is_forbidden, is_missing, list};
use trilby_runtime::chain;

use crate::flags::Flags;
use crate::pods::{PodAccess, Pods};

/// A cluster, as the kubeconfig has it.
pub struct Cluster {
    /// Its context.
    pub name: String,
    /// The way to it, or why there is none.
    pub client: Result<Client, String>,
}

/// Shows on a terminal how much was read, beside whatever standard output is.
pub(crate) fn progress() -> ProgressBar {
    let style = ProgressStyle::with_template("{spinner} {pos} objects read");
    ProgressBar::new_spinner()
        .with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()))
}

/// Those of these contexts; the current one if none is named.
///
/// # Errors
/// The kubeconfig cannot be read, or there is neither a context nor a service account.
pub async fn clusters(path: Option<&Path>, contexts: &[String]) -> Result<Vec<Cluster>> {
    let kubeconfig = path.map_or_else(Kubeconfig::read, Kubeconfig::read_from);
    let mut contexts = contexts.to_vec();
    if let Ok(kubeconfig) = &kubeconfig
        && contexts.is_empty()
    {
        contexts.extend(kubeconfig.current_context.clone());
    }
    if contexts.is_empty() {
        // In a pod there is a service account instead.
        let client = client(path).await;
        let client = client.context("no cluster to look at: use --kubeconfig or --context")?;
        let name = "cluster".to_owned();
        return Ok(vec![Cluster {
            name,
            client: Ok(client),
        }]);
    }
    let kubeconfig = kubeconfig.context("read the kubeconfig")?;
    let mut clusters = Vec::new();
    for name in contexts {
        let client = context_client(kubeconfig.clone(), &name).await;
        let client = client.map_err(|error| chain(&error));
        clusters.push(Cluster { name, client });
    }
    Ok(clusters)
}

/// The objects of a source, as the API server has them; those of one namespace if that is named.
pub fn objects(client: Client, source: Source, namespace: Option<&str>) -> Api<DynamicObject> {
    let known = source.resource_type();
    let kind = GroupVersionKind::gvk(known.group, known.version, known.kind);
    let resource = ApiResource::from_gvk_with_plural(&kind, known.plural);
    match namespace.filter(|_| source.is_namespaced()) {
        Some(namespace) => Api::namespaced_with(client, namespace, &resource),
        None => Api::all_with(client, &resource),
    }
}

// === impl Cluster ===

impl Cluster {
    /// Reads all that checks look at, or what tells of one namespace. What can't be read is noted; the
    /// error is why nothing can.
    pub(crate) async fn read(
        &self,
        wanted: &Flags,
        progress: &ProgressBar,
    ) -> Result<Facts, String> {
        let client = self.client.as_ref().map_err(Clone::clone)?;
        let mut facts = Facts::new(trilby_runtime::now());
        let version = version(client, wanted).await?;
        let number = |field: &str| version[field].as_str().unwrap_or_default();
        facts.set_kubernetes(number("major"), number("minor"));
        let sources: Vec<Source> = if let Some(name) = &wanted.namespace {
            // For its exceptions. Who may not read it has the more findings.
            let api = objects(client.clone(), Source::Namespaces, None);
            match answer(wanted, api.get_opt(name)).await {
                Ok(Some(namespace)) => drop(facts.apply(Source::Namespaces, value(namespace))),
                // That of files may be yet to come.
                Ok(None) if wanted.filename.is_empty() => {
                    return Err(format!("there is no namespace {name}"));
                }
                _ => {}
            }
            Source::of_apps().collect()
        } else {
            Source::all().collect()
        };
        let facts = RefCell::new(facts);
        let reads = sources.into_iter().map(async |source| {
            let read = read(client, source, wanted, |object| {
                progress.inc(1);
                facts.borrow_mut().apply(source, object);
            });
            let result = read.await;
            let mut facts = facts.borrow_mut();
            match result {
                Ok(()) => facts.complete(source),
                // The kind does not exist, so there is none of it.
                Err(error) if is_missing(&error) => facts.complete(source),
                Err(error) => facts.fail(source, cause(&error)),
            }
        });
        // At once: where each takes as long as it may, that is the time for all.
        join_all(reads).await;
        let mut facts = facts.into_inner();
        if let Some(cause) = facts.unread() {
            return Err(cause.to_owned());
        }
        // Files are checked with what is there, but nothing of them runs yet.
        if wanted.filename.is_empty() {
            probe(client, wanted, &mut facts).await;
        }
        Ok(facts)
    }
}

/// Asks pods what only they know.
async fn probe(client: &Client, wanted: &Flags, facts: &mut Facts) {
    let (pods, now) = (
        Pods::new(client.clone(), PodAccess::Proxy),
        trilby_runtime::now(),
    );
    let mut answers = pin!(pods.ask(facts.probes(now), wanted.timeout()));
    while let Some(answer) = answers.next().await {
        facts.record(&answer, now);
    }
}

/// Most may ask for the version. Who may not is answered all the same.
async fn version(client: &Client, wanted: &Flags) -> Result<Value, String> {
    let request = Request::get("/version").body(Vec::new());
    let request = request.map_err(|error| error.to_string())?;
    match answer(wanted, client.request(request)).await {
        Err(error) if is_forbidden(&error) || is_missing(&error) => Ok(Value::Null),
        answer => answer.map_err(|error| cause(&error)),
    }
}

async fn read(
    client: &Client,
    source: Source,
    wanted: &Flags,
    mut apply: impl FnMut(Value),
) -> Result<(), Error> {
    let (fields, labels) = source.selectors();
    let params = ListParams {
        field_selector: fields.map(str::to_owned),
        label_selector: labels.map(str::to_owned),
        ..ListParams::default()
    };
    let api = objects(client.clone(), source, wanted.namespace.as_deref());
    let mut objects = pin!(list(api, params));
    while let Some(object) = answer(wanted, objects.try_next()).await? {
        apply(value(object));
    }
    Ok(())
}

/// What the API server says, unless it takes too long.
async fn answer<T>(
    wanted: &Flags,
    request: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let late = |_| Error::Service("no answer in time (--timeout)".into());
    timeout(wanted.timeout(), request).await.map_err(late)?
}

fn value(object: DynamicObject) -> Value {
    serde_json::to_value(object).unwrap_or_default()
}

/// What the API server says, or what is in the way.
fn cause(error: &Error) -> String {
    match error {
        Error::Api(status) => status.message.clone(),
        Error::Service(error) => chain(&**error),
        error => chain(error),
    }
}
