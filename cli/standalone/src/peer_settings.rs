//! What all machines of a control plane must have in common, and where they differ.
//!
//! Machines that differ can't speak mTLS with each other, so each publishes its settings as a metric.
//! Anybody on the way could forge that: people are told of it, and no service acts on it.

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
/// Between two comparisons.
const INTERVAL: Duration = Duration::from_secs(30);

/// By their names in the file of settings.
#[derive(Debug)]
pub(crate) struct PeerSettings(BTreeMap<String, String>);

// === impl PeerSettings ===

impl PeerSettings {
    /// Those of this machine, whose sentry has started.
    pub(crate) fn new(settings: &Settings<'_>, peers: &Peers) -> Result<Self> {
        let file = trust_anchors(settings.data);
        let anchors = fs::read(&file).with_context(|| format!("read {}", file.display()))?;
        let trust_domain = settings.certificates.as_ref().map(|it| it.trust_domain);
        let all = [
            (PEERS, peers.entries()),
            ("trust-domain", trust_domain.unwrap_or_default().to_owned()),
            ("placement-port", settings.ports.placement.to_string()),
            ("scheduler-port", settings.ports.scheduler.to_string()),
            (
                CA,
                format!("sha256:{:.12x}", Sha256::digest(anchors.trim_ascii())),
            ),
        ];
        Ok(Self(
            all.map(|(name, value)| (name.to_owned(), value)).into(),
        ))
    }

    /// Those that a machine has published; none if it has no peers.
    pub(crate) fn parse(metrics: &str) -> Self {
        let settings = series(metrics, METRIC).filter_map(|(labels, _)| {
            let label = |name| Some(labels.get(name)?.replace(char::is_control, " "));
            label("name").zip(label("value"))
        });
        Self(settings.collect())
    }

    /// The names and hosts of all machines.
    pub(crate) fn peers(&self) -> impl Iterator<Item = (&str, &str)> {
        let entries = self.0.get(PEERS).into_iter().flat_map(|it| it.split(','));
        entries.filter_map(|it| it.split_once('='))
    }

    /// Where those of another machine differ, and what to do.
    pub(crate) fn difference(&self, other: &Self) -> Option<String> {
        if other.0.is_empty() {
            return Some("it is starting, or its config.yaml has no peers".to_owned());
        }
        // The CA comes last: it differs whenever the trust domain does.
        let mut both = self
            .0
            .iter()
            .rev()
            .filter_map(|(name, here)| Some((name, here, other.0.get(name)?)));
        let (name, here, there) = both.find(|(_, here, there)| here != there)?;
        let remedy = match &**name {
            CA => "run `trilby join` on the newer machine",
            _ => "give all machines the same config.yaml",
        };
        Some(format!(
            "{name} is {there} there, but {here} here; {remedy}, and restart trilby"
        ))
    }

    /// Publishes them, and logs each machine that differs, until the process stops.
    pub(crate) fn publish(self, process: &Process, metrics_port: u16) {
        let family = Family::<Vec<(&str, String)>, Gauge>::default();
        for (name, value) in self.0.clone() {
            family
                .get_or_create(&vec![("name", name), ("value", value)])
                .set(1);
        }
        process.metrics(|it| it.register(METRIC, "What all machines must have in common", family));
        process.spawn_until_stopping("peer-settings", self.compare(metrics_port));
    }

    async fn compare(self, metrics_port: u16) {
        let peers: Vec<_> = self.peers().collect();
        loop {
            for (peer, host) in &peers {
                if let Ok(metrics) = probe::metrics(host, metrics_port).await
                    && let Some(difference) = self.difference(&Self::parse(&metrics))
                {
                    tracing::warn!("cannot work with machine {peer}: {difference}");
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
                "peers is a=1,b=3 there, but a=1,b=2 here; give all",
            ),
            (
                settings("a=1,b=2", "y"),
                "CA certificate is y there, but x here; run",
            ),
            (PeerSettings::parse(""), "has no peers"),
        ] {
            let said = here.difference(&there).unwrap();
            assert!(said.contains(expected), "{said}");
        }
    }
}
