//! Builds the daprd container of a shared instance, using the same builder as for sidecars.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, EnvVar, Probe, VolumeMount};
use trilby_model::shared::{DAPRD_TOKEN, FORWARDER_PORT, key::API_TOKEN};

use super::{
    instance::{Channel, Instance},
    stop,
};
use crate::{
    InjectionInputs, SecurityDefaults, SidecarConfig, Warning,
    options::{self, Options, from_secret},
    shared::{direct, relay},
    sidecar::{self, Health, PodSecurity, Sidecar},
    volumes,
};

const LOOPBACK: &str = "127.0.0.1";
const SECCOMP: &str = "dapr.io/sidecar-seccomp-profile-type";
const RUNTIME_DEFAULT: &str = "RuntimeDefault";
/// Annotations that have no effect on a shared instance, each paired with advice for the user. Each
/// annotation either applies only to the app's own pod, or is overridden by the shared instance.
const WITHOUT_EFFECT: [(&str, &str); 3] = [
    (
        "dapr.io/sidecar-listen-addresses",
        "remove it, because apps reach daprd through the proxy",
    ),
    ("dapr.io/pluggable-components", NEEDS_SIDECAR),
    ("dapr.io/inject-pluggable-components", NEEDS_SIDECAR),
];
/// The timing of the liveness probe, unless the user sets it. Calls wait for a frozen daprd until it is
/// restarted, and a replica has the calls of many pods.
pub(super) const LIVENESS: [(&str, &str); 3] = [
    ("dapr.io/sidecar-liveness-probe-period-seconds", "5"),
    ("dapr.io/sidecar-liveness-probe-timeout-seconds", "5"),
    ("dapr.io/sidecar-liveness-probe-threshold", "3"),
];
const NEEDS_SIDECAR: &str = "remove it, or set trilby.dev/mode to \"sidecar\"";

/// The inputs for building the daprd container of a shared instance.
pub(super) struct Daprd<'a> {
    pub(super) instance: &'a Instance,
    pub(super) options: &'a Options,
    pub(super) channel: &'a Channel,
    /// Shutdown delay of the bound pods, in seconds.
    pub(super) pod_delay: u32,
}

/// Returns a warning for each annotation that has no effect on a shared instance.
pub(super) fn without_effect(annotations: &BTreeMap<String, String>) -> Vec<Warning> {
    let problem = "has no effect on a shared instance";
    let given = |(key, remedy): &(&str, &str)| {
        let value = annotations.get(*key)?;
        Some(Warning::annotation(key, value, problem, remedy))
    };
    let profile = annotations
        .get(SECCOMP)
        .filter(|profile| profile.as_str() != RUNTIME_DEFAULT);
    let profile = profile
        .map(|profile| Warning::annotation(SECCOMP, profile, problem, "use \"RuntimeDefault\""));
    WITHOUT_EFFECT
        .iter()
        .filter_map(given)
        .chain(profile)
        .collect()
}

// === impl Daprd ===

impl Daprd<'_> {
    pub(super) fn container(&self, config: &SidecarConfig, inputs: &InjectionInputs) -> Container {
        let config = hardened(config);
        let options = self.options();
        let identity = inputs.identity_token.then(volumes::token_mount);
        let of_app = self.instance.app_mounts(self.options);
        let mounts: Vec<VolumeMount> = identity.into_iter().chain(of_app).collect();
        let sidecar = Sidecar {
            config: &config,
            inputs,
            options: &options,
            app_id: self.instance.app_id(),
            namespace: &self.instance.namespace,
            mounts,
            sockets_folder: None,
            ignore_entrypoint: false,
            blocks_app_start: false,
            ready: Health::Apis,
            shutdown_delay: stop::delay(&options.shutdown),
            security: PodSecurity {
                windows: false,
                restricted: true,
                has_seccomp_profile: false,
            },
        };
        let mut container = sidecar.container();
        restart_when_frozen(&mut container, &options.container.liveness);
        // The proxy serves this port, but Services find the ports of init containers only since
        // Kubernetes 1.33.
        container.ports.get_or_insert_default().push(relay::port());
        let env = container.env.get_or_insert_default();
        env.push(self.api_token());
        // Otherwise the proxy adds this token, because daprd sends it to every URL that it invokes.
        if matches!(self.channel, Channel::Direct { .. }) {
            env.push(self.app_token());
        }
        container
    }

    /// Returns the variable with the token that daprd requires from the proxy. It keeps daprd's own
    /// requests, such as those of Components, away from its API on loopback.
    pub(super) fn api_token(&self) -> EnvVar {
        from_secret(API_TOKEN, &self.instance.names.token_secret(), DAPRD_TOKEN)
    }

    /// Returns the variable with the token that the app requires.
    pub(super) fn app_token(&self) -> EnvVar {
        direct::app_token(
            &self.instance.names,
            &self.options.container.app_token_secret,
        )
    }

    /// Returns the options, adjusted so that only the proxy can reach daprd's HTTP and gRPC APIs.
    fn options(&self) -> Options {
        let mut options = self.options.clone();
        options.listen.addresses = LOOPBACK.into();
        let (host, port) = match self.channel {
            Channel::None => ("", 0),
            Channel::Pods(_) | Channel::Clients | Channel::Address(_) => (LOOPBACK, FORWARDER_PORT),
            Channel::Direct { host, port } => (host.as_str(), *port),
        };
        options.app.channel_address = host.into();
        options.app.port = port.into();
        if port == 0 {
            options.app.health = None;
        }
        if matches!(self.channel, Channel::Pods(_)) {
            // Each pod has its own TLS connections and its own limit.
            options.app.max_concurrency = None;
            if options.app.uses_tls() {
                options.app.protocol = options.app.protocol_without_tls().into();
                options.app.ssl = false;
            }
        }
        let is_direct = matches!(self.channel, Channel::Direct { .. });
        if port != 0 && !is_direct {
            options.app.wait_for_bindings(&options.container.image);
        }
        if let Some(health) = options.app.health.as_mut().filter(|_| !is_direct) {
            // The proxy applies the app's settings. If daprd did too, a failure would take twice as
            // long to count. One slow response of the proxy must not count at all.
            health.interval = 1;
            health.timeout = 1_000;
            health.threshold = 2;
        }
        let container = &mut options.container;
        container.native = false;
        container.socket_path.clear();
        container.seccomp_profile.clear();
        // The proxy checks API tokens instead of daprd. It also accepts the token in this Secret.
        container.api_token_secret.clear();
        container.app_token_secret.clear();
        if let Some(resources) = &self.instance.resources {
            container.resources = resources.clone();
        }
        options
    }
}

/// Replaces a sidecar's TCP liveness probe, which a frozen process passes. The time that a sidecar has to
/// start becomes a startup probe, so that a daprd that freezes early is restarted as soon.
fn restart_when_frozen(container: &mut Container, timing: &options::Probe) {
    let responds = Probe {
        http_get: Some(sidecar::health_check(Health::Apis)),
        tcp_socket: None,
        initial_delay_seconds: None,
        // A frozen process handles no signal, so the shutdown delay would only prolong the outage.
        termination_grace_period_seconds: Some(2),
        ..container.liveness_probe.take().unwrap_or_default()
    };
    let failing = timing.period.saturating_mul(timing.threshold);
    container.startup_probe = Some(Probe {
        period_seconds: Some(1),
        failure_threshold: Some(timing.delay.saturating_add(failing).max(1)),
        ..responds.clone()
    });
    container.liveness_probe = Some(responds);
}

/// Returns `config`, adjusted so that daprd passes the `restricted` Pod Security Standard and gets
/// its pod IP from the downward API.
fn hardened(config: &SidecarConfig) -> SidecarConfig {
    SidecarConfig {
        host_ip: true,
        security: SecurityDefaults {
            run_as_non_root: true,
            read_only_root: true,
            drop_all_capabilities: true,
            runtime_seccomp: true,
            run_as_user: config.security.run_as_user.filter(|user| *user != 0),
            run_as_group: config.security.run_as_group,
        },
        ..config.clone()
    }
}
