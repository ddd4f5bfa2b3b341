//! Reads facts from clusters, using the credentials of the current user.

use std::cell::RefCell;
use std::pin::pin;

use futures::future::join_all;
use futures::{StreamExt, TryStreamExt, stream};
use http::Request;
use indicatif::{ProgressBar, ProgressStyle};
use k8s_openapi::api::core::v1::Secret;
use kube::api::{ApiResource, ListParams};
use kube::core::{DynamicResourceScope, GroupVersionKind};
use kube::{Api, Client, Error, Resource};
use serde_json::Value;
use tokio::time::timeout;
use trilby_check_core::{FactSource, Facts};
use trilby_cli_support::Cluster;
use trilby_k8s::{Object, is_forbidden, is_missing, list};
use trilby_runtime::chain;

use crate::flags::Flags;
use crate::pods::{PodAccess, Pods};
use crate::stalled;

/// Maximum number of concurrent requests for Secrets.
const SECRET_CONCURRENCY: usize = 20;

/// Creates a spinner that counts the objects read. The spinner is drawn on standard error, and only
/// if standard error is a terminal.
pub(crate) fn progress() -> ProgressBar {
    let style = ProgressStyle::with_template("{spinner} {pos} objects read");
    ProgressBar::new_spinner()
        .with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()))
}

/// Returns an API handle for the objects of `source`, limited to `namespace` if one is given.
pub fn objects<K>(client: Client, source: FactSource, namespace: Option<&str>) -> Api<K>
where
    K: Resource<DynamicType = ApiResource, Scope = DynamicResourceScope>,
{
    let known = source.resource_type();
    let kind = GroupVersionKind::gvk(known.group, known.version, known.kind);
    let resource = ApiResource::from_gvk_with_plural(&kind, known.plural);
    match namespace {
        Some(namespace) if source.is_namespaced() => {
            Api::namespaced_with(client, namespace, &resource)
        }
        _ => Api::all_with(client, &resource),
    }
}

/// Reads the facts of the whole cluster, or of one namespace if `--namespace` is set.
///
/// Sources that cannot be read are recorded in the facts. Returns an error if no source can be
/// read or the namespace does not exist.
pub(crate) async fn facts(
    cluster: &Cluster,
    flags: &Flags,
    progress: &ProgressBar,
) -> Result<Facts, String> {
    let client = cluster.client.as_ref().map_err(Clone::clone)?;
    let mut facts = Facts::new(trilby_runtime::now());
    let version = version(client, flags).await?;
    let number = |field: &str| version[field].as_str().unwrap_or_default();
    facts.set_kubernetes(number("major"), number("minor"));
    let sources: Vec<FactSource> = if let Some(name) = &flags.namespace {
        // Read the Namespace for its ignore annotation. A user who is not allowed to read it
        // sees more findings.
        let api: Api<Object> = objects(client.clone(), FactSource::Namespaces, None);
        match with_timeout(flags, api.get_opt(name)).await {
            Ok(Some(namespace)) => drop(facts.apply(FactSource::Namespaces, namespace.content)),
            // When files are checked, their namespace may not have been created yet.
            Ok(None) if flags.filename.is_empty() => {
                return Err(format!("namespace {name} not found; check --namespace"));
            }
            _ => {}
        }
        FactSource::of_apps().collect()
    } else {
        FactSource::all().collect()
    };
    let facts = RefCell::new(facts);
    let reads = sources.into_iter().map(async |source| {
        let read = read(client, source, flags, |object| {
            progress.inc(1);
            facts.borrow_mut().apply(source, object);
        });
        let result = read.await;
        let mut facts = facts.borrow_mut();
        match result {
            Ok(()) => facts.complete(source),
            // The cluster does not serve this kind, so it has no such objects.
            Err(error) if is_missing(&error) => facts.complete(source),
            Err(error) => facts.fail(source, cause(&error)),
        }
    });
    // Read all sources concurrently, so that their timeouts do not add up.
    join_all(reads).await;
    let mut facts = facts.into_inner();
    if let Some(cause) = facts.unread() {
        return Err(cause.to_owned());
    }
    // Skip the probes when files are checked, because their objects are not running yet.
    if flags.filename.is_empty() {
        probe(client, flags, &mut facts).await;
        read_secret_keys(client, flags, &mut facts).await;
    }
    if flags.workflows {
        stalled::record(client, flags.timeout(), &mut facts).await;
    }
    Ok(facts)
}

/// Requests sidecar metadata, control plane metrics and the logs of crashed sidecars, and records
/// the responses.
async fn probe(client: &Client, flags: &Flags, facts: &mut Facts) {
    let pods = Pods::new(client.clone(), PodAccess::Proxy);
    let now = trilby_runtime::now();
    let mut responses = pin!(pods.stream(facts.probes(now), flags.timeout()));
    while let Some(response) = responses.next().await {
        facts.record(&response, now);
    }
    let mut logs = pin!(pods.stream(facts.crash_logs(), flags.timeout()));
    while let Some(response) = logs.next().await {
        facts.record_crash_log(&response);
    }
}

/// Records the keys of the Secrets that no operator reports on. Their values are discarded.
async fn read_secret_keys(client: &Client, flags: &Flags, facts: &mut Facts) {
    let reads = stream::iter(facts.unchecked_secrets()).map(async |key| {
        let api = Api::<Secret>::namespaced(client.clone(), &key.namespace);
        let secret = with_timeout(flags, api.get_opt(&key.name)).await;
        let data = |secret: Secret| {
            let entries = secret.data.unwrap_or_default().into_iter();
            entries.map(|(name, value)| (name, value.0)).collect()
        };
        (key, secret.map(|secret| secret.map(data)))
    });
    let mut reads = pin!(reads.buffer_unordered(SECRET_CONCURRENCY));
    while let Some((key, data)) = reads.next().await {
        facts.record_secret(key, data.map_err(|error| cause(&error)));
    }
}

/// Returns the Kubernetes version, or null if the version endpoint is forbidden or missing. These
/// two errors still show that the API server is reachable.
async fn version(client: &Client, flags: &Flags) -> Result<Value, String> {
    let request = Request::get("/version").body(Vec::new());
    let request = request.map_err(|error| error.to_string())?;
    match with_timeout(flags, client.request(request)).await {
        Err(error) if is_forbidden(&error) || is_missing(&error) => Ok(Value::Null),
        result => result.map_err(|error| cause(&error)),
    }
}

async fn read(
    client: &Client,
    source: FactSource,
    flags: &Flags,
    mut apply: impl FnMut(Value),
) -> Result<(), Error> {
    let (fields, labels) = source.selectors();
    let params = ListParams {
        field_selector: fields.map(str::to_owned),
        label_selector: labels.map(str::to_owned),
        ..ListParams::default()
    };
    let api: Api<Object> = objects(client.clone(), source, flags.namespace.as_deref());
    let mut objects = pin!(list(api, params));
    while let Some(object) = with_timeout(flags, objects.try_next()).await? {
        apply(object.content);
    }
    Ok(())
}

/// Awaits an API request, and fails if it takes longer than `--timeout`.
async fn with_timeout<T>(
    flags: &Flags,
    request: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let timed_out = |_| Error::Service("request timed out (see --timeout)".into());
    timeout(flags.timeout(), request).await.map_err(timed_out)?
}

/// Returns the API server's message for an API error, or the error chain for any other error.
fn cause(error: &Error) -> String {
    match error {
        Error::Api(status) => status.message.clone(),
        Error::Service(error) => chain(&**error),
        error => chain(error),
    }
}
