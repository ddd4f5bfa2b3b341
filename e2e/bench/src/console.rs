//! Benchmarks the console on a large cluster while several of its web pages are open. Dapr has no
//! equivalent to compare with.

mod sidecars;

use std::{fs, path::Path, sync::Arc, time::Duration};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use http::{Request, header::ACCEPT};
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper_util::client::legacy::{Client as Http, connect::HttpConnector};
use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{Pod, Service},
};
use kube::{
    Api, Client,
    api::{Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};
use trilby_test_tools::{ApiServer, Progress};

use crate::{
    figures::median,
    manifests, poll,
    running::{Launch, Running},
    usage,
};

const APPS: usize = 5_000;
/// Number of pods per app.
const PODS_PER_APP: usize = 3;
/// Number of console pages that are open at the same time. They are overviews, call graphs and
/// different parts of the app list.
const PAGES: usize = 20;
/// Number of sequential page requests in the latency measurement.
const REQUESTS: usize = 100;
/// Number of apps that the benchmark creates while a console page is open. The benchmark measures
/// how soon each new app appears on the page.
const CHANGES: u32 = 10;
const CONCURRENCY: usize = 64;
const RATES_DEADLINE: Duration = Duration::from_mins(35);
const NAMESPACE: &str = "default";

/// Populates an API server, starts the console, and prints its latency and resource usage.
pub(crate) async fn run(workspace: &Path, idle_time: Duration) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let server = ApiServer::start(workspace, folder.path())?;
    server.create("CRDs", &manifests::crds(workspace)?)?;
    server.await_crds()?;
    let client = trilby_k8s::client(Some(server.kubeconfig())).await?;
    Progress.note(&format!(
        "creating {APPS} apps with {PODS_PER_APP} pods each"
    ));
    let mut tasks = JoinSet::new();
    create_apps(&server, &client, sidecars::start(&mut tasks)?).await?;
    let console = Arc::new(Console::start(workspace, folder.path(), server.kubeconfig()).await?);
    let started_at = Instant::now();
    console.wait_until_synced().await?;
    print_row(
        "time until the initial sync is complete",
        started_at.elapsed().as_secs_f64(),
        "s",
    );
    console.memory("RSS after the initial sync")?;
    for number in 1..=PAGES {
        let page = ["/", "/graph", "/apps"][number % 3];
        let page = format!("{page}?page={number}");
        let console = console.clone();
        // The console ends a stream after a few minutes, and a browser then opens it again.
        tasks.spawn(async move {
            while let Ok(mut changes) = console.stream(&page).await {
                while let Some(Ok(_)) = changes.frame().await {}
            }
        });
    }
    Progress.note("waiting for two readings of every sidecar, which takes 25 minutes");
    console.wait_for_rates().await?;
    for (name, page) in [
        ("100 rows", "/apps"),
        ("the overview", "/"),
        ("the call graph", "/graph"),
    ] {
        console.measure_requests(name, page).await?;
    }
    sleep(idle_time).await;
    let before = usage::cpu(console.running.pid())?;
    sleep(idle_time).await;
    let used = usage::cpu(console.running.pid())?.saturating_sub(before);
    let share = used.as_secs_f64() / idle_time.as_secs_f64() * 100.0;
    print_row("CPU when idle with 20 open pages", share, "%");
    console.changes(&client).await?;
    console.memory("RSS after all measurements")
}

fn print_row(measure: &str, value: f64, unit: &str) {
    println!("{measure:<50}{value:>9.1} {unit}");
}

/// Creates the Deployment, Service and pods of each app, including the pod status that a kubelet
/// would report.
async fn create_apps(server: &ApiServer, client: &Client, metrics_port: u16) -> Result<()> {
    let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": NAMESPACE}});
    server.create("ServiceAccount for pods", &account.to_string())?;
    let apps = Api::<Deployment>::namespaced(client.clone(), NAMESPACE);
    let pods = Api::<Pod>::namespaced(client.clone(), NAMESPACE);
    let services = Api::<Service>::namespaced(client.clone(), NAMESPACE);
    let creations = (0..APPS).map(async |number| {
        let id = format!("app-{number}");
        let mut deployment = deployment(&id);
        deployment["spec"]["template"]["metadata"]["annotations"]["dapr.io/metrics-port"] =
            metrics_port.to_string().into();
        create(&apps, deployment).await?;
        create(&services, service(&id)).await?;
        for pod in 0..PODS_PER_APP {
            let name = format!("{id}-5d4c8-{pod}");
            create(&pods, app_pod(&id, &name)).await?;
            let status = Patch::Merge(json!({"status": status(&id)}));
            let params = PatchParams::default();
            pods.patch_status(&name, &params, &status).await?;
        }
        Ok::<_, anyhow::Error>(())
    });
    let creations = stream::iter(creations).buffer_unordered(CONCURRENCY);
    creations.try_collect().await
}

async fn create<K>(api: &Api<K>, object: Value) -> Result<()>
where
    K: Clone + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned,
{
    let object = serde_json::from_value(object)?;
    api.create(&PostParams::default(), &object).await?;
    Ok(())
}

fn annotations(id: &str) -> Value {
    json!({"dapr.io/enabled": "true", "dapr.io/app-id": id, "dapr.io/app-port": "8080"})
}

fn deployment(id: &str) -> Value {
    let labels = json!({"app": id});
    let containers = json!([{"name": "app", "image": "app"}]);
    json!({"metadata": {"name": id}, "spec": {"selector": {"matchLabels": labels}, "template": {
        "metadata": {"labels": labels, "annotations": annotations(id)}, "spec": {"containers": containers}}}})
}

/// Returns the Service that the operator would create for an app.
fn service(id: &str) -> Value {
    let owner = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": id, "uid": id, "controller": true});
    let ports =
        [80, 50001, 50002, 9090].map(|port| json!({"name": format!("dapr-{port}"), "port": port}));
    json!({"metadata": {"name": format!("{id}-dapr"), "labels": {"dapr.io/enabled": "true"},
            "annotations": {"dapr.io/app-id": id}, "ownerReferences": [owner]},
        "spec": {"clusterIP": "None", "selector": {"app": id}, "ports": ports}})
}

fn app_pod(id: &str, name: &str) -> Value {
    let labels = json!({"app": id, "pod-template-hash": "5d4c8", "dapr.io/app-id": id, "dapr.io/sidecar-injected": "true"});
    let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": format!("{id}-5d4c8"), "uid": id, "controller": true});
    json!({"metadata": {"name": name, "labels": labels, "annotations": annotations(id), "ownerReferences": [owner]},
        "spec": {"automountServiceAccountToken": false, "containers": [{"name": "app", "image": "app"},
            {"name": "daprd", "image": "ghcr.io/dapr/daprd:1.18.2", "resources": {"limits": {"memory": "256Mi"}}}]}})
}

fn status(id: &str) -> Value {
    let container = |name: &str| {
        json!({"name": name, "image": id, "imageID": id, "ready": true, "restartCount": 0,
            "state": {"running": {"startedAt": "2026-01-01T00:00:00Z"}}})
    };
    json!({"phase": "Running", "podIP": "127.0.0.1", "containerStatuses": [container("app"), container("daprd")]})
}

/// A running `trilby console` process and an HTTP client for it.
struct Console {
    running: Running,
    http: Http<HttpConnector, Empty<Bytes>>,
    /// The URL that the console printed, without the trailing slash.
    url: String,
}

// === impl Console ===

impl Console {
    async fn start(workspace: &Path, folder: &Path, kubeconfig: &Path) -> Result<Self> {
        // The API server does not proxy to loopback addresses, so the console connects directly.
        let arguments = ["console", "--no-browser", "--in-cluster"]
            .map(str::to_owned)
            .into_iter();
        let more = [
            "--port=0".to_owned(),
            format!("--kubeconfig={}", kubeconfig.display()),
        ];
        let launch = Launch {
            program: workspace.join("target/release/trilby"),
            arguments: arguments.chain(more).collect(),
            environment: Vec::new(),
            log: folder.join("console.log"),
        };
        let running = launch.start()?;
        let printed_url = || -> Result<_> {
            let log = fs::read_to_string(&launch.log)?;
            let mut urls = log.lines().filter(|line| line.starts_with("http://"));
            Ok(urls
                .find_map(|url| url.strip_suffix('/'))
                .map(str::to_owned))
        };
        let is_printed = async || Ok(printed_url()?.is_some());
        poll::until(
            "the console prints its URL",
            Duration::from_millis(10),
            is_printed,
        )
        .await?;
        Ok(Self {
            running,
            http: trilby_net::http2::Windows::CLIENT.client().build_http(),
            url: printed_url()?.context("the console's log contains no URL")?,
        })
    }

    async fn get(&self, page: &str, accept: &str) -> Result<Incoming> {
        let url = format!("{}{page}", self.url);
        let request = Request::get(url).header(ACCEPT, accept);
        let response = self.http.request(request.body(Empty::new())?).await?;
        ensure!(
            response.status().is_success(),
            "{page}: {}",
            response.status()
        );
        Ok(response.into_body())
    }

    async fn stream(&self, page: &str) -> Result<Incoming> {
        self.get(page, "text/event-stream").await
    }

    /// Waits until the console lists apps and no longer reports that data is still loading.
    async fn wait_until_synced(&self) -> Result<()> {
        let probe = async || {
            let Ok(page) = self.get("/apps", "application/json").await else {
                return Ok(false);
            };
            let page: Value = serde_json::from_slice(&page.collect().await?.to_bytes())?;
            let notes = page["notes"].as_array();
            Ok(notes.is_some_and(Vec::is_empty) && page["apps"][0].is_object())
        };
        let pause = Duration::from_millis(100);
        poll::until("the console completes its initial sync", pause, probe).await
    }

    /// Waits until the call graph has calls.
    async fn wait_for_rates(&self) -> Result<()> {
        let deadline = Instant::now() + RATES_DEADLINE;
        loop {
            let page = self
                .get("/graph", "application/json")
                .await?
                .collect()
                .await?;
            let page: Value = serde_json::from_slice(&page.to_bytes())?;
            if page["calls"][0].is_object() {
                return Ok(());
            }
            ensure!(
                Instant::now() < deadline,
                "the call graph has no calls: {page}"
            );
            sleep(Duration::from_secs(5)).await;
        }
    }

    fn memory(&self, measure: &str) -> Result<()> {
        #[expect(
            clippy::cast_precision_loss,
            reason = "a size in KiB is far below 2^53"
        )]
        let resident = usage::memory(self.running.pid())?.resident as f64;
        print_row(measure, resident / 1024.0, "MiB");
        Ok(())
    }

    /// Measures the latency of sequential requests for a page. Lists are filtered and sorted.
    async fn measure_requests(&self, name: &str, path: &str) -> Result<()> {
        let mut times = Vec::new();
        for number in 0..REQUESTS {
            let started_at = Instant::now();
            let page = format!("{path}?q={}&sort=-app", number % 10);
            self.get(&page, "text/html").await?.collect().await?;
            times.push(started_at.elapsed());
        }
        let slowest = times.iter().copied().max().unwrap_or_default();
        for (measure, time) in [("median", median(times)), ("slowest", slowest)] {
            let measure = format!("latency of {name}, {measure}");
            print_row(&measure, time.as_secs_f64() * 1000.0, "ms");
        }
        Ok(())
    }

    /// Measures how long a newly created app takes to appear on an open console page.
    async fn changes(&self, client: &Client) -> Result<()> {
        let apps = Api::<Deployment>::namespaced(client.clone(), NAMESPACE);
        let mut slowest = Duration::ZERO;
        let before = usage::cpu(self.running.pid())?;
        for number in 0..CHANGES {
            let name = format!("late-{number}-");
            let mut page = self.stream(&format!("/apps?q={name}")).await?;
            let started_at = Instant::now();
            create(&apps, deployment(&format!("{name}x"))).await?;
            let mut text = Vec::new();
            while !String::from_utf8_lossy(&text).contains(&format!("{name}x")) {
                let frame = page
                    .frame()
                    .await
                    .context("the event stream was closed")??;
                text.extend(frame.into_data().unwrap_or_default());
            }
            slowest = slowest.max(started_at.elapsed());
        }
        let used = usage::cpu(self.running.pid())?.saturating_sub(before);
        print_row(
            "time until a page shows a change, slowest of 10",
            slowest.as_secs_f64(),
            "s",
        );
        let cpu_per_change = used.as_secs_f64() * 1000.0 / f64::from(CHANGES);
        print_row("CPU per change with 20 open pages", cpu_per_change, "ms");
        Ok(())
    }
}
