//! The proxy's configuration, which is read once from its flags and its environment.

use std::{
    env,
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use trilby_config::GoDuration;
use trilby_model::shared::{Names, key::API_TOKEN};
use trilby_proxy_core::{
    app_config_drift::expects_client, hold_queue, lifecycle::Policy, limits, pool::Locality,
};

use crate::{
    concurrency::ConcurrencyLimit,
    daprd::DaprdToken,
    flags::{AppFlags, Flags, GuardFlags},
    forwarder::{self, Checks, Protocol},
    guard::{self, TokenFile},
    headers, hosted, lifecycle,
    location::AppLocation,
    replicas,
    tls::{KeysError, RelayKeys, Role},
};

/// The configuration of one replica's proxy.
#[derive(Debug)]
pub(crate) struct Config {
    pub(crate) process: trilby_runtime::Flags,
    pub(crate) kubeconfig: Option<PathBuf>,
    /// Namespace of the instance and its app.
    pub(crate) namespace: String,
    /// Name of this pod.
    pub(crate) pod: String,
    /// The names of the instance's objects. Without them, the proxy has no other replicas, no API
    /// keys and no controller to report to.
    pub(crate) instance: Option<Names>,
    /// Name of the Lease with which the replicas elect their leader.
    pub(crate) lease: Option<String>,
    /// The revision of the app's configuration with which this replica has started.
    pub(crate) revision: String,
    /// Interval between the lookups of the app's host.
    pub(crate) resolve_interval: Duration,
    /// Maximum size of a request with an API key, in bytes.
    pub(crate) max_body: usize,
    pub(crate) protocol: Protocol,
    /// daprd's limit on the headers of a request, in bytes.
    pub(crate) read_buffer: Option<u32>,
    /// The keys for mutual TLS with the relays, and the file in which they rotate.
    pub(crate) relay_keys: Option<(RelayKeys, PathBuf)>,
    /// The ports on which daprd listens.
    pub(crate) reserved_ports: Vec<u16>,
    pub(crate) listeners: Listeners,
    pub(crate) forwarder: forwarder::Settings,
    pub(crate) lifecycle: lifecycle::Settings,
    pub(crate) replicas: replicas::Settings,
    pub(crate) guard: guard::Settings,
}

/// The listeners for daprd's API. A port that is `None` stays closed.
#[derive(Debug)]
pub(crate) struct Listeners {
    /// The listen address. An empty one stands for all addresses.
    pub(crate) address: String,
    pub(crate) http_port: Option<u16>,
    pub(crate) grpc_port: Option<u16>,
    pub(crate) key_port: Option<u16>,
    /// This port listens only on loopback.
    pub(crate) port_forward_port: u16,
    pub(crate) replica_port: u16,
    pub(crate) relay_port: u16,
    /// The files with the certificate chain and its private key, if clients must use TLS.
    pub(crate) tls: Option<(PathBuf, PathBuf)>,
    pub(crate) max_connection_age: Duration,
    pub(crate) drain_timeout: Duration,
}

// === impl Config ===

impl Config {
    pub(crate) fn new(flags: Flags) -> Result<Self, KeysError> {
        let own = flags.guard.guard_listen_address.parse().ok();
        let keys_file = flags.guard.relay_keys_file.clone();
        let read = |path| RelayKeys::read(path, Role::Replica);
        let keys = keys_file.as_deref().map(read).transpose()?;
        let forwarder = forwarder(&flags.app, own, keys.clone());
        Ok(Self {
            relay_keys: keys.zip(keys_file),
            read_buffer: flags.guard.read_buffer_size,
            listeners: listeners(&flags),
            lifecycle: lifecycle(&flags.app, &forwarder),
            replicas: replicas(&flags, own),
            guard: guard(&flags.guard),
            forwarder,
            reserved_ports: flags.guard.reserved_ports,
            process: flags.process,
            kubeconfig: flags.app.kubeconfig,
            namespace: flags.app.namespace,
            pod: flags.hosted.pod_name,
            instance: flags.hosted.instance,
            lease: flags.app.lease,
            revision: flags.app.app_revision,
            resolve_interval: positive(flags.app.app_resolve_interval),
            max_body: flags.hosted.max_body_bytes,
            protocol: flags.app.app_protocol,
        })
    }

    pub(crate) const fn location(&self) -> &AppLocation {
        &self.forwarder.location
    }

    /// Returns true if the proxy needs the Kubernetes API.
    pub(crate) const fn uses_kubernetes(&self) -> bool {
        let has_pods = matches!(self.location(), AppLocation::Pods { .. });
        has_pods || self.lease.is_some() || self.instance.is_some()
    }

    pub(crate) fn hosted(&self, instance: &Names) -> hosted::Settings {
        hosted::Settings {
            app_id: instance.app_id().to_owned(),
            namespace: self.namespace.clone(),
            pod: self.pod.clone(),
            max_body: self.max_body,
            location: self.location().clone(),
            protocol: self.protocol,
        }
    }
}

/// Converts a duration, treating a negative value as zero.
pub(crate) fn positive(duration: GoDuration) -> Duration {
    duration.as_std().unwrap_or_default()
}

fn nonzero(port: u16) -> Option<u16> {
    (port != 0).then_some(port)
}

/// The parser has already rejected flags that name two locations.
fn location(app: &AppFlags) -> AppLocation {
    match (app.app_service.clone(), app.app_address.clone()) {
        (Some(service), _) => AppLocation::Pods {
            service,
            port: nonzero(app.app_port),
            expects_client: expects_client(&app.app_revision),
        },
        (None, Some(host)) if app.knative => AppLocation::Knative(host),
        (None, Some(host)) => AppLocation::Host(host),
        (None, None) if app.clients_only => AppLocation::Clients,
        (None, None) => AppLocation::None,
    }
}

fn listeners(flags: &Flags) -> Listeners {
    let Flags { guard, hosted, .. } = flags;
    Listeners {
        address: guard.guard_listen_address.clone(),
        http_port: nonzero(guard.http_port),
        grpc_port: nonzero(guard.grpc_port),
        key_port: hosted.api_keys.then_some(hosted.key_port),
        port_forward_port: hosted.port_forward_port,
        replica_port: hosted.replica_port,
        relay_port: guard.relay_port,
        tls: guard.tls_cert_file.clone().zip(guard.tls_key_file.clone()),
        max_connection_age: positive(guard.max_connection_age),
        drain_timeout: positive(flags.drain_timeout),
    }
}

fn forwarder(app: &AppFlags, own: Option<IpAddr>, keys: Option<RelayKeys>) -> forwarder::Settings {
    let text = |text: Option<&str>| text.filter(|text| !text.is_empty()).map(Arc::from);
    forwarder::Settings {
        location: location(app),
        locality: Locality {
            node: text(app.node_name.as_deref()),
            zone: text(app.zone.as_deref()),
            spill: app.spill,
        },
        hold: hold_queue::Bounds {
            calls: app.hold_limit,
            call: positive(app.hold_timeout),
            once: positive(app.hold_subscriptions_timeout),
        },
        client_wait: positive(app.client_wait),
        connect: positive(app.connect_timeout),
        own,
        app_token: headers::token(&env::var("APP_API_TOKEN").unwrap_or_default()),
        pods: forwarder::PodChannel {
            relays: keys.zip(nonzero(app.app_port)),
            tls: app.app_tls,
            limit: ConcurrencyLimit::new(app.app_max_concurrency),
        },
        checks: app.enable_app_health_check.then(|| Checks {
            path: format!("/{}", app.app_health_check_path.trim_start_matches('/')),
            protocol: app.app_protocol,
            interval: positive(app.app_health_probe_interval),
            timeout: positive(app.app_health_probe_timeout),
            threshold: app.app_health_threshold,
        }),
    }
}

fn lifecycle(app: &AppFlags, forwarder: &forwarder::Settings) -> lifecycle::Settings {
    lifecycle::Settings {
        policy: Policy {
            retirement_delay: positive(app.handover_delay),
            restarts_when_stranded: matches!(forwarder.location, AppLocation::Pods { .. }),
        },
        app_address: app.forwarder_listen_address.clone(),
        app_port: app.forwarder_port,
        own: forwarder.own,
        connect: forwarder.connect,
    }
}

fn replicas(flags: &Flags, own: Option<IpAddr>) -> replicas::Settings {
    let daprd = |port| SocketAddr::new(flags.guard.daprd_address, port);
    replicas::Settings {
        daprd_http: daprd(flags.guard.daprd_http_port),
        daprd_grpc: daprd(flags.guard.daprd_grpc_port),
        daprd_public: daprd(flags.guard.daprd_public_port),
        daprd_token: DaprdToken::new(&env::var(API_TOKEN).unwrap_or_default()),
        own,
        // A replica that started before the app existed still serves it until it is replaced.
        forwards_actors: flags.app.app_protocol != Protocol::Grpc,
        connect: positive(flags.app.connect_timeout),
    }
}

fn guard(flags: &GuardFlags) -> guard::Settings {
    let files = flags.api_token_file.clone();
    guard::Settings {
        bounds: limits::Bounds {
            connections: flags.client_connections,
            requests: flags.client_requests,
        },
        daprd_memory_limit: Some(flags.daprd_memory_limit).filter(|bytes| *bytes > 0),
        proxy_memory_limit: Some(flags.proxy_memory_limit).filter(|bytes| *bytes > 0),
        tokens: (!files.is_empty()).then(|| TokenFile::new(files, positive(flags.api_token_grace))),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[test]
    fn replica_without_an_app_passes_calls_about_actors_to_the_others() {
        let config = Config::new(Flags::parse_from(["proxy", "--instance=cart"])).unwrap();
        assert!(config.replicas.forwards_actors);
    }
}
