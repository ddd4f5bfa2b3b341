//! Detects differences in the settings that all hosts of a control plane must share.
//!
//! Each host publishes its settings as a metric. A metric is used because hosts with different
//! settings cannot establish mTLS connections. An attacker on the network could forge that metric.
//! Differences are therefore only reported to the user and never change the behavior of a service.

use std::{collections::BTreeMap, fs, time::Duration};

use anyhow::{Context, Result};
use prometheus_client::metrics::{family::Family, gauge::Gauge};
use sha2::{Digest, Sha256};
use tokio::time::sleep;
use trilby_diagnostics::prometheus::series;
use trilby_runtime::Process;

use crate::{
    command_lines::{Settings, trust_anchors},
    peers::Peers,
    probe,
};

const METRIC: &str = "trilby_server_setting";
const PEERS: &str = "peers";
const CA: &str = "CA certificate";
/// Interval between comparisons with the peers.
const INTERVAL: Duration = Duration::from_secs(30);

/// The settings that all hosts must share, keyed by their names in the configuration file.
#[derive(Debug)]
pub(crate) struct PeerSettings(BTreeMap<String, String>);

// === impl PeerSettings ===

impl PeerSettings {
    /// Collects the settings of this host. Sentry must have started, so that the CA certificate
    /// exists.
    pub(crate) fn new(settings: &Settings<'_>, peers: &Peers) -> Result<Self> {
        let file = trust_anchors(settings.data);
        let anchors =
            fs::read(&file).with_context(|| format!("failed to read {}", file.display()))?;
        let trust_domain = settings.certificates.as_ref().map(|mtls| mtls.trust_domain);
        let store = match settings.job_store {
            Some(store) if store.is_postgres() => "set",
            _ => "not set",
        };
        let all = [
            (PEERS, peers.entries()),
            ("trust-domain", trust_domain.unwrap_or_default().to_owned()),
            ("placement-port", settings.ports.placement.to_string()),
            ("scheduler-port", settings.ports.scheduler.to_string()),
            ("postgres-url-file", store.to_owned()),
            (
                CA,
                format!(
                    "sha256:{:.12}",
                    hex::encode(Sha256::digest(anchors.trim_ascii()))
                ),
            ),
        ];
        Ok(Self(
            all.map(|(name, value)| (name.to_owned(), value)).into(),
        ))
    }

    /// Parses the settings from a host's metrics. The result is empty if that host has no peers.
    pub(crate) fn parse(metrics: &str) -> Self {
        let settings = series(metrics, METRIC).filter_map(|(labels, _)| {
            let label = |name| Some(labels.get(name)?.replace(char::is_control, " "));
            label("name").zip(label("value"))
        });
        Self(settings.collect())
    }

    /// Returns the name and address of each host.
    pub(crate) fn peers(&self) -> impl Iterator<Item = (&str, &str)> {
        let entries = self
            .0
            .get(PEERS)
            .into_iter()
            .flat_map(|list| list.split(','));
        entries.filter_map(|entry| entry.split_once('='))
    }

    /// Describes the first setting that differs on another host, and how to fix it.
    pub(crate) fn difference(&self, other: &Self) -> Option<String> {
        if other.0.is_empty() {
            return Some("the host is still starting, or its config.yaml has no peers".to_owned());
        }
        // Compare the CA last, because it differs whenever the trust domain does.
        let mut both = self
            .0
            .iter()
            .rev()
            .filter_map(|(name, here)| Some((name, here, other.0.get(name)?)));
        let (name, here, there) = both.find(|(_, here, there)| here != there)?;
        let remedy = match &**name {
            CA => "run `trilby server join` on the newer host",
            _ => "use the same config.yaml on all hosts",
        };
        Some(format!(
            "{name} is {there} on that host, but {here} on this host; {remedy}, and restart trilby"
        ))
    }

    /// Publishes the settings as a metric, and periodically logs each peer whose settings differ.
    pub(crate) fn publish(self, process: &Process, metrics_port: u16) {
        let family = Family::<Vec<(&str, String)>, Gauge>::default();
        for (name, value) in self.0.clone() {
            family
                .get_or_create(&vec![("name", name), ("value", value)])
                .set(1);
        }
        process.metrics(|registry| {
            registry.register(
                METRIC,
                "Settings that must be identical on all control plane hosts",
                family,
            );
        });
        process.spawn_until_stopping("peer-settings", self.compare(metrics_port));
    }

    async fn compare(self, metrics_port: u16) {
        let peers: Vec<_> = self.peers().collect();
        loop {
            for (peer, host) in &peers {
                let metrics = probe::metrics(host, metrics_port).await;
                let metrics = metrics.inspect_err(|error| tracing::debug!(host = %peer, error = format!("{error:#}"), "failed to read the settings of a host"));
                if let Ok(metrics) = metrics
                    && let Some(difference) = self.difference(&Self::parse(&metrics))
                {
                    tracing::warn!("configuration mismatch with host {peer}: {difference}");
                }
            }
            sleep(INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(peers: &str, ca: &str) -> PeerSettings {
        let line = |name, value| format!("{METRIC}{{name=\"{name}\",value=\"{value}\"}} 1\n");
        PeerSettings::parse(&(line(PEERS, peers) + &line(CA, ca)))
    }

    #[test]
    fn names_the_setting_that_differs() {
        let here = settings("a=1,b=2", "x");
        assert_eq!(here.peers().collect::<Vec<_>>(), [("a", "1"), ("b", "2")]);
        assert_eq!(here.difference(&settings("a=1,b=2", "x")), None);
        for (there, expected) in [
            (
                settings("a=1,b=3", "y"),
                "peers is a=1,b=3 on that host, but a=1,b=2 on this host; use the same",
            ),
            (
                settings("a=1,b=2", "y"),
                "CA certificate is y on that host, but x on this host; run",
            ),
            (PeerSettings::parse(""), "has no peers"),
        ] {
            let message = here.difference(&there).unwrap();
            assert!(message.contains(expected), "{message}");
        }
    }
}
