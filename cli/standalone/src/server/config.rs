//! The configuration file of `trilby server`.

use std::{
    ffi::OsString,
    io,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, anyhow, ensure};
use clap::{Args, CommandFactory, Parser, error::ContextKind};
use trilby_config::GoDuration;
use trilby_files::yaml::{self, Node};
use trilby_scheduler::LimitFlags;

use super::daprd_version;
use crate::{
    app_host::{Credential, Servers},
    command_lines::{Certificates, Ports, Settings, trust_anchors},
    job_store::JobStore,
    peers::Peers,
    revocations::Replication,
};

/// Default path of the configuration file. The file is optional at this path, but must exist at any
/// other path.
const DEFAULT_CONFIG: &str = "/etc/trilby/config.yaml";

/// The flag that selects the configuration file.
#[derive(Args, Clone, Debug)]
pub(super) struct ConfigFlag {
    /// Read the server settings from this file. If the default file does not exist, default
    /// settings apply
    #[arg(long, default_value = DEFAULT_CONFIG, value_name = "FILE")]
    config: PathBuf,
}

/// The configuration file of `trilby server`. Each key is parsed as the flag of the same name, for
/// example `trust-domain: example.com`.
#[derive(Debug, Parser)]
#[command(disable_help_flag = true)]
pub(super) struct Config {
    /// Listen on this address, or on all addresses if empty
    #[arg(long, default_value = "")]
    listen: String,
    /// Store jobs and certificates in this directory
    #[arg(long, default_value = "/var/lib/trilby")]
    pub(super) data_dir: PathBuf,
    /// Names and addresses of an odd number of control plane hosts: `{vm1: 10.0.0.1, vm2: …}`
    #[arg(long, value_delimiter = ',')]
    pub(super) peers: Vec<String>,
    /// Name of this host in `peers` [default: the hostname]
    #[arg(long)]
    name: Option<String>,
    /// Time for which actors stay assigned to an unreachable sidecar, unless its lease lasts longer
    /// [default: 30s]
    #[arg(long)]
    unreachable_host_timeout: Option<GoDuration>,
    /// Oldest daprd version among the sidecars [default: that of the daprd on this host]
    #[arg(long)]
    pub(super) daprd_version: Option<String>,
    /// Trust domain of the control plane
    #[arg(long, default_value = "localhost")]
    pub(super) trust_domain: String,
    /// Issue certificates for any app to any client, without requiring a token
    #[arg(long)]
    pub(super) insecure_any_identity: bool,
    #[command(flatten)]
    pub(super) ports: Ports,
    #[command(flatten)]
    limits: LimitFlags,
    #[command(flatten)]
    pub(super) job_store: JobStore,
    /// Log messages of this level or higher to standard error
    #[arg(long, default_value = "info")]
    pub(super) log_level: String,
}

// === impl ConfigFlag ===

impl ConfigFlag {
    /// Reads the configuration file that the flag selects.
    pub(super) fn read(&self) -> Result<Config> {
        Config::read(&self.config)
    }

    /// Like [`Self::read`], for a command that would have no effect on an app host, or in a data
    /// directory in which no server has run.
    pub(super) fn read_for_server(&self) -> Result<Config> {
        let config = self.read()?;
        ensure!(
            !Credential::file(&config.data_dir).exists(),
            "this host is an app host; run the command on a server"
        );
        config.read_trust_anchors()?;
        Ok(config)
    }
}

// === impl Config ===

impl Config {
    /// Reads the configuration file. If the default file does not exist, returns the default
    /// settings.
    fn read(file: &Path) -> Result<Self> {
        let text = match trilby_files::read(file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && file == DEFAULT_CONFIG => {
                String::new()
            }
            read => read.with_context(|| format!("failed to read {}", file.display()))?,
        };
        let config = Self::parse_file(&text)
            .with_context(|| format!("invalid configuration file {}", file.display()))?;
        let data_dir = std::path::absolute(&config.data_dir)?;
        Ok(Self { data_dir, ..config })
    }

    fn parse_file(text: &str) -> Result<Self> {
        let documents: Vec<Node> = yaml::settings(text).collect::<Result<_, _>>()?;
        let command = Self::command();
        let is_known = |name| {
            command
                .get_arguments()
                .any(|flag| flag.get_long() == Some(name))
        };
        let mut settings = Vec::new();
        for document in &documents {
            // An empty setting has its default, but a misspelled name is still an error.
            let entries = document.entries()?.iter();
            settings.extend(entries.filter(|entry| !entry.is_empty() || !is_known(entry.key())));
        }
        let mut words = vec![OsString::new()];
        for setting in &settings {
            words.push(format!("--{}={}", setting.key(), flag_value(setting)?).into());
        }
        trilby_config::args::parse_from(words).map_err(|error| setting_error(&error, &settings))
    }

    pub(super) fn read_trust_anchors(&self) -> Result<String> {
        let file = trust_anchors(&self.data_dir);
        trilby_files::read(&file).with_context(|| {
            format!(
                "failed to read {}; start trilby server to create it",
                file.display()
            )
        })
    }

    /// Returns what app hosts need to know about the control plane.
    pub(super) fn servers(&self, peers: Option<&Peers>) -> Servers {
        let hosts = peers.into_iter().flat_map(Peers::iter);
        let version = self.daprd_version.as_deref();
        Servers {
            hosts: hosts.map(|(_, host)| host.to_owned()).collect(),
            placement_port: self.ports.placement,
            scheduler_port: self.ports.scheduler,
            sentry_port: self.ports.sentry,
            healthz_port: self.ports.healthz,
            trust_domain: self.trust_domain.clone(),
            has_leases: version.is_some_and(daprd_version::supports_leases),
        }
    }

    pub(super) fn replication(&self, peers: Peers) -> Replication {
        Replication {
            data: self.data_dir.clone(),
            trust_domain: self.trust_domain.clone(),
            peers,
            healthz_port: self.ports.healthz,
        }
    }

    /// Returns the hosts of the control plane, or `None` if `peers` is not set.
    pub(super) fn peers(&self) -> Result<Option<Peers>> {
        Peers::parse(self.name.as_deref(), &self.peers)
    }

    pub(super) fn settings<'s>(&'s self, peers: Option<&'s Peers>) -> Settings<'s> {
        Settings {
            listen: &self.listen,
            ports: self.ports,
            data: &self.data_dir,
            log_level: &self.log_level,
            certificates: Some(Certificates {
                trust_domain: &self.trust_domain,
                needs_token: !self.insecure_any_identity,
            }),
            peers,
            unreachable_host_timeout: self.unreachable_host_timeout,
            daprd_version: self.daprd_version.as_deref(),
            limits: Some(&self.limits),
            job_store: Some(&self.job_store),
            has_admin_socket: true,
        }
    }
}

fn flag_value(setting: &Node) -> Result<String, yaml::Error> {
    if setting.is_empty() {
        return Ok(String::new());
    }
    if setting.key() != "peers" || setting.text().is_ok() {
        return setting.text().map(str::to_owned);
    }
    let peers = setting.entries()?.iter();
    let peers = peers.map(|peer| Ok(format!("{}={}", peer.key(), peer.text()?)));
    Ok(peers.collect::<Result<Vec<_>, _>>()?.join(","))
}

/// Converts a flag parsing error into an error that names the setting and its line in the file.
fn setting_error(error: &clap::Error, settings: &[&Node]) -> anyhow::Error {
    let key = |kind| {
        let flag = error.get(kind)?.to_string();
        Some(
            flag.trim_start_matches('-')
                .split([' ', '=', '['])
                .next()?
                .to_owned(),
        )
    };
    let name = key(ContextKind::InvalidArg).unwrap_or_default();
    let setting = settings.iter().find(|setting| setting.key() == name);
    let line = setting.map(|setting| format!("line {}: ", setting.line()));
    let line = line.unwrap_or_default();
    match (
        std::error::Error::source(error),
        key(ContextKind::SuggestedArg),
    ) {
        (Some(cause), _) => anyhow!("{line}{name}: {cause}"),
        (None, Some(similar)) => anyhow!("{line}unknown setting {name}; did you mean {similar}?"),
        (None, None) => {
            anyhow!(
                "{line}{name} is unknown or empty; docs/reference/server-settings.md lists the settings"
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn passes_namespace_limits_to_scheduler() {
        let config = Config::parse_file("namespace-space-quota: 8Mi\n").unwrap();
        let line = config.settings(None).command_lines().scheduler;
        assert!(line.contains(&"--namespace-space-quota=8Mi".into()));
    }

    #[test]
    fn postgres_replaces_all_flags_of_etcd() {
        let text =
            "postgres-url-file: /url\npostgres-ca-file: /ca\nname: b\npeers: {a: x, b: y, c: z}";
        let config = Config::parse_file(text).unwrap();
        let peers = config.peers().unwrap();
        let line = config.settings(peers.as_ref()).command_lines().scheduler;
        for flag in [
            "--postgres-url-file=/url",
            "--postgres-ca-file=/ca",
            "--postgres-watermark-file=/var/lib/trilby/uses-postgres",
            "--override-broadcast-host-port=y:50006",
        ] {
            assert!(line.contains(&flag.into()), "{line:?}");
        }
        assert!(!format!("{line:?}").contains("etcd"), "{line:?}");
    }

    #[test]
    fn settings_have_the_names_of_flags() {
        let text = "trust-domain: example.com\nplacement-port: 6005\ninsecure-any-identity: true\n";
        let config = Config::parse_file(text).unwrap();
        assert_eq!(config.trust_domain, "example.com");
        assert_eq!(config.ports.placement, 6005);
        assert!(!config.settings(None).certificates.unwrap().needs_token);
        let config = Config::parse_file("# nothing\n").unwrap();
        assert!(config.settings(None).certificates.unwrap().needs_token);
        let config = Config::parse_file("name: b\npeers: {a: 10.0.0.1, b: x, c: y}\n").unwrap();
        assert_eq!(config.peers().unwrap().unwrap().hosts(), "10.0.0.1,x,y");
    }

    #[rstest::rstest]
    #[case("", "--etcd-client-socket=/var/lib/trilby/run/etcd.sock")]
    #[case("etcd-port: 2379", "--etcd-client-port=2379")]
    fn the_job_store_has_a_port_only_on_request(#[case] text: &str, #[case] expected: &str) {
        let config = Config::parse_file(text).unwrap();
        let mut flags = config.settings(None).command_lines().scheduler;
        flags.retain(|flag| flag.to_string_lossy().starts_with("--etcd-client-"));
        assert_eq!(flags, [expected]);
    }

    #[rstest::rstest]
    #[case(
        "# a\ntrustDomain: x",
        "line 2: unknown setting trustDomain; did you mean trust-domain?"
    )]
    #[case("sentry-port: x", "line 1: sentry-port: invalid digit")]
    #[case("xyz: 1", "line 1: xyz is unknown")]
    #[case("datadir:", "line 1: unknown setting datadir; did you mean data-dir?")]
    #[case("data-dir: [a]", "line 1: data-dir: expected a single value")]
    #[case("peers:\n  a: x\n  b:", "line 3: b: expected a single value")]
    #[case("name: a\nname: b", "line 2: name: the key is already set on line 1")]
    fn error_names_invalid_setting_and_line(#[case] text: &str, #[case] expected: &str) {
        let error = Config::parse_file(text).unwrap_err().to_string();
        assert!(error.starts_with(expected), "{error}");
    }

    #[test]
    fn empty_settings_have_their_defaults() {
        let config = Config::parse_file("listen:\ndata-dir: ~\ntrust-domain:\npeers:\n").unwrap();
        let defaults = Config::parse_file("").unwrap();
        assert_eq!(format!("{config:?}"), format!("{defaults:?}"));
    }

    #[test]
    fn reads_values_as_written_after_a_byte_order_mark() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "\u{feff}---\nname: 1.10\n<<: {trust-domain: no}\n").unwrap();
        let config = Config::read(file.path()).unwrap();
        assert_eq!(config.name.unwrap(), "1.10");
        assert_eq!(config.trust_domain, "no");
    }
}
