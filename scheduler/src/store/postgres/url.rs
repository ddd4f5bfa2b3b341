//! Parses the connection URL. No error quotes the URL, because the URL contains a password.

use std::{path::PathBuf, time::Duration};

use percent_encoding::percent_decode_str;
use tokio_postgres::{
    Config,
    config::{Host, LoadBalanceHosts, SslMode, TargetSessionAttrs},
};
use trilby_runtime::chain;

use super::fault::{Cause, Fault};

/// Timeout for the TCP connection to one host, after which the next host is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Idle time before a TCP keepalive probe, and the interval between probes. A NAT gateway drops an
/// idle connection after a few minutes, but the driver's default is two hours.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(20);

/// The settings in a connection URL.
pub(super) struct Url {
    pub(super) config: Config,
    /// The file in the option `sslrootcert`.
    pub(super) ca_file: Option<PathBuf>,
}

impl Url {
    /// Returns the servers and the database that the URL names, as `HOST,HOST:PORT,PORT/DATABASE`.
    pub(super) fn target(&self) -> String {
        let config = &self.config;
        let host = |host: &Host| match host {
            Host::Tcp(name) => name.clone(),
            #[cfg(unix)]
            Host::Unix(directory) => directory.display().to_string(),
        };
        let hosts = config.get_hosts().iter().map(host);
        let addresses = config.get_hostaddrs().iter().map(ToString::to_string);
        let hosts: Vec<_> = hosts.chain(addresses).collect();
        let ports: Vec<_> = config.get_ports().iter().map(ToString::to_string).collect();
        let database = config
            .get_dbname()
            .or(config.get_user())
            .unwrap_or_default();
        format!("{}:{}/{database}", hosts.join(","), ports.join(","))
    }
}

/// Parses a URL in the format of libpq. Every `sslmode` but `disable` means `verify-full`.
pub(super) fn parse(url: &str) -> Result<Url, Fault> {
    let url = url.trim();
    if !url.starts_with("postgres://") && !url.starts_with("postgresql://") {
        return Err(Fault::new(Cause::Url, "it does not start with postgres://"));
    }
    // The driver would take the rest of the password for a host, and quote it in its errors.
    if url.matches('@').count() > 1 {
        return Err(Fault::new(Cause::Url, "it contains more than one @"));
    }
    let host = url.find('@').unwrap_or(0);
    let query = url[host..].find('?').map_or(url.len(), |at| host + at);
    let (base, query) = url.split_at(query);

    let mut ssl_mode = SslMode::Require;
    let mut ca_file = None;
    let mut others = Vec::new();
    for option in query.trim_start_matches('?').split_terminator('&') {
        match option.split_once('=') {
            Some(("sslmode", "disable")) => ssl_mode = SslMode::Disable,
            Some(("sslmode", _) | ("sslrootcert", "system")) => {}
            Some(("sslrootcert", file)) => {
                ca_file = Some(
                    percent_decode_str(file)
                        .decode_utf8_lossy()
                        .into_owned()
                        .into(),
                );
            }
            _ => others.push(option),
        }
    }
    let parsed = format!("{base}?{}", others.join("&")).parse::<Config>();
    let mut config = parsed.map_err(|error| Fault::new(Cause::Url, chain(&error)))?;
    config.ssl_mode(ssl_mode);
    add_defaults(&mut config);
    Ok(Url { config, ca_file })
}

fn add_defaults(config: &mut Config) {
    config.target_session_attrs(TargetSessionAttrs::ReadWrite);
    // A frozen server accepts connections, so it would hide the hosts that are listed after it.
    config.load_balance_hosts(LoadBalanceHosts::Random);
    if config.get_connect_timeout().is_none() {
        config.connect_timeout(CONNECT_TIMEOUT);
    }
    config.keepalives_idle(config.get_keepalives_idle().min(KEEPALIVE_INTERVAL));
    if config.get_keepalives_interval().is_none() {
        config.keepalives_interval(KEEPALIVE_INTERVAL);
    }
    if config.get_application_name().is_none() {
        config.application_name("trilby-scheduler");
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("", SslMode::Require, None)]
    #[case("?sslmode=prefer", SslMode::Require, None)]
    #[case("?sslmode=disable&connect_timeout=9", SslMode::Disable, None)]
    #[case(
        "?sslmode=verify-full&sslrootcert=%2Fca",
        SslMode::Require,
        Some("/ca")
    )]
    #[case("?sslrootcert=system", SslMode::Require, None)]
    fn only_disable_turns_tls_off(
        #[case] query: &str,
        #[case] mode: SslMode,
        #[case] ca_file: Option<&str>,
    ) {
        let url = parse(&format!("postgresql://user:a?b%40@one,two:1/jobs{query}\n")).unwrap();
        assert_eq!(url.config.get_ssl_mode(), mode);
        assert_eq!(url.ca_file, ca_file.map(PathBuf::from));
        assert_eq!(url.config.get_password(), Some(&b"a?b@"[..]));
    }

    #[test]
    fn the_target_ignores_the_credentials_and_the_options() {
        let url = parse("postgres://user:secret@one,two:1/jobs?connect_timeout=9").unwrap();
        assert_eq!(url.target(), "one,two:5432,1/jobs");
        assert_eq!(url.config.get_keepalives_idle(), KEEPALIVE_INTERVAL);
    }

    #[rstest]
    #[case("host=db password=secret")]
    #[case("postgres://user:a@b?secret=@db/jobs")]
    #[case("postgres://user:secret/db/jobs")]
    #[case("postgres://user:secret@db/jobs?unknown=1")]
    fn errors_do_not_quote_the_password(#[case] url: &str) {
        let fault = parse(url).err().unwrap();
        assert_eq!(fault.cause, Cause::Url);
        assert!(!fault.to_string().contains("secret"), "{fault}");
    }
}
