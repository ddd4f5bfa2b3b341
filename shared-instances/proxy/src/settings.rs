//! Converts flags to the settings of the forwarder (calls to the app) and the guard (calls to
//! daprd).

use std::{
    env,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use trilby_config::GoDuration;
use trilby_model::shared::key::API_TOKEN;
use trilby_proxy_core::{app_config_drift::expects_client, hold_queue, limits, pool::Locality};

use crate::{
    daprd::DaprdToken,
    endpoints::Host,
    exclusive::{self, Exclusive},
    flags::{AppFlags, Flags, GuardFlags},
    forwarder::{self, AppKind, Checks, Protocol},
    guard::{self, TokenFile},
    headers,
    hosted::{self, HostedApp},
    metrics::Metrics,
    random, replicas,
};

/// Converts a duration, treating a negative value as zero.
pub(crate) fn positive(duration: GoDuration) -> Duration {
    duration.as_std().unwrap_or_default()
}

/// Returns a unique name for this process. The name differs from those of other instances, and from
/// those of earlier processes in this pod.
fn unique_name() -> String {
    let system = rustix::system::uname();
    let host = system.nodename().to_string_lossy();
    format!("{host}_{:x}", random::number())
}

// === impl Flags ===

impl Flags {
    pub(crate) fn hosted_settings(&self, app_id: &str) -> hosted::Settings {
        hosted::Settings {
            app_id: app_id.to_owned(),
            namespace: self.app.namespace.clone(),
            pod: self.hosted.pod_name.clone(),
            max_body: self.hosted.max_body_bytes,
            app: self.app.hosted_app(),
        }
    }

    pub(crate) fn replica_settings(&self) -> replicas::Settings {
        let daprd = |port| SocketAddr::new(self.guard.daprd_address, port);
        replicas::Settings {
            daprd_http: daprd(self.guard.daprd_http_port),
            daprd_grpc: daprd(self.guard.daprd_grpc_port),
            daprd_token: DaprdToken::new(&env::var(API_TOKEN).unwrap_or_default()),
            own: self.own_address(),
            // A replica that started before the app existed still serves it until it is replaced.
            forwards_actors: self.app.app_protocol != Protocol::Grpc,
            connect: positive(self.app.connect_timeout),
        }
    }

    pub(crate) fn own_address(&self) -> Option<IpAddr> {
        self.guard.guard_listen_address.parse().ok()
    }
}

// === impl AppFlags ===

impl AppFlags {
    pub(crate) fn settings(&self, own: Option<IpAddr>, metrics: &Metrics) -> forwarder::Settings {
        let text = |text: &Option<String>| {
            let text = text.as_deref().filter(|text| !text.is_empty());
            text.map(Arc::from)
        };
        forwarder::Settings {
            locality: Locality {
                node: text(&self.node_name),
                zone: text(&self.zone),
                spill: self.spill,
            },
            hold: hold_queue::Bounds {
                calls: self.hold_limit,
                call: positive(self.hold_timeout),
                once: positive(self.hold_subscriptions_timeout),
            },
            connect: positive(self.connect_timeout),
            authority: self.app_address.as_ref().map(Host::authority),
            own,
            kind: self.kind(),
            app_token: headers::token(&env::var("APP_API_TOKEN").unwrap_or_default()),
            checks: self.enable_app_health_check.then(|| self.checks()),
            exclusive: self.lease.is_some().then(|| self.exclusive(metrics)),
        }
    }

    fn kind(&self) -> AppKind {
        let wait = positive(self.client_wait);
        if self.knative {
            let startup_timeout = positive(self.hold_subscriptions_timeout);
            AppKind::Knative { startup_timeout }
        } else if self.clients_only {
            AppKind::Clients { wait }
        } else if expects_client(&self.app_revision) {
            AppKind::PodsWithClient { wait }
        } else {
            AppKind::Pods
        }
    }

    fn exclusive(&self, metrics: &Metrics) -> Arc<Exclusive> {
        let bounds = exclusive::Bounds {
            events: self.hold_limit,
            event: positive(self.hold_timeout),
        };
        let revision = self.app_revision.clone();
        Exclusive::new(&unique_name(), revision, bounds, metrics.clone())
    }

    fn checks(&self) -> Checks {
        Checks {
            path: format!("/{}", self.app_health_check_path.trim_start_matches('/')),
            protocol: self.app_protocol,
            interval: positive(self.app_health_probe_interval),
            timeout: positive(self.app_health_probe_timeout),
            threshold: self.app_health_threshold,
        }
    }

    pub(crate) fn port(&self) -> Option<u16> {
        (self.app_port != 0).then_some(self.app_port)
    }

    pub(crate) fn is_configured(&self) -> bool {
        self.app_service.is_some() || self.app_address.is_some() || self.clients_only
    }

    fn hosted_app(&self) -> HostedApp {
        match &self.app_address {
            Some(host) => HostedApp::Address(host.authority().to_string()),
            None if self.is_configured() => HostedApp::Endpoints {
                protocol: self.app_protocol.as_str(),
                has_pods: !self.clients_only,
            },
            None => HostedApp::None,
        }
    }
}

// === impl GuardFlags ===

impl GuardFlags {
    pub(crate) fn settings(&self) -> guard::Settings {
        guard::Settings {
            bounds: limits::Bounds {
                connections: self.client_connections,
                requests: self.client_requests,
            },
            tokens: self.tokens(),
        }
    }

    fn tokens(&self) -> Option<TokenFile> {
        let paths = self.api_token_file.clone();
        let grace = positive(self.api_token_grace);
        (!paths.is_empty()).then(|| TokenFile::new(paths, grace))
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use crate::flags::Flags;

    #[test]
    fn replica_without_an_app_passes_calls_about_actors_to_the_others() {
        let flags = Flags::parse_from(["proxy", "--instance=cart"]);
        assert!(flags.replica_settings().forwards_actors);
    }
}
