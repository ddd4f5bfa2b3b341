//! Translates the scheduler's flags into etcd's command line. Uses the flag names of etcd 3.5,
//! which etcd 3.6 also accepts.

use std::{net::IpAddr, path::Path};

use http::{Uri, uri::InvalidUri};
use trilby_scheduler_core::etcd::maintenance::HEADROOM_BYTES;

use crate::{
    socket,
    store::etcd::flags::{EtcdFlags, Settings},
};

/// An error in `--etcd-initial-cluster` that prevents etcd from starting.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub(crate) enum ClusterError {
    /// An entry has no `=`.
    #[error("--etcd-initial-cluster: {0:?} does not have the format id=http://host:port")]
    Entry(String),
    /// The URL of an entry is invalid.
    #[error("--etcd-initial-cluster: {url:?} is not a valid URL")]
    Url {
        /// The invalid URL.
        url: String,
        /// The parse error.
        #[source]
        source: InvalidUri,
    },
    /// No entry has this replica's ID.
    #[error("--etcd-initial-cluster must have an entry for --id={0}")]
    Missing(String),
}

/// An entry of `--etcd-initial-cluster`.
#[derive(Clone, Debug)]
pub(crate) struct Peer {
    /// The replica's `--id`, which is also the name of its etcd member.
    pub(crate) name: String,
    /// The peer URL of the replica's etcd member, without a trailing slash.
    pub(crate) url: String,
    /// The host part of the peer URL.
    pub(crate) host: String,
}

/// Returns the command-line arguments for this replica's etcd. `identity` is the directory that
/// holds the peer certificate, if mTLS is enabled.
pub(crate) fn arguments(
    settings: &Settings,
    data: &Path,
    identity: Option<&Path>,
) -> Result<Vec<String>, ClusterError> {
    let etcd = &settings.flags;
    let peers = parse(&etcd.etcd_initial_cluster)?;
    let own = peers.iter().find(|(id, _)| *id == settings.id);
    let (_, own) = own.ok_or_else(|| ClusterError::Missing(settings.id.clone()))?;
    let client = client_url(etcd);
    let socket = etcd.etcd_client_socket.as_deref().map(socket::url);
    // etcd treats a negative quota as unlimited.
    let quota = i64::try_from(etcd.quota().saturating_add(HEADROOM_BYTES)).unwrap_or(-1);
    let mut arguments = vec![
        format!("--name={}", settings.id),
        format!("--data-dir={}", data.display()),
        format!("--initial-cluster={}", etcd.etcd_initial_cluster.join(",")),
        format!("--initial-advertise-peer-urls={}", without_slash(own)),
        format!(
            "--listen-peer-urls={}",
            peer_listener(own, settings.is_in_kubernetes)
        ),
        format!(
            "--listen-client-urls={}",
            socket.as_ref().unwrap_or(&client)
        ),
        // The JSON gateway accepts requests from web pages of any origin.
        "--enable-grpc-gateway=false".to_owned(),
        // etcd requires a host and a port here, even if it listens on a socket.
        format!("--advertise-client-urls={client}"),
        format!("--quota-backend-bytes={quota}"),
        format!("--auto-compaction-mode={}", etcd.etcd_compaction_mode),
        format!(
            "--auto-compaction-retention={}",
            etcd.etcd_compaction_retention
        ),
        format!("--snapshot-count={}", etcd.etcd_snapshot_count),
        format!("--max-snapshots={}", etcd.etcd_max_snapshots),
        format!("--max-wals={}", etcd.etcd_max_wals),
        format!("--backend-batch-limit={}", etcd.etcd_backend_batch_limit),
        format!(
            "--backend-batch-interval={}",
            etcd.etcd_backend_batch_interval
        ),
        format!("--max-txn-ops={}", etcd.etcd_max_txn_ops),
        format!(
            "--experimental-bootstrap-defrag-threshold-megabytes={}",
            etcd.etcd_experimental_bootstrap_defrag_threshold_megabytes
        ),
        format!(
            "--initial-election-tick-advance={}",
            etcd.etcd_initial_election_tick_advance
        ),
        format!("--metrics={}", etcd.etcd_metrics),
        format!("--max-request-bytes={}", i32::MAX),
        "--experimental-warning-apply-duration=5s".to_owned(),
        // A compaction visits every key, and pauses for 10 ms after each batch.
        "--experimental-compaction-batch-limit=5000".to_owned(),
        "--log-level=warn".to_owned(),
    ];
    if let Some(identity) = identity {
        arguments.extend(peer_tls(identity, &peers));
    }
    Ok(arguments)
}

/// Returns this replica's entry of `--etcd-initial-cluster`, and the other entries.
///
/// # Errors
/// Returns an error if an entry is invalid or this replica has no entry.
pub(crate) fn peers(settings: &Settings) -> Result<(Peer, Vec<Peer>), ClusterError> {
    let entries = parse(&settings.flags.etcd_initial_cluster)?.into_iter();
    let peers = entries.map(|(name, url)| Peer {
        name: name.to_owned(),
        host: url.host().unwrap_or_default().to_owned(),
        url: without_slash(&url),
    });
    let (mut own, others): (Vec<_>, _) = peers.partition(|peer| peer.name == settings.id);
    let own = own.pop();
    let own = own.ok_or_else(|| ClusterError::Missing(settings.id.clone()))?;
    Ok((own, others))
}

/// Returns the flags that enable mTLS between etcd members. etcd then accepts only certificates
/// that were issued for the peers' host names. This prevents other workloads in the trust domain
/// from acting as etcd members.
fn peer_tls(identity: &Path, peers: &[(&str, Uri)]) -> [String; 5] {
    let file = |flag: &str, name: &str| format!("--peer-{flag}={}", identity.join(name).display());
    let hosts = peers.iter().filter_map(|(_, url)| url.host());
    let hosts: Vec<&str> = hosts.collect();
    [
        "--peer-client-cert-auth=true".to_owned(),
        format!("--peer-cert-allowed-hostname={}", hosts.join(",")),
        file("cert-file", "cert.pem"),
        file("key-file", "key.pem"),
        file("trusted-ca-file", "ca.pem"),
    ]
}

fn parse(cluster: &[String]) -> Result<Vec<(&str, Uri)>, ClusterError> {
    let entries = cluster.iter().map(|entry| {
        let entry = entry.trim();
        let parts = entry.split_once('=');
        let (id, url) = parts.ok_or_else(|| ClusterError::Entry(entry.to_owned()))?;
        let parsed = url.parse::<Uri>().map_err(|source| ClusterError::Url {
            url: url.to_owned(),
            source,
        })?;
        Ok((id, parsed))
    });
    entries.collect()
}

/// Returns the URL on which etcd listens for peers. The URL covers all interfaces if
/// `all_interfaces` is set. It also does so for any host name other than `localhost`, because etcd
/// cannot bind to a host name.
fn peer_listener(own: &Uri, all_interfaces: bool) -> String {
    let host = own.host().unwrap_or_default();
    let is_address = host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    let host = if all_interfaces || !is_address {
        "0.0.0.0"
    } else {
        host
    };
    let scheme = own.scheme_str();
    let port = own.port_u16();
    format!(
        "{}://{host}:{}",
        scheme.unwrap_or("http"),
        port.unwrap_or(2380)
    )
}

fn without_slash(url: &Uri) -> String {
    url.to_string().trim_end_matches('/').to_owned()
}

/// Returns etcd's client URL. As in Dapr, it never uses TLS.
pub(super) fn client_url(flags: &EtcdFlags) -> String {
    let host = match &*flags.etcd_client_listen_address {
        "" => "0.0.0.0",
        host => host,
    };
    format!("http://{}", address(host, flags.etcd_client_port))
}

/// Returns the address at which this process connects to its etcd: a Unix socket URL or host:port.
pub(crate) fn own_address(flags: &EtcdFlags) -> String {
    if let Some(path) = &flags.etcd_client_socket {
        return socket::url(path);
    }
    let host = match &*flags.etcd_client_listen_address {
        "" | "0.0.0.0" => "127.0.0.1",
        "::" | "[::]" => "::1",
        host => host,
    };
    address(host, flags.etcd_client_port)
}

fn address(host: &str, port: u16) -> String {
    let is_bare = host.contains(':') && !host.starts_with('[');
    if is_bare {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    const CLUSTER: &str = "--etcd-initial-cluster=a=https://a.svc:2380,b=https://b.svc:2380";

    fn etcd_arguments(
        id: &str,
        args: &[&str],
        identity: Option<&Path>,
    ) -> Result<Vec<String>, ClusterError> {
        let settings = Settings {
            flags: EtcdFlags::parse(args).unwrap(),
            id: id.to_owned(),
            port: 50006,
            namespace: "default".to_owned(),
            is_in_kubernetes: false,
            has_tenant_limits: false,
        };
        arguments(&settings, Path::new("/data"), identity)
    }

    #[test]
    fn configures_peer_listener_and_cluster_members() {
        let identity = Some(Path::new("/tls"));
        let arguments =
            etcd_arguments("b", &[CLUSTER, "--etcd-space-quota=16Mi"], identity).unwrap();
        for expected in [
            "--name=b",
            "--initial-cluster=a=https://a.svc:2380,b=https://b.svc:2380",
            "--initial-advertise-peer-urls=https://b.svc:2380",
            "--listen-peer-urls=https://0.0.0.0:2380",
            "--quota-backend-bytes=67108864",
            "--peer-cert-allowed-hostname=a.svc,b.svc",
            "--peer-key-file=/tls/key.pem",
        ] {
            assert!(
                arguments.iter().any(|argument| argument == expected),
                "{expected}: {arguments:?}"
            );
        }
    }

    #[rstest]
    #[case("http://127.0.0.1:1", false, "http://127.0.0.1:1")]
    #[case("http://localhost:1", false, "http://localhost:1")]
    #[case("http://[::1]:1", false, "http://[::1]:1")]
    #[case("http://127.0.0.1:1", true, "http://0.0.0.0:1")]
    #[case("http://name:1", false, "http://0.0.0.0:1")]
    fn never_listens_on_a_host_name(#[case] own: &str, #[case] all: bool, #[case] listener: &str) {
        assert_eq!(peer_listener(&own.parse().unwrap(), all), listener);
    }

    #[rstest]
    #[case(&[CLUSTER], "must have an entry for --id=c")]
    #[case(&["--etcd-initial-cluster=a"], "does not have the format id=http://host:port")]
    #[case(&["--etcd-initial-cluster=a= "], "is not a valid URL")]
    fn rejects_invalid_initial_cluster(#[case] args: &[&str], #[case] text: &str) {
        let error = etcd_arguments("c", args, None).unwrap_err().to_string();
        assert!(error.contains(text), "{error}");
    }
}
