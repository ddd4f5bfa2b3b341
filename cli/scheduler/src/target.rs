//! Connects to the admin endpoint of a scheduler replica or of the backup service.

use std::{
    fs,
    io::ErrorKind,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use hyper_util::rt::TokioIo;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::{Api, ResourceExt, api::ListParams};
use tonic::transport::Channel;
use trilby_cli_support::{forward_port, is_ready};
use trilby_scheduler_backup::admin;

use crate::flags::Flags;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// The label `app` of the scheduler's pods.
const SCHEDULER: &str = "dapr-scheduler-server";
/// The `ConfigMap` that the chart keeps for as long as the scheduler is paused.
const PAUSE: &str = "dapr-scheduler-pause";

/// The control plane that a command applies to.
pub(crate) enum Target {
    /// The pods in the namespace of a control plane.
    Kubernetes(Box<Api<Pod>>),
    /// The data directory of a `trilby server` on this host.
    Server(PathBuf),
}

// === impl Target ===

impl Target {
    pub(crate) async fn new(flags: &Flags) -> Result<Self> {
        if let Some(data_dir) = &flags.data_dir {
            return Ok(Self::Server(data_dir.clone()));
        }
        let client = flags.cluster.client().await;
        let client =
            client.context("failed to select a cluster; for `trilby server`, use --data-dir")?;
        let pods = Api::namespaced(client, &flags.namespace);
        Ok(Self::Kubernetes(Box::new(pods)))
    }

    /// Connects to any scheduler replica.
    pub(crate) async fn scheduler(&self) -> Result<Channel> {
        match self {
            Self::Kubernetes(pods) => {
                let remedy = "select the control plane's namespace with --namespace";
                connect_to_app(pods, SCHEDULER, remedy).await
            }
            Self::Server(data_dir) => connect_to_server(data_dir).await,
        }
    }

    /// Connects to the replica with this ID. For a `trilby server`, connects to the replica of this
    /// host, which must compare the ID with its own.
    pub(crate) async fn replica(&self, id: &str) -> Result<Channel> {
        match self {
            Self::Kubernetes(pods) => connect_to_pod(pods, id).await,
            Self::Server(data_dir) => connect_to_server(data_dir).await,
        }
    }

    /// Connects to a scheduler replica other than the one that [`Self::scheduler`] has reached.
    pub(crate) async fn other_replica(&self, id: &str) -> Result<Channel> {
        match self {
            Self::Kubernetes(pods) => connect_to_pod(pods, id).await,
            Self::Server(_) => bail!("{id} has the data to keep; run this command on that host"),
        }
    }

    /// Connects to the service that takes the scheduled backups.
    pub(crate) async fn backups(&self) -> Result<Channel> {
        let Self::Kubernetes(pods) = self else {
            bail!("only the Helm chart takes scheduled backups; use `trilby scheduler backup`");
        };
        let remedy = "check --namespace, and the Helm value dapr_scheduler.backups.enabled";
        connect_to_app(pods, "dapr-scheduler-backups", remedy).await
    }

    /// Returns the ID of the current pause, or `None` if the scheduler is not paused.
    pub(crate) async fn pause(&self) -> Result<Option<String>> {
        match self {
            Self::Kubernetes(pods) => pause_of_pods(pods).await,
            Self::Server(data_dir) => {
                let path = admin::pause_file(&admin::socket(data_dir));
                match fs::read_to_string(&path) {
                    Ok(id) => Ok((!id.is_empty()).then_some(id)),
                    Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
                    Err(error) => Err(error).context(format!("failed to read {}", path.display())),
                }
            }
        }
    }
}

/// Returns `None` while the pause is still being rolled out, because the other replicas fire jobs.
async fn pause_of_pods(pods: &Api<Pod>) -> Result<Option<String>> {
    let is_paused = |pod: &Pod| has_flag(pod, "--paused");
    if !running(pods, SCHEDULER).await?.iter().all(is_paused) {
        return Ok(None);
    }
    let namespace = pods.namespace().unwrap_or_default();
    let config_maps = Api::<ConfigMap>::namespaced(pods.clone().into_client(), namespace);
    let pause = config_maps.get_opt(PAUSE).await;
    let pause = pause.with_context(|| format!("failed to read ConfigMap {namespace}/{PAUSE}"))?;
    Ok(pause.and_then(|pause| pause.uid()))
}

/// Returns true if a container of the pod has this flag, with or without a value.
fn has_flag(pod: &Pod, flag: &str) -> bool {
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    let mut args = containers.flat_map(|container| container.args.iter().flatten());
    args.any(|arg| arg.split('=').next() == Some(flag))
}

/// Returns the running pods with the label `app`.
async fn running(pods: &Api<Pod>, app: &str) -> Result<Vec<Pod>> {
    let namespace = pods.namespace().unwrap_or_default();
    let running = ListParams::default()
        .labels(&format!("app={app}"))
        .fields("status.phase=Running");
    let running = pods.list(&running).await;
    let running = running.with_context(|| format!("failed to list the pods in {namespace}"))?;
    Ok(running.items)
}

/// Connects to a running pod with the label `app`, and prefers one that is ready.
async fn connect_to_app(pods: &Api<Pod>, app: &str, remedy: &str) -> Result<Channel> {
    let namespace = pods.namespace().unwrap_or_default();
    let running = running(pods, app).await?;
    let pod = running.iter().max_by_key(|pod| is_ready(pod));
    let pod =
        pod.with_context(|| format!("no pod of {app} is running in {namespace}; {remedy}"))?;
    ensure!(
        app != SCHEDULER || has_flag(pod, "--admin-port"),
        "the scheduler in {namespace} has no port for this command; with PostgreSQL or an external \
         etcd, set the Helm value dapr_scheduler.backups.enabled=true, or dapr_scheduler.paused=true \
         to also stop all jobs"
    );
    connect_to_pod(pods, &pod.name_any()).await
}

async fn connect_to_pod(pods: &Api<Pod>, pod: &str) -> Result<Channel> {
    let stream = tokio::time::timeout(CONNECT_TIMEOUT, forward_port(pods, pod, admin::PORT)).await;
    let mut stream = Some(stream.with_context(|| format!("failed to connect to pod {pod}"))??);
    // The commands do not continue after a lost connection, so the channel never reconnects.
    let connector = tower::service_fn(move |_| {
        let stream = stream.take().map(TokioIo::new);
        async move { stream.context("the forwarded port was closed") }
    });
    let channel = trilby_net::http2::endpoint("http://localhost")?;
    let channel = channel.connect_with_connector(connector).await;
    channel.with_context(|| format!("failed to connect to pod {pod}"))
}

async fn connect_to_server(data_dir: &Path) -> Result<Channel> {
    let socket = std::path::absolute(admin::socket(data_dir))?;
    let endpoint = trilby_net::http2::endpoint(format!("unix://{}", socket.display()))?;
    let channel = endpoint.connect_timeout(CONNECT_TIMEOUT).connect().await;
    channel.with_context(|| {
        format!(
            "failed to connect to {}; check that `trilby server` runs with this data directory, \
             and run this command as root or as the server's user",
            socket.display()
        )
    })
}
