//! Starts real daprd processes concurrently, and waits until each one has received a certificate.
//! Each process authenticates with the token of its own pod.

use std::{fs, time::Duration};

use anyhow::Result;
use tokio::time::Instant;
use trilby_test_http::{Http, local_url};
use trilby_test_process::CommandLine;

use super::sidecar_pods::{PODS, app_id, token};
use crate::{
    figures::Figure,
    launch::Launch,
    poll,
    service::{NAMESPACE, Site, TRUST_DOMAIN},
    stage::Stage,
};

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The metric in which both sentry implementations count the certificates that they have issued.
const SIGNED_METRIC: &str = "dapr_sentry_cert_sign_success_total";

/// Measures the time until the sentry at `site` has issued a certificate to each daprd.
///
/// daprd exits if sentry rejects its certificate request. The benchmark restarts daprd immediately,
/// without the backoff that a kubelet applies.
pub(super) async fn run(stage: &Stage, site: &Site) -> Result<Vec<Figure>> {
    let launches = (0..PODS).map(|number| daprd(stage, site, number));
    let launches = launches.collect::<Result<Vec<_>>>()?;
    let before = signed(site).await?;
    let start = Instant::now();
    let mut restarts = 0_u32;
    let processes = launches.iter().map(Launch::start);
    let mut processes = processes.collect::<Result<Vec<_>>>()?;
    let is_done = async || {
        for (launch, process) in launches.iter().zip(&mut processes) {
            if process.check_alive().is_err() {
                *process = launch.start()?;
                restarts += 1;
            }
        }
        Ok(signed(site).await? >= before + PODS)
    };
    poll::until("all sidecars get a certificate", POLL_INTERVAL, is_done).await?;
    Ok(vec![
        Figure::millis(
            format!("{PODS} new sidecars, time until all have certificates"),
            start.elapsed(),
        ),
        Figure::new(
            format!("{PODS} new sidecars, restarts"),
            "",
            restarts.into(),
        ),
    ])
}

/// Prepares the daprd process for the pod with index `number`. After receiving its certificate,
/// daprd keeps waiting for the operator, which is not running in this test.
fn daprd(stage: &Stage, site: &Site, number: usize) -> Result<Launch> {
    let directory = stage.folder(&format!("pod-{number}"))?;
    let token_file = directory.join("token");
    fs::write(&token_file, token(stage, number)?)?;
    let arguments = CommandLine::daprd(&app_id(number))
        .sidecar_mtls(&format!("127.0.0.1:{}", site.port))
        .flag("mode", "kubernetes")
        .flag("enable-metrics", false)
        .flag("control-plane-address", "127.0.0.1:1");
    let mut launch = Launch::in_directory(stage.daprd(), &directory, arguments);
    let environment = [
        ("DAPR_SENTRY_TOKEN_FILE", token_file.display().to_string()),
        ("DAPR_TRUST_ANCHORS", fs::read_to_string(stage.anchors())?),
        ("DAPR_CONTROLPLANE_NAMESPACE", NAMESPACE.to_owned()),
        ("DAPR_CONTROLPLANE_TRUST_DOMAIN", TRUST_DOMAIN.to_owned()),
        (
            "DAPR_UNSAFE_SKIP_CONTAINER_UID_GID_CHECK",
            "true".to_owned(),
        ),
    ];
    launch
        .environment
        .extend(environment.map(|(name, value)| (name.to_owned(), value)));
    Ok(launch)
}

/// Returns the number of certificates that sentry has issued, according to its metrics. Dapr's
/// sentry omits this metric until it has issued a certificate.
async fn signed(site: &Site) -> Result<usize> {
    let url = local_url(site.metrics, "/metrics");
    let metrics = Http::with_timeout(poll::DEADLINE).get(&url).await?;
    let mut lines = metrics.lines();
    let count = lines.find_map(|line| line.strip_prefix(SIGNED_METRIC)?.rsplit(' ').next());
    Ok(count.map(str::parse).transpose()?.unwrap_or_default())
}
