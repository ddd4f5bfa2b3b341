//! Changes of Configurations and Secrets that must reach the sidecars.

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::time::Instant;

use super::{AS_FAST_AS_DAPR, Cluster, Installation, POLL_INTERVAL, PROMPT, seconds_until_true};
use crate::large_cluster::{
    admin::for_each, journal::Kind, layout::REPLICAS, objects, verdict::Goal,
};

/// The interval at which a sidecar checks for a rotated Secret.
const ROTATION_POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Cluster {
    /// Changes all Configurations of the largest namespace at once, and then rotates a Secret.
    pub(super) async fn change_configurations(
        &mut self,
        installation: &Installation,
    ) -> Result<()> {
        let mut sidecars = installation.sidecars.clone();
        sidecars.retain(|sidecar| sidecar.app.configuration().is_some());
        let changed = self.size.apps();
        let changed = changed.filter_map(|app| objects::configuration(&app, "1"));
        // Trilby restarts the replicas of an app one after another, so the goal is about the first.
        let all_apps = async || {
            let mut apps = sidecars.chunks(REPLICAS);
            apps.all(|replicas| replicas.iter().any(|sidecar| sidecar.is_reconfigured.get()))
        };
        let all_replicas = async || sidecars.iter().all(|sidecar| sidecar.is_reconfigured.get());
        let start = Instant::now();
        let write = async {
            for_each(changed, async |object| self.admin.update(&object).await).await?;
            anyhow::Ok(start.elapsed().as_secs_f64())
        };
        let (written, apps, replicas) = tokio::join!(
            write,
            seconds_until_true(start, POLL_INTERVAL, all_apps),
            seconds_until_true(start, POLL_INTERVAL, all_replicas),
        );
        let results = &mut self.results;
        results.seconds(
            "Burst: all Configurations are written",
            written?,
            Goal::NONE,
        );
        let goal = AS_FAST_AS_DAPR.at_most(5.0);
        results.seconds("Burst: the last app has its change", apps, goal);
        results.seconds(
            "Burst: the last replica has its change",
            replicas,
            Goal::NONE,
        );
        self.settle().await?;
        let (_, calls) = self.end_phase("Burst", installation)?;
        let failed = calls.failures(Kind::Start);
        self.results
            .count("Burst: failed sidecar restarts", failed, Goal::ZERO);
        let seconds = self.rotate_secret(installation, 1).await?;
        self.results
            .seconds("A rotated Secret is listed", seconds, PROMPT);
        self.end_phase("Secret rotation", installation).map(drop)
    }

    /// Changes a password, and returns the seconds until a sidecar's Components contain it.
    pub(super) async fn rotate_secret(
        &self,
        installation: &Installation,
        version: u8,
    ) -> Result<f64> {
        let sidecar = installation.sidecars.last().context("no sidecar runs")?;
        let name = sidecar.app.components().next().unwrap_or_default();
        let password = objects::password(version);
        let is_rotated = async || {
            let components = sidecar.load().await.map(|started| started.components);
            components
                .iter()
                .flatten()
                .any(|json| json.contains(&password))
        };
        // An operator with a cache must already hold the old password.
        is_rotated().await;
        let secret = objects::secret(&sidecar.app, &name, version);
        self.admin.update(&secret).await?;
        Ok(seconds_until_true(Instant::now(), ROTATION_POLL_INTERVAL, is_rotated).await)
    }
}
