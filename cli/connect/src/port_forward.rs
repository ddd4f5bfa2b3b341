//! Reaches the pods of a shared instance through the Kubernetes API server.

use std::{collections::BTreeSet, net::Ipv4Addr};

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, stream::FuturesUnordered};
use k8s_openapi::api::{authorization::v1::SelfSubjectAccessReview, core::v1::Pod};
use kube::{
    Api, Client, ResourceExt,
    api::{ListParams, PostParams},
};
use tokio::{
    io::AsyncWriteExt,
    net::{TcpListener, TcpStream},
};
use trilby_cli_support::{forward_port, is_ready};
use trilby_model::shared::{
    INSTANCE, PORT_FORWARD_PORT,
    key::{API_TOKEN, GRPC_ENDPOINT, HTTP_ENDPOINT},
    preface,
};
use trilby_runtime::chain;
use trilby_tunnel::Stream;

use crate::{environment::Environment, flags::ClientFlags, random::random_id, report::report};

/// Opens connections to the port-forward port of a shared instance's pods.
pub(crate) struct PortForward {
    pods: Api<Pod>,
    app_id: String,
    /// The token that the proxy requires on these connections. Without it, any local user or web
    /// page could use the local port.
    pub(crate) token: String,
}

impl PortForward {
    /// Checks that the user may forward ports, and that the app has a shared instance.
    pub(crate) async fn new(flags: &ClientFlags) -> Result<Self> {
        let client = flags.cluster.client().await?;
        let namespace = flags
            .namespace
            .as_deref()
            .unwrap_or(client.default_namespace());
        ensure!(
            may_forward_ports(&client, namespace).await?,
            "you may not forward ports to pods in namespace {namespace}; use an API key with \
             --env-file, or ask for the permissions to list pods and to get and create pods/portforward"
        );
        let app_id = flags.app.app_id();
        let forward = Self {
            pods: Api::namespaced(client.clone(), namespace),
            app_id: app_id.to_owned(),
            token: random_id(),
        };
        ensure!(
            !forward.list().await?.is_empty(),
            "app {app_id} has no shared instance in namespace {namespace}; `kubectl get shared` lists \
             the instances. If the app has workloads, set trilby.dev/mode to shared-deployment on them. Otherwise, run `trilby \
             key create NAME --app-id {app_id} --receive http -n {namespace}`"
        );
        Ok(forward)
    }

    /// Connects to the newest ready pod, preferring a pod that is not in `avoided`.
    pub(crate) async fn open(&self, avoided: &BTreeSet<String>) -> Result<Box<dyn Stream>> {
        let ready = self.list().await?.into_iter().filter(is_ready);
        let pod =
            ready.max_by_key(|pod| (!avoided.contains(&pod.name_any()), pod.creation_timestamp()));
        let name = pod
            .context("no pod of the shared instance is ready")?
            .name_any();
        let failed = || format!("failed to forward a port to pod {name}");
        let mut stream = forward_port(&self.pods, &name, PORT_FORWARD_PORT).await?;
        let preface = preface::of(&self.token);
        stream
            .write_all(preface.as_bytes())
            .await
            .with_context(failed)?;
        Ok(Box::new(stream))
    }

    /// Opens a local port that leads to the Dapr API. Returns the variables that point to the port,
    /// and a future that serves it.
    pub(crate) async fn listen(&self) -> Result<(Environment, impl Future<Output = Result<!>>)> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
        let listener = listener.context("failed to open a local port")?;
        let address = listener.local_addr()?;
        let url = format!("http://{address}");
        let port = address.port().to_string();
        let environment = vec![
            (HTTP_ENDPOINT, url.clone()),
            (GRPC_ENDPOINT, url),
            ("DAPR_HTTP_PORT", port.clone()),
            ("DAPR_GRPC_PORT", port),
            (API_TOKEN, self.token.clone()),
        ];
        Ok((environment, self.serve(listener)))
    }

    async fn serve(&self, listener: TcpListener) -> Result<!> {
        let mut connections = FuturesUnordered::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => {
                    let (local, _) = accepted.context("failed to accept a local connection")?;
                    connections.push(self.forward(local));
                }
                Some(()) = connections.next() => {}
            }
        }
    }

    async fn forward(&self, mut local: TcpStream) {
        // Without this option, the connection only gets slower.
        let _ = local.set_nodelay(true);
        match self.open(&BTreeSet::new()).await {
            // The local process sees an error as a closed connection, and reports it itself.
            Ok(mut remote) => drop(tokio::io::copy_bidirectional(&mut local, &mut remote).await),
            Err(error) => report(format_args!(
                "failed to reach the Dapr API: {}",
                chain(&*error)
            )),
        }
    }

    async fn list(&self) -> Result<Vec<Pod>> {
        let params = ListParams::default().labels(&format!("{INSTANCE}={}", self.app_id));
        let pods = self.pods.list(&params).await;
        Ok(pods
            .context("failed to list the pods of the shared instance")?
            .items)
    }
}

async fn may_forward_ports(client: &Client, namespace: &str) -> Result<bool> {
    let review = serde_json::from_value(serde_json::json!({"spec": {"resourceAttributes": {
        "namespace": namespace, "verb": "create", "resource": "pods", "subresource": "portforward",
    }}}))?;
    let api: Api<SelfSubjectAccessReview> = Api::all(client.clone());
    let review = api.create(&PostParams::default(), &review).await;
    let review = review.context("failed to check your permissions in the cluster")?;
    Ok(review.status.is_some_and(|status| status.allowed))
}
