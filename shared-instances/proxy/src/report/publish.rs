//! Writes the report to the instance's usage `ConfigMap`.

use std::time::Duration;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use serde_json::json;
use tokio::time::{sleep, timeout};
use trilby_model::shared::key::UsageReport;
use trilby_runtime::{Backoff, BoxError, chain};

use super::Report;

/// Minimum time between two reports. It bounds the writes that a reconnecting client can cause.
const MIN_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum delay after a failed write. It bounds how long a restart request waits after an outage.
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// Interval at which an unchanged report is written again, in case the `ConfigMap` was deleted.
const REWRITE_INTERVAL: Duration = Duration::from_mins(5);

impl Report {
    /// Writes the report to the entry `pod` of the `ConfigMap` `name` whenever it changes. Never
    /// returns.
    pub(crate) async fn publish(self, api: Api<ConfigMap>, name: String, pod: String) {
        let mut content = self.subscribe();
        let mut backoff = Backoff::new(MIN_INTERVAL, MAX_BACKOFF);
        // The first write removes a report from before a restart of this container.
        let mut written = None;
        loop {
            let report = content.borrow_and_update().clone();
            if written.as_ref() != Some(&report) {
                if let Err(error) = write(&api, &name, &pod, &report).await {
                    let error = chain(&*error);
                    tracing::warn!(error, name, "failed to write the usage report; retrying");
                    backoff.wait().await;
                    continue;
                }
                backoff.reset();
                written = Some(report);
                sleep(MIN_INTERVAL).await;
            }
            let is_changed = timeout(REWRITE_INTERVAL, content.changed()).await.is_ok();
            if !is_changed && *content.borrow() != UsageReport::default() {
                written = None;
            }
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
