//! `trilby server`: runs a self-hosted control plane that authenticates each app.

use std::{
    ffi::OsString,
    fs,
    io::{self, IsTerminal, Write},
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context, Result, anyhow, ensure};
use clap::{Args, Parser, error::ContextKind};
use serde_json::{Map, Value};
use tokio::runtime::Builder;
use trilby_config::GoDuration;
use trilby_identity_core::Workload;
use trilby_scheduler::LimitFlags;

use crate::{
    command_lines::{Certificates, Ports, Settings, etcd_data, trust_anchors},
    control_plane::ControlPlane,
    join,
    peer_settings::PeerSettings,
    peers::Peers,
    private, systemd,
    tokens::Tokens,
};

/// Default path of the configuration file. The file is optional at this path, but must exist at any
/// other path.
const DEFAULT_CONFIG: &str = "/etc/trilby/config.yaml";
/// Trust domain that daprd uses unless its Configuration sets another one.
const APP_TRUST_DOMAIN: &str = "public";

/// Flags of `trilby server`, also used by the commands that read its configuration file.
#[derive(Args, Clone, Debug)]
pub struct Flags {
    /// Read the server settings from this file (see docs/guides/self-hosted.md). If the default
    /// file does not exist, default settings apply
    #[arg(long, default_value = DEFAULT_CONFIG, value_name = "FILE")]
    config: PathBuf,
}

/// Flags that identify an app.
#[derive(Args, Clone, Debug)]
struct AppFlags {
    /// Dapr app ID
    #[arg(long)]
    app_id: String,
    /// Namespace of the app
    #[arg(long, default_value = "default")]
    namespace: String,
}

/// Flags of `trilby revoke-tokens`.
#[derive(Args, Clone, Debug)]
pub struct RevokeFlags {
    #[command(flatten)]
    app: AppFlags,
    #[command(flatten)]
    server: Flags,
}

/// Flags of `trilby token`.
#[derive(Args, Clone, Debug)]
pub struct TokenFlags {
    #[command(flatten)]
    app: AppFlags,
    /// Write the `token` and `environment` files to this directory
    #[arg(long, value_name = "FOLDER")]
    folder: PathBuf,
    /// Write the environment file to this path instead of FOLDER/environment
    #[arg(long, value_name = "FILE")]
    environment_file: Option<PathBuf>,
    /// Lifetime of the token. Run this command again before the token expires
    #[arg(long, default_value = "24h", value_name = "DURATION")]
    ttl: GoDuration,
    #[command(flatten)]
    server: Flags,
}

/// Flags of `trilby join`.
#[derive(Args, Clone, Debug)]
pub struct JoinFlags {
    /// Hostname or IP address of the host on which `trilby join-token` was run
    host: String,
    #[command(flatten)]
    server: Flags,
}

/// The configuration file of `trilby server`. Each key is parsed as the flag of the same name, for
/// example `trust-domain: example.com`.
#[derive(Debug, Parser)]
#[command(disable_help_flag = true)]
struct Config {
    /// Listen on this address, or on all addresses if empty
    #[arg(long, default_value = "")]
    listen: String,
    /// Store jobs and certificates in this directory
    #[arg(long, default_value = "/var/lib/trilby")]
    data_dir: PathBuf,
    /// Names and addresses of an odd number of control plane hosts: `{vm1: 10.0.0.1, vm2: …}`
    #[arg(long, value_delimiter = ',')]
    peers: Vec<String>,
    /// Name of this host in `peers` [default: the hostname]
    #[arg(long)]
    name: Option<String>,
    /// Maximum time for which actors stay assigned to an unreachable sidecar [default: 0s]
    #[arg(long)]
    unreachable_host_timeout: Option<GoDuration>,
    /// Trust domain of the control plane
    #[arg(long, default_value = "localhost")]
    trust_domain: String,
    /// Issue certificates for any app to any client, without requiring a token
    #[arg(long)]
    insecure_any_identity: bool,
    #[command(flatten)]
    ports: Ports,
    #[command(flatten)]
    limits: LimitFlags,
    /// Log messages of this level or higher to standard error
    #[arg(long, default_value = "info")]
    log_level: String,
}

/// Runs the control plane until it receives a shutdown signal.
///
/// # Errors
/// Fails if the configuration is unreadable or invalid, or the data directory cannot be written.
pub fn run(flags: &Flags) -> Result<ExitCode> {
    let config = Config::read(&flags.config)?;
    let peers = config.peers()?;
    let member = etcd_data(&config.data_dir);
    ensure!(
        peers.is_some() || !member.exists(),
        "this host was part of a multi-host control plane, and running it without peers would \
         start a second control plane; set `peers` again, or remove {}, which deletes its jobs",
        member.display()
    );
    let control_plane = ControlPlane::new(&config.settings(peers.as_ref()))?;
    let mut service = control_plane.service();
    service.routes = service.routes.merge(join::routes(config.data_dir.clone()));
    Ok(trilby_runtime::run(
        service,
        async move |process| -> Result<()> {
            Box::pin(control_plane.start(process.clone())).await?;
            if let Some(peers) = &peers {
                let settings = PeerSettings::new(&config.settings(Some(peers)), peers)?;
                settings.publish(&process, config.ports.metrics);
            }
            process.spawn_until_stopping("watchdog", systemd::notify(process.health().clone()));
            Ok(())
        },
    ))
}

/// Writes the token and the environment file that an app's daprd needs to request its certificate.
///
/// # Errors
/// Fails if a file cannot be read or written, or the app ID and namespace do not form a valid
/// SPIFFE ID.
pub fn token(flags: &TokenFlags) -> Result<()> {
    let config = Config::read(&flags.server.config)?;
    let workload = flags.app.workload()?;
    let anchors = config.read_trust_anchors()?;
    // The signing key is created before the trust anchors, so this never generates a new key.
    let tokens = Tokens::open(&config.data_dir, &config.trust_domain, flags.ttl)?;
    let file = std::path::absolute(flags.folder.join("token"))?;
    write_with_parents(&file, &tokens.issue(&workload)?)?;
    let peers = config.peers()?;
    let environment = format!(
        "NAMESPACE={}\nDAPR_CONTROLPLANE_TRUST_DOMAIN={}\nDAPR_SENTRY_TOKEN_FILE='{}'\n\
         DAPR_TRUST_ANCHORS='{anchors}'\nDAPRD_CONTROL_PLANE='{}'\n",
        flags.app.namespace,
        config.trust_domain,
        file.display(),
        config.settings(peers.as_ref()).sidecar_flags(),
    );
    let default = file.with_file_name("environment");
    write_with_parents(
        flags.environment_file.as_ref().unwrap_or(&default),
        &environment,
    )
}

fn write_with_parents(file: &Path, text: &str) -> Result<()> {
    let folder = file.parent().unwrap_or(file);
    fs::create_dir_all(folder).with_context(|| format!("failed to create {}", folder.display()))?;
    private::write(file, text.as_bytes())
}

/// Revokes an app's existing tokens. Other hosts of the control plane still accept the tokens.
///
/// # Errors
/// Fails if the server has never run, the server does not require tokens, or the data directory
/// cannot be written.
pub fn revoke_tokens(flags: &RevokeFlags) -> Result<()> {
    let config = Config::read(&flags.server.config)?;
    ensure!(
        !config.insecure_any_identity,
        "revoking tokens has no effect with insecure-any-identity; remove that setting"
    );
    // Fails for a wrong data-dir, where a revocation would have no effect.
    config.read_trust_anchors()?;
    let mut tokens = Tokens::open(
        &config.data_dir,
        &config.trust_domain,
        GoDuration::from_secs(0),
    )?;
    tokens.revoke(&flags.app.workload()?)?;
    let AppFlags { app_id, namespace } = &flags.app;
    writeln!(
        io::stdout(),
        "revoked all tokens of {namespace}/{app_id} on this host"
    )?;
    if !config.peers.is_empty() {
        writeln!(
            io::stdout(),
            "run this command on the other peers too: they still accept the tokens"
        )?;
    }
    Ok(())
}

/// Prints a token for [`join`](fn@join).
///
/// # Errors
/// Fails if the configuration or the keys of this host cannot be read, or the token cannot be
/// stored.
pub fn join_token(flags: &Flags) -> Result<()> {
    let token = join::create_token(&Config::read(&flags.config)?.data_dir)?;
    Ok(writeln!(io::stdout(), "{token}")?)
}

/// Copies the keys of another host. The join token is read from standard input, because
/// command-line arguments are visible to every local user.
///
/// # Errors
/// Fails if the other host is unreachable or rejects the token, or the keys cannot be written.
pub fn join(flags: &JoinFlags) -> Result<()> {
    let config = Config::read(&flags.server.config)?;
    let host = &flags.host;
    if io::stdin().is_terminal() {
        write!(
            io::stderr(),
            "Enter the token that `trilby join-token` printed on {host}: "
        )?;
    }
    let mut token = String::new();
    io::stdin().read_line(&mut token)?;
    let joined = join::join(&config.data_dir, host, config.ports.healthz, token.trim());
    Builder::new_current_thread()
        .enable_all()
        .build()?
        .block_on(joined)?;
    let next = "use the same config.yaml on this host, then restart trilby and each daprd";
    Ok(writeln!(io::stdout(), "copied the keys of {host}; {next}")?)
}

// === impl AppFlags ===

impl AppFlags {
    fn workload(&self) -> Result<Workload> {
        Ok(Workload::new(
            APP_TRUST_DOMAIN.parse()?,
            &*self.namespace,
            &*self.app_id,
        ))
    }
}

// === impl Config ===

impl Config {
    /// Reads the configuration file. If the default file does not exist, returns the default
    /// settings.
    fn read(file: &Path) -> Result<Self> {
        let text = match fs::read_to_string(file) {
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
        let documents: Vec<Map<String, Value>> = trilby_config::yaml::documents(text)?;
        let words = documents.into_iter().flatten().map(|(name, value)| {
            let entries = value.as_object().into_iter().flatten();
            let entries = entries.map(|(name, value)| format!("{name}={}", text_of(value)));
            let value = if value.is_object() {
                entries.collect::<Vec<_>>().join(",")
            } else {
                text_of(&value)
            };
            format!("--{name}={value}")
        });
        let words = std::iter::once(String::new()).chain(words);
        trilby_config::args::parse_from(words.map(OsString::from))
            .map_err(|error| setting_error(&error, text))
    }

    fn read_trust_anchors(&self) -> Result<String> {
        let file = trust_anchors(&self.data_dir);
        let anchors = fs::read_to_string(&file).with_context(|| {
            format!(
                "failed to read {}; start trilby server to create it",
                file.display()
            )
        })?;
        // The server's user owns this file. A quote would let it add variables such as LD_PRELOAD
        // to the environment file, which daprd@ also loads for a command that runs as root.
        ensure!(
            !anchors.contains('\''),
            "{} contains a single quote; remove all text outside of the certificates",
            file.display()
        );
        Ok(anchors)
    }

    /// Returns the hosts of the control plane, or `None` if `peers` is not set.
    fn peers(&self) -> Result<Option<Peers>> {
        Peers::parse(self.name.as_deref(), &self.peers)
    }

    fn settings<'s>(&'s self, peers: Option<&'s Peers>) -> Settings<'s> {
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
            limits: Some(&self.limits),
        }
    }
}

/// Converts a flag parsing error into an error that names the setting and its line in the file.
fn setting_error(error: &clap::Error, text: &str) -> anyhow::Error {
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
    let line = text
        .lines()
        .position(|line| line.trim_start().starts_with(&format!("{name}:")));
    let line = line
        .map(|at| format!("line {}: ", at + 1))
        .unwrap_or_default();
    match (
        std::error::Error::source(error),
        key(ContextKind::SuggestedArg),
    ) {
        (Some(cause), _) => anyhow!("{line}{name}: {cause}"),
        (None, Some(similar)) => anyhow!("{line}unknown setting {name}; did you mean {similar}?"),
        (None, None) => {
            anyhow!(
                "{line}{name} is unknown or empty; docs/guides/self-hosted.md lists the settings"
            )
        }
    }
}

fn text_of(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passes_namespace_limits_to_scheduler() {
        let config = Config::parse_file("namespace-write-rate: 8Mi\n").unwrap();
        let line = config.settings(None).command_lines().scheduler;
        assert!(line.contains(&"--namespace-write-rate=8Mi".into()));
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

    #[test]
    fn trust_anchors_cannot_add_variables_to_the_environment_file() {
        let data = tempfile::tempdir().unwrap();
        let config = Config::parse_file(&format!("data-dir: {}", data.path().display())).unwrap();
        let file = trust_anchors(data.path());
        fs::create_dir(file.parent().unwrap()).unwrap();
        fs::write(&file, "PEM'\nLD_PRELOAD='/tmp/evil.so").unwrap();
        let error = config.read_trust_anchors().unwrap_err().to_string();
        assert!(error.contains("single quote"), "{error}");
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
    fn error_names_invalid_setting_and_line(#[case] text: &str, #[case] expected: &str) {
        let error = Config::parse_file(text).unwrap_err().to_string();
        assert!(error.starts_with(expected), "{error}");
    }
}
