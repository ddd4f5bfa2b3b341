//! Reports the use of API keys, the connected clients and the problems to the controller.

use std::{sync::Arc, time::Duration};

use k8s_openapi::api::core::v1::ConfigMap;
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use serde_json::json;
use tokio::time::sleep;
use trilby_model::shared::key::{MAX_KEYS, UsageReport};
use trilby_runtime::{Backoff, BoxError, chain};

use super::state::Hosted;

/// Minimum time between two reports. It bounds the writes that a reconnecting client can cause.
const MIN_INTERVAL: Duration = Duration::from_secs(2);
const MAX_BACKOFF: Duration = Duration::from_mins(5);

/// Writes this pod's report to the `ConfigMap` `name` whenever the report changes. Never returns.
pub async fn report_usage(hosted: Arc<Hosted>, api: Api<ConfigMap>, name: String) {
    let mut last_used = hosted.keys.last_used();
    let mut clients = hosted.forwarder.clients();
    let mut problems = hosted.forwarder.problems().subscribe();
    let mut backoff = Backoff::new(MIN_INTERVAL, MAX_BACKOFF);
    // The first write removes a report from before a restart of this container.
    let mut written = None;
    loop {
        let report = UsageReport {
            last_used: last_used.borrow_and_update().clone(),
            clients: clients
                .borrow_and_update()
                .iter()
                .take(MAX_KEYS)
                .cloned()
                .collect(),
            problems: problems.borrow_and_update().clone(),
        };
        if written.as_ref() != Some(&report) {
            if let Err(error) = write(&api, &name, &hosted.settings.pod, &report).await {
                let error = chain(&*error);
                tracing::warn!(error, name, "failed to write the usage report; retrying");
                backoff.wait().await;
                continue;
            }
            backoff.reset();
            written = Some(report);
            sleep(MIN_INTERVAL).await;
        }
        // No channel can fail, because `hosted` owns the senders.
        tokio::select! {
            _ = last_used.changed() => {}
            _ = clients.changed() => {}
            _ = problems.changed() => {}
        }
    }
}

async fn write(
    api: &Api<ConfigMap>,
    name: &str,
    pod: &str,
    report: &UsageReport,
) -> Result<(), BoxError> {
    let is_empty = *report == UsageReport::default();
    let text = (!is_empty).then(|| serde_json::to_string(report));
    let patch = Patch::Merge(json!({"data": {pod: text.transpose()?}}));
    api.patch_metadata(name, &PatchParams::default(), &patch)
        .await?;
    Ok(())
}
