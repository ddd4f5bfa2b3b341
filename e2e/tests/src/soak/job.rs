//! A job that fires every second. The soak test uses this job to detect lost deliveries when
//! scheduler replicas change.

use std::time::{Duration, Instant};

use anyhow::Result;
use serde_json::json;

use super::CALLER;
use crate::{Apps, pod, steps::post};

const NAME: &str = "tick";
/// How late a job delivery may be before it counts as lost. A scheduler failover can delay
/// deliveries.
const GRACE_PERIOD: Duration = Duration::from_secs(15);

/// A recurring job of the app `caller`. That app runs for the whole soak test and counts the job's
/// deliveries.
#[derive(Debug)]
pub(super) struct Job {
    scheduled: Instant,
}

// === impl Job ===

impl Job {
    pub(super) fn schedule(apps: &Apps<'_>) -> Result<Self> {
        // daprd does not deliver jobs that have no data.
        let ticks = json!({"schedule": "@every 1s", "overwrite": true, "data": {"a": "b"}});
        post(apps, CALLER, &format!("/v1.0-alpha1/jobs/{NAME}"), &ticks)?;
        let scheduled = Instant::now();
        Ok(Self { scheduled })
    }

    /// Returns the number of job deliveries that are still missing after the grace period.
    pub(super) fn lost(&self, apps: &Apps<'_>) -> Result<u64> {
        let due = self
            .scheduled
            .elapsed()
            .saturating_sub(GRACE_PERIOD)
            .as_secs();
        let received = apps.kube.call(&pod(apps.kube, CALLER)?, "received", None)?;
        let delivered = received.matches(&format!(r#""job":"{NAME}""#)).count();
        Ok(due.saturating_sub(delivered.try_into()?))
    }
}
