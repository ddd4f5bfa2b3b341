//! Real daprd processes that start at the same time, each with the token of its pod.

use std::{fs, time::Duration};

use anyhow::{Result, anyhow};
use tokio::time::Instant;

use super::token_review::{app_id, token};
use crate::{
    figures::Figure,
    poll,
    running::Launch,
    service::{NAMESPACE, Site, TRUST_DOMAIN},
    stage::Stage,
};

pub(super) const PODS: usize = 50;
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const MAX_METRICS_BYTES: usize = 1024 * 1024;
/// Both implementations of sentry count their certificates in this metric.
const SIGNED: &str = "dapr_sentry_cert_sign_success_total";

/// Measures the time until the sentry at `site` has issued a certificate to each daprd.
///
/// daprd exits if sentry refuses its request. It is then restarted at once, without the back-off of
/// a kubelet.
pub(super) async fn run(stage: &Stage, site: &Site) -> Result<Vec<Figure>> {
    let launches = (0..PODS).map(|number| daprd(stage, site, number));
    let launches = launches.collect::<Result<Vec<_>>>()?;
    let (before, start, mut restarts) = (signed(site).await?, Instant::now(), 0_u32);
    let processes = launches.iter().map(Launch::start);
    let mut processes = processes.collect::<Result<Vec<_>>>()?;
    let is_done = async || {
        for (launch, process) in launches.iter().zip(&mut processes) {
            if process.alive().is_err() {
                (*process, restarts) = (launch.start()?, restarts + 1);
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

/// After it has its certificate, this daprd waits for an operator that does not exist.
fn daprd(stage: &Stage, site: &Site, number: usize) -> Result<Launch> {
    let directory = stage.folder(&format!("pod-{number}"))?;
    let token_file = directory.join("token");
    fs::write(&token_file, token(stage, number)?)?;
    let arguments = format!(
        "--mode=kubernetes --app-id={} --enable-mtls --enable-metrics=false \
         --sentry-address=127.0.0.1:{} --control-plane-address=127.0.0.1:1",
        app_id(number),
        site.port,
    );
    let mut launch = Launch::in_directory(stage.daprd(), &directory, &arguments);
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

/// Dapr's sentry omits the metric until it has issued a certificate.
async fn signed(site: &Site) -> Result<usize> {
    let url = format!("http://127.0.0.1:{}/metrics", site.metrics);
    let response = trilby_net::http_get(&url, MAX_METRICS_BYTES).await;
    let body = response.map_err(|error| anyhow!(error))?.into_body();
    let mut lines = str::from_utf8(&body)?.lines();
    let count = lines.find_map(|line| line.strip_prefix(SIGNED)?.rsplit(' ').next());
    Ok(count.map(str::parse).transpose()?.unwrap_or_default())
}
