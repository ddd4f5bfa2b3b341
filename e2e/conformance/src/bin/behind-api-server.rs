//! A wrapper that runs a service in Dapr's integration suite. The wrapper is installed under the
//! service's name. It starts the real service, together with an adapter that behaves like the API
//! server of a real cluster.
//!
//! The suite's mock API server returns lists without a resource version, closes every watch
//! immediately, and changes lists without sending watch events.
//!
//! The adapter derives a list's resource version from the list's content. A watch from any other
//! version gets 410 Gone, as after an etcd compaction. The client then lists again. The adapter
//! does not modify objects, because the suite compares them. It forwards all other requests.
#![allow(
    clippy::disallowed_methods,
    clippy::expect_used,
    reason = "a panic is the way to fail here, and the suite reports it"
)]

use std::{
    collections::BTreeMap,
    env,
    hash::{DefaultHasher, Hash, Hasher},
    io::{BufRead, BufReader},
    os::unix::process::{CommandExt, parent_id},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::Arc,
    time::Duration,
};

use http::header;
use http_body_util::BodyExt;
use kube::{Client, client::Body};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::sleep;
use trilby_fake_kube::{ApiServer, Reaction, Request};

/// Flag that passes a kubeconfig to the services.
const KUBECONFIG: &str = "-kubeconfig=";
/// The argument that runs this binary as the adapter subprocess. It comes first, followed by the
/// path of the suite's kubeconfig.
const SERVE: &str = "serve";
/// Delay between two polls of a list. The delay gives a sidecar time to open its stream before a
/// change is detected. Otherwise the sidecar would miss the change.
const POLL_INTERVAL: Duration = Duration::from_millis(800);
const CONFIGURATIONS: &str = "/apis/dapr.io/v1alpha1/configurations";
/// Number of polls after which a watch without changes closes.
const MAX_POLLS: usize = 50;

fn main() -> std::io::Result<()> {
    let mut arguments: Vec<String> = env::args().skip(1).collect();
    if let [mode, kubeconfig] = &*arguments
        && mode == SERVE
    {
        serve(Path::new(kubeconfig));
        return Ok(());
    }
    let wrapper = env::current_exe().expect("failed to find the current executable");
    let folder = wrapper.parent();
    let name = wrapper.file_name();
    let service = folder
        .expect("the executable's path has no parent")
        .join("served")
        .join(name.expect("the executable's path has no file name"));
    for argument in &mut arguments {
        if let Some(kubeconfig) = argument
            .trim_start_matches('-')
            .strip_prefix(&KUBECONFIG[1..])
        {
            *argument = format!(
                "{KUBECONFIG}{}",
                start_server(&wrapper, kubeconfig).display()
            );
        }
    }
    // Exec the service, so that it receives the suite's signals and the suite sees its exit code.
    Err(Command::new(service).args(arguments).exec())
}

/// Starts the adapter subprocess and waits until it is listening. Returns the path of the adapter's
/// kubeconfig.
fn start_server(wrapper: &Path, kubeconfig: &str) -> PathBuf {
    let server = Command::new(wrapper)
        .args([SERVE, kubeconfig])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn();
    let output = server
        .expect("failed to start the adapter")
        .stdout
        .expect("stdout is piped");
    let mut path = String::new();
    BufReader::new(output)
        .read_line(&mut path)
        .expect("failed to read the kubeconfig path from the adapter");
    path.trim_end().into()
}

#[tokio::main(flavor = "current_thread")]
async fn serve(kubeconfig: &Path) {
    let service = parent_id();
    let suite = trilby_k8s::client(Some(kubeconfig))
        .await
        .expect("failed to load the suite's kubeconfig");
    let server = ApiServer::new();
    let adapter = Arc::new(Adapter {
        suite,
        lists: Mutex::default(),
    });
    server.react(move |request| {
        let adapter = adapter.clone();
        let request = request.clone();
        Some(Reaction::Later(Box::pin(async move {
            Some(adapter.respond(&request).await)
        })))
    });
    let path = kubeconfig.with_file_name(format!("kubeconfig-{}", std::process::id()));
    std::fs::write(&path, server.kubeconfig(server.listen().await))
        .expect("failed to write the kubeconfig");
    println!("{}", path.display());
    while parent_id() == service {
        sleep(POLL_INTERVAL / 8).await;
    }
}

/// Proxy in front of the suite's mock API server.
struct Adapter {
    suite: Client,
    lists: Mutex<BTreeMap<String, List>>,
}

/// The last seen items of a list, and the watch events received since those items last changed.
#[derive(Default)]
struct List {
    items: Vec<Value>,
    /// Latest object from watch events, by name. `None` marks a deleted object.
    events: BTreeMap<String, Option<Value>>,
}

impl Adapter {
    async fn respond(&self, request: &Request) -> Reaction {
        let list = if request.method == "GET" {
            list_of(&request.path).map(|(path, name)| (with_phases(path, request), name))
        } else {
            None
        };
        let (code, body) = match list {
            Some((path, None)) if request.is_watch() => {
                let known = request.query.get("resourceVersion");
                (
                    200,
                    self.watch(&path, known.map_or("", String::as_str)).await,
                )
            }
            Some(_) if let Some((namespace, app_id)) = app(request) => {
                match self.forward(request).await {
                    (404, _) => (200, listed(&self.pods(namespace, app_id).await)),
                    response => response,
                }
            }
            Some((path, None)) => match self.read(&path).await {
                Ok(items) => (200, listed(&items)),
                Err(failure) => failure,
            },
            // The suite serves some objects only as part of a list.
            Some((path, Some(name))) => match self.forward(request).await {
                (404, failure) => {
                    let items = self.read(&path).await.unwrap_or_default();
                    let found = items
                        .into_iter()
                        .find(|item| item["metadata"]["name"] == *name);
                    found.map_or((404, failure), |found| (200, found))
                }
                response => response,
            },
            None => self.forward(request).await,
        };
        // The suite's error responses have no body, so supply a Status.
        let reason = if code == 404 { "NotFound" } else { "" };
        let status = json!({"kind": "Status", "status": "Failure", "code": code, "reason": reason});
        let lacks_body = code >= 400 && body.is_null();
        Reaction::Respond(code, if lacks_body { status } else { body })
    }

    /// Returns the pods that the test case supplies for an app. If there are none, returns one
    /// synthetic pod for each Configuration in the namespace, because an app may read only the
    /// Configurations that its pods reference, and the suite's sidecars do not run in pods.
    async fn pods(&self, namespace: &str, app_id: &str) -> Vec<Value> {
        let mut supplied = self.read("/api/v1/pods").await.unwrap_or_default();
        supplied.retain(|pod| {
            let metadata = &pod["metadata"];
            metadata["namespace"] == namespace && metadata["labels"]["dapr.io/app-id"] == app_id
        });
        if !supplied.is_empty() {
            return supplied;
        }
        let configurations = self.read(CONFIGURATIONS).await.unwrap_or_default();
        let metadata = configurations
            .iter()
            .map(|configuration| &configuration["metadata"]);
        let names = metadata.filter(|metadata| metadata["namespace"] == namespace);
        let pod = |name: &Value| {
            let annotations = json!({
                "dapr.io/enabled": "true", "dapr.io/app-id": app_id, "dapr.io/config": name,
            });
            let metadata =
                json!({"name": name, "namespace": namespace, "annotations": annotations});
            json!({"metadata": metadata})
        };
        names.map(|metadata| pod(&metadata["name"])).collect()
    }

    /// Waits for the single event that a watch delivers. The event is 410 Gone if the list changes,
    /// or a bookmark if the list stays unchanged for [`MAX_POLLS`] polls.
    async fn watch(&self, path: &str, known: &str) -> Value {
        let separator = if path.contains('?') { '&' } else { '?' };
        for _ in 0..MAX_POLLS {
            while let (200, event) = self.get(&format!("{path}{separator}watch=true")).await
                && !event.is_null()
            {
                let object = (event["type"] != "DELETED").then(|| event["object"].clone());
                let name = event["object"]["metadata"]["name"].to_string();
                let mut lists = self.lists.lock();
                lists
                    .entry(path.to_owned())
                    .or_default()
                    .events
                    .insert(name, object);
            }
            if self
                .read(path)
                .await
                .is_ok_and(|items| version(&items) != known)
            {
                let status = json!({"kind": "Status", "code": 410, "reason": "Expired"});
                return json!({"type": "ERROR", "object": status});
            }
            sleep(POLL_INTERVAL).await;
        }
        let metadata = json!({"resourceVersion": known});
        let bookmark = json!({"apiVersion": "v1", "kind": "Bookmark", "metadata": metadata});
        json!({"type": "BOOKMARK", "object": bookmark})
    }

    /// Returns the items of a list, updated with the watch events received since the list last
    /// changed.
    async fn read(&self, path: &str) -> Result<Vec<Value>, (u16, Value)> {
        let (code, mut body) = self.get(path).await;
        if code != 200 {
            return Err((code, body));
        }
        let items = match body["items"].take() {
            Value::Array(items) => items,
            _ => Vec::new(),
        };
        let mut lists = self.lists.lock();
        let list = lists.entry(path.to_owned()).or_default();
        if list.items != items {
            list.events.clear();
            list.items.clone_from(&items);
        }
        let has_event = |item: &Value| {
            list.events
                .contains_key(&item["metadata"]["name"].to_string())
        };
        let others = items.into_iter().filter(|item| !has_event(item));
        Ok(others
            .chain(list.events.values().flatten().cloned())
            .collect())
    }

    async fn get(&self, path: &str) -> (u16, Value) {
        self.send(http::Request::get(path).body(Body::empty()))
            .await
    }

    async fn forward(&self, request: &Request) -> (u16, Value) {
        let query = request
            .query
            .iter()
            .map(|(name, value)| format!("{name}={value}"));
        let uri = format!("{}?{}", request.path, query.collect::<Vec<_>>().join("&"));
        let body = Body::from(request.body.to_string().into_bytes());
        let kind = if request.method == "PATCH" {
            &request.media_type
        } else {
            "application/json"
        };
        let passed = http::Request::builder().method(&*request.method).uri(uri);
        self.send(passed.header(header::CONTENT_TYPE, kind).body(body))
            .await
    }

    async fn send(&self, request: http::Result<http::Request<Body>>) -> (u16, Value) {
        let response = self
            .suite
            .send(request.expect("the request is valid"))
            .await;
        let Ok(response) = response else {
            return (503, Value::Null);
        };
        let code = response.status().as_u16();
        let body = response
            .into_body()
            .collect()
            .await
            .map(http_body_util::Collected::to_bytes);
        (
            code,
            serde_json::from_slice(&body.unwrap_or_default()).unwrap_or_default(),
        )
    }
}

/// Adds the request's selector for the phases of pods to the path of a list.
fn with_phases(path: String, request: &Request) -> String {
    match request.query.get("fieldSelector") {
        Some(fields) if fields.starts_with("status.phase") => {
            format!("{path}?fieldSelector={fields}")
        }
        _ => path,
    }
}

/// Returns the namespace and app ID if the request selects the pods of one app.
fn app(request: &Request) -> Option<(&str, &str)> {
    let selector = request.query.get("labelSelector")?;
    let namespace = request.path.strip_prefix("/api/v1/namespaces/")?;
    Some((
        namespace.strip_suffix("/pods")?,
        selector.strip_prefix("dapr.io/app-id=")?,
    ))
}

fn listed(items: &[Value]) -> Value {
    let metadata = json!({"resourceVersion": version(items)});
    json!({"kind": "List", "apiVersion": "v1", "metadata": metadata, "items": items})
}

/// Returns a resource version that is a hash of the items.
fn version(items: &[Value]) -> String {
    let mut hasher = DefaultHasher::new();
    json!(items).to_string().hash(&mut hasher);
    hasher.finish().to_string()
}

/// Splits a path into two parts: the path of the cluster-wide list, and the object name, if any.
/// The namespace is dropped, because the suite does not serve namespaced lists.
fn list_of(path: &str) -> Option<(String, Option<String>)> {
    let segments: Vec<&str> = path.trim_matches('/').split('/').collect();
    let (base, rest) = segments.split_at_checked(if segments[0] == "api" { 2 } else { 3 })?;
    let rest = match rest {
        ["namespaces", _, rest @ ..] if !rest.is_empty() => rest,
        rest => rest,
    };
    let list = format!("/{}/{}", base.join("/"), rest.first()?);
    Some((list, rest.get(1).map(ToString::to_string)))
}
