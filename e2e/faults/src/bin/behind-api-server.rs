//! Stands before a service of Dapr's integration suite, under the service's name, and starts it with
//! an API server as it would find in a cluster.
//!
//! The suite's own API server serves lists without versions, ends every watch at once, and changes
//! lists without a word to watches. Here a list gets a version that stands for its content, and a
//! watch from another version is told to list anew, as when etcd has forgotten it. The objects stay
//! as they are, since the suite compares them. All other requests are passed on.
#![allow(
    clippy::disallowed_methods,
    clippy::expect_used,
    reason = "it ends by panicking, and the suite then says so"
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
use trilby_faults::{ApiServer, Reaction, Request};

/// The flag by which the services are told of a kubeconfig.
const KUBECONFIG: &str = "-kubeconfig=";
/// The first argument of the process that serves, before the suite's kubeconfig.
const SERVE: &str = "serve";
/// From the end of a look at a list to the next. A sidecar's stream has to begin before a change is
/// seen, or it never hears of it.
const PAUSE: Duration = Duration::from_millis(800);
const CONFIGURATIONS: &str = "/apis/dapr.io/v1alpha1/configurations";
/// A watch without news ends after so many.
const LOOKS: usize = 50;

fn main() -> std::io::Result<()> {
    let mut arguments: Vec<String> = env::args().skip(1).collect();
    if let [mode, kubeconfig] = &*arguments
        && mode == SERVE
    {
        serve(Path::new(kubeconfig));
        return Ok(());
    }
    let own = env::current_exe().expect("there is a path");
    let (folder, name) = (own.parent(), own.file_name());
    let service = folder
        .expect("it has a folder")
        .join("served")
        .join(name.expect("it has a name"));
    for argument in &mut arguments {
        if let Some(kubeconfig) = argument
            .trim_start_matches('-')
            .strip_prefix(&KUBECONFIG[1..])
        {
            *argument = format!("{KUBECONFIG}{}", start_server(&own, kubeconfig).display());
        }
    }
    // The suite has to do with the service itself: its signals, its exit code.
    Err(Command::new(service).args(arguments).exec())
}

/// Starts the API server and waits for its kubeconfig.
fn start_server(own: &Path, kubeconfig: &str) -> PathBuf {
    let server = Command::new(own)
        .args([SERVE, kubeconfig])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn();
    let output = server.expect("it starts").stdout.expect("it is piped");
    let mut path = String::new();
    BufReader::new(output)
        .read_line(&mut path)
        .expect("it says a path");
    path.trim_end().into()
}

#[tokio::main(flavor = "current_thread")]
async fn serve(kubeconfig: &Path) {
    let service = parent_id();
    let suite = trilby_k8s::client(Some(kubeconfig))
        .await
        .expect("it is one");
    let server = ApiServer::new();
    let adapter = Arc::new(Adapter {
        suite,
        lists: Mutex::default(),
    });
    server.react(move |request| {
        let (adapter, request) = (adapter.clone(), request.clone());
        Some(Reaction::Later(Box::pin(async move {
            Some(adapter.answer(&request).await)
        })))
    });
    let own = kubeconfig.with_file_name(format!("kubeconfig-{}", std::process::id()));
    std::fs::write(&own, server.kubeconfig(server.listen().await)).expect("the folder is writable");
    println!("{}", own.display());
    while parent_id() == service {
        sleep(PAUSE / 8).await;
    }
}

/// Stands before the suite's API server.
struct Adapter {
    suite: Client,
    lists: Mutex<BTreeMap<String, List>>,
}

/// What watches told of a list that has not changed since.
#[derive(Default)]
struct List {
    items: Vec<Value>,
    /// Objects by name; nothing for those that are gone.
    events: BTreeMap<String, Option<Value>>,
}

impl Adapter {
    async fn answer(&self, request: &Request) -> Reaction {
        let list = list_of(&request.path).filter(|_| request.method == "GET");
        let (code, body) = match list {
            Some((path, None)) if request.is_watch() => {
                let known = request.query.get("resourceVersion");
                (
                    200,
                    self.watch(&path, known.map_or("", String::as_str)).await,
                )
            }
            Some(_) if let Some((namespace, app_id)) = app(request) => {
                (200, listed(&self.pods(namespace, app_id).await))
            }
            Some((path, None)) => match self.read(&path).await {
                Ok(items) => (200, listed(&items)),
                Err(refusal) => refusal,
            },
            // Some objects are in lists alone.
            Some((path, Some(name))) => match self.ask(request).await {
                (404, refusal) => {
                    let items = self.read(&path).await.unwrap_or_default();
                    let found = items.into_iter().find(|it| it["metadata"]["name"] == *name);
                    found.map_or((404, refusal), |found| (200, found))
                }
                answer => answer,
            },
            None => self.ask(request).await,
        };
        // The suite refuses without a word.
        let reason = if code == 404 { "NotFound" } else { "" };
        let refusal =
            json!({"kind": "Status", "status": "Failure", "code": code, "reason": reason});
        let is_silent = code >= 400 && body.is_null();
        Reaction::Answer(code, if is_silent { refusal } else { body })
    }

    /// An app's pods: one for each Configuration of its namespace. The suite's sidecars have no pods, and
    /// an app is given only those Configurations that its pods name.
    async fn pods(&self, namespace: &str, app_id: &str) -> Vec<Value> {
        let configurations = self.read(CONFIGURATIONS).await.unwrap_or_default();
        let metadata = configurations.iter().map(|it| &it["metadata"]);
        let names = metadata.filter(|it| it["namespace"] == namespace);
        let pod = |name: &Value| {
            let annotations = json!({
                "dapr.io/enabled": "true", "dapr.io/app-id": app_id, "dapr.io/config": name,
            });
            let metadata =
                json!({"name": name, "namespace": namespace, "annotations": annotations});
            json!({"metadata": metadata})
        };
        names.map(|it| pod(&it["name"])).collect()
    }

    /// The one event that ends a watch: that there is something new, or after a while that there
    /// is not.
    async fn watch(&self, path: &str, known: &str) -> Value {
        for _ in 0..LOOKS {
            while let (200, event) = self.get(&format!("{path}?watch=true")).await
                && !event.is_null()
            {
                let object = Some(event["object"].clone()).filter(|_| event["type"] != "DELETED");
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
            sleep(PAUSE).await;
        }
        let metadata = json!({"resourceVersion": known});
        let bookmark = json!({"apiVersion": "v1", "kind": "Bookmark", "metadata": metadata});
        json!({"type": "BOOKMARK", "object": bookmark})
    }

    /// The items of a list, with what watches told since it changed.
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
        let told = |item: &Value| {
            list.events
                .contains_key(&item["metadata"]["name"].to_string())
        };
        let others = items.into_iter().filter(|item| !told(item));
        Ok(others
            .chain(list.events.values().flatten().cloned())
            .collect())
    }

    async fn get(&self, path: &str) -> (u16, Value) {
        self.send(http::Request::get(path).body(Body::empty()))
            .await
    }

    async fn ask(&self, request: &Request) -> (u16, Value) {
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
        let answer = self.suite.send(request.expect("it was one before")).await;
        let Ok(answer) = answer else {
            return (503, Value::Null);
        };
        let code = answer.status().as_u16();
        let body = answer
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

/// The namespace and the ID of the app whose pods are asked for.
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

/// The same for the same content.
fn version(items: &[Value]) -> String {
    let mut hasher = DefaultHasher::new();
    json!(items).to_string().hash(&mut hasher);
    hasher.finish().to_string()
}

/// The list of the whole cluster that a path belongs to, and the object of it that the path names.
/// The suite has no lists of one namespace.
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
