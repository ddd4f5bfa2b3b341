//! Load tests of sentry in Kubernetes mode, where it validates each sidecar's token with a
//! `TokenReview`.

use std::{fs, path::Path, time::Duration};

use anyhow::{Context, Result};
use futures::future::try_join_all;
use serde_json::{Value, json};

use super::{
    callers::drive,
    new_pods,
    sidecar_pods::{ACCOUNT, PODS, app_id, pod, token},
    sign::Starter,
};
use crate::{
    figures::Figure,
    launch::{Launch, interrupt},
    service::{Implementation, NAMESPACE, Service, Site},
    stage::Stage,
};

/// The number of concurrent clients. The test runs once for each number.
const CALLERS: [usize; 2] = [1, 16];
const CA_FILES: [&str; 3] = ["ca.crt", "issuer.crt", "issuer.key"];

/// Starts a sentry and measures it under load. The sentry uses the CA of the benchmark environment
/// `stage`. Each simulated sidecar has its own pod and token.
pub(super) async fn run(
    stage: &Stage,
    implementation: Implementation,
    time: Duration,
) -> Result<Vec<Figure>> {
    create_objects(stage)?;
    let name = format!("token-review-{}", implementation.name());
    let site = Site::new(&stage.folder(&name)?)?;
    let launch = launch(stage, implementation, &site)?;
    let (running, _) = launch.start_healthy(site.healthz).await?;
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
    interrupt(running).await?;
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

fn launch(stage: &Stage, implementation: Implementation, site: &Site) -> Result<Launch> {
    for file in CA_FILES {
        fs::copy(stage.anchors().with_file_name(file), site.folder.join(file))?;
    }
    let program = stage.binary(Service::Sentry, implementation);
    let mut launch = Service::Sentry.launch(program, site, None);
    // The later `-config` replaces the file with the name of a Configuration.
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

/// Creates the trust bundle, the pods and their service account. Trilby's and Dapr's sentries use
/// the same objects.
fn create_objects(stage: &Stage) -> Result<()> {
    let mut objects = vec![json!({"apiVersion": "v1", "kind": "ServiceAccount",
        "metadata": {"name": ACCOUNT, "namespace": "default"}})];
    objects.extend(trust_bundle(&stage.anchors())?);
    objects.extend((0..PODS).map(pod));
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    stage.apply("pods that request certificates", &list.to_string())
}

fn trust_bundle(anchors: &Path) -> Result<[Value; 2]> {
    let read = |file: &str| {
        let path = anchors.with_file_name(file);
        fs::read_to_string(&path).with_context(|| format!("failed to read {}", path.display()))
    };
    let metadata = json!({"name": "dapr-trust-bundle", "namespace": NAMESPACE});
    let [root, chain, key] = CA_FILES.map(read);
    let root = root?;
    Ok([
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata,
            "stringData": {"ca.crt": root, "issuer.crt": chain?, "issuer.key": key?}}),
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata,
            "data": {"ca.crt": root}}),
    ])
}
