//! Certificates for sidecars whose tokens sentry validates with a `TokenReview`, as in a cluster.

use std::{fs, path::Path, time::Duration};

use anyhow::{Context, Result};
use futures::future::try_join_all;
use serde_json::{Value, json};

use super::{callers::drive, new_pods, sign::Starter};
use crate::{
    figures::Figure,
    running::Launch,
    service::{Maker, NAMESPACE, Service, Site, TRUST_DOMAIN},
    stage::Stage,
};

/// The numbers of concurrent clients.
const CALLERS: [usize; 2] = [1, 16];
const ACCOUNT: &str = "sidecar";
const FILES: [&str; 3] = ["ca.crt", "issuer.crt", "issuer.key"];

/// A sentry of this maker, on the stage's authority, and sidecars with a pod and a token each.
pub(super) async fn run(stage: &Stage, maker: Maker, time: Duration) -> Result<Vec<Figure>> {
    furnish(stage)?;
    let name = format!("token-review-{}", maker.name());
    let site = Site::new(&stage.folder(&name)?)?;
    let launch = launch(stage, maker, &site)?;
    let (mut running, _) = launch.start_healthy(site.healthz).await?;
    let mut figures = new_pods::run(stage, &site).await?;
    for count in CALLERS {
        let clients = (0..count).map(async |number| starter(stage, &site, number)?.connect().await);
        let clients = try_join_all(clients).await?;
        figures.extend(
            drive(
                "certificates with a TokenReview",
                running.pid(),
                clients,
                time,
            )
            .await?,
        );
    }
    running.alive()?;
    running.interrupt().await?;
    Ok(figures)
}

fn starter(stage: &Stage, site: &Site, number: usize) -> Result<Starter> {
    Starter::with_token(
        &stage.anchors(),
        site.port,
        &app_id(number),
        token(stage, number)?,
    )
}

/// Returns the token with which the sidecar of a pod authenticates to sentry.
pub(super) fn token(stage: &Stage, number: usize) -> Result<String> {
    let audience = format!("spiffe://{TRUST_DOMAIN}/ns/{NAMESPACE}/dapr-sentry");
    stage.token(ACCOUNT, &pod_name(number), &audience)
}

fn launch(stage: &Stage, maker: Maker, site: &Site) -> Result<Launch> {
    for file in FILES {
        fs::copy(stage.anchors().with_file_name(file), site.folder.join(file))?;
    }
    let program = stage.binary(Service::Sentry, maker);
    let mut launch = Service::Sentry.launch(program, site, None);
    launch
        .arguments
        .retain(|flag| !flag.starts_with("-config="));
    launch.arguments.extend([
        "-mode=kubernetes".to_owned(),
        "-config=daprsystem".to_owned(),
        format!("-kubeconfig={}", stage.kubeconfig().display()),
    ]);
    launch.environment.push((
        "KUBERNETES_SERVICE_HOST".to_owned(),
        "by-kubeconfig".to_owned(),
    ));
    Ok(launch)
}

/// The authority, and the pods with their account. Both makers' turn finds the same.
fn furnish(stage: &Stage) -> Result<()> {
    let mut objects = vec![json!({"apiVersion": "v1", "kind": "ServiceAccount",
        "metadata": {"name": ACCOUNT, "namespace": "default"}})];
    objects.extend(authority(&stage.anchors())?);
    objects.extend((0..new_pods::PODS).map(pod));
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    stage.apply("pods that ask for certificates", &list.to_string())
}

fn authority(anchors: &Path) -> Result<[Value; 2]> {
    let read = |file: &str| {
        let path = anchors.with_file_name(file);
        fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))
    };
    let metadata = json!({"name": "dapr-trust-bundle", "namespace": NAMESPACE});
    let [root, chain, key] = FILES.map(read);
    let root = root?;
    Ok([
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata,
            "stringData": {"ca.crt": root, "issuer.crt": chain?, "issuer.key": key?}}),
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata,
            "data": {"ca.crt": root}}),
    ])
}

fn pod(number: usize) -> Value {
    json!({"apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": pod_name(number), "namespace": "default",
            "labels": {"dapr.io/sidecar-injected": "true"},
            "annotations": {"dapr.io/enabled": "true", "dapr.io/app-id": app_id(number)}},
        "spec": {"serviceAccountName": ACCOUNT, "automountServiceAccountToken": false,
            "containers": [{"name": "app", "image": "app"}]}})
}

fn pod_name(number: usize) -> String {
    format!("sidecar-{number}")
}

pub(super) fn app_id(number: usize) -> String {
    format!("app-{number}")
}
