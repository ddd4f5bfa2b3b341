//! Builds the relay of a bound pod (`docs/adr/0028`). The relay takes the place of a sidecar: it serves
//! the Dapr API on loopback, and delivers the instance's calls to the app.

mod resources;

use k8s_openapi::api::core::v1::{Container, ContainerPort, EnvVar, Probe, Volume, VolumeMount};
use trilby_model::{
    pod::PUBLIC_PORT,
    shared::{GRPC_PORT, Names, RELAY, RELAY_KEYS, RELAY_PORT, RELAY_PORT_NAME, TOKEN},
};

use super::ResourceRules;
use super::proxy_container::{channel_args, http_get, liveness_probe, proxy_container};
use crate::{
    SidecarConfig, app,
    operations::Operations,
    options::{Options, from_field, from_secret},
    pod::AdmissionPod,
    volumes::{self, Volumes},
};

/// Name of the volume with the keys for TLS. Only the relay mounts it.
const KEYS: &str = "trilby-relay-keys";
const KEYS_PATH: &str = "/var/run/secrets/trilby.dev/relay";
/// Time that the relay has to exit before the kubelet would kill it.
const EXIT_SECONDS: u32 = 1;
/// The user of Trilby's images.
const NON_ROOT_USER: i64 = 65532;

/// The inputs for building the relay.
pub(super) struct Relay<'a> {
    pub(super) pod: &'a AdmissionPod,
    pub(super) names: &'a Names,
    pub(super) options: &'a Options,
    pub(super) config: &'a SidecarConfig,
    pub(super) resource_rules: &'a ResourceRules,
    pub(super) is_native: bool,
    /// The pod's termination grace period, including the shutdown delay.
    pub(super) grace_seconds: u32,
}

/// Returns the named port by which a Service recognizes the pods that speak mutual TLS.
pub(super) fn port() -> ContainerPort {
    ContainerPort {
        name: Some(RELAY_PORT_NAME.into()),
        container_port: RELAY_PORT.into(),
        ..ContainerPort::default()
    }
}

impl Relay<'_> {
    /// Adds the relay, and gives the other containers what they would get with a sidecar. This can
    /// shift the pod's init containers, so it must be the last change to them.
    pub(super) fn add(&self, operations: &mut Operations) -> Result<(), serde_json::Error> {
        self.add_to_apps(operations)?;
        let spec = &self.pod.spec;
        let mut containers = spec.init_containers.iter().chain(&spec.containers);
        if containers.any(|container| container.name == RELAY) {
            return Ok(());
        }
        operations.add_volumes(&mut Volumes::of(self.pod), self.volumes())?;
        let container = self.container();
        if !self.is_native {
            // Tools take the first container for the app.
            return match spec.containers[..] {
                [] => operations.add(&["spec", "containers"], [container]),
                _ => operations.add(&["spec", "containers", "-"], container),
            };
        }
        self.declare_port_in_app(operations)?;
        match spec.init_containers[..] {
            [] => operations.add(&["spec", "initContainers"], [container]),
            _ => operations.add(&["spec", "initContainers", "0"], container),
        }
    }

    fn socket_path(&self) -> Option<&str> {
        let path = self.options.container.socket_path.as_str();
        (!path.is_empty()).then_some(path)
    }

    fn add_to_apps(&self, operations: &mut Operations) -> Result<(), serde_json::Error> {
        let variables = app::variables(self.options);
        for (place, container) in app::app_containers(self.pod) {
            app::add_variables(operations, place, container, &variables)?;
            if let Some(path) = self.socket_path() {
                let mount = volumes::mount(volumes::SOCKET, path);
                app::add_mount(operations, place, container, &mount)?;
            }
        }
        Ok(())
    }

    /// Services find the ports of init containers only since Kubernetes 1.33.
    fn declare_port_in_app(&self, operations: &mut Operations) -> Result<(), serde_json::Error> {
        match self.pod.spec.containers.first() {
            None => Ok(()),
            Some(first) if first.ports.is_empty() => {
                operations.add(&["spec", "containers", "0", "ports"], [port()])
            }
            Some(_) => operations.add(&["spec", "containers", "0", "ports", "-"], port()),
        }
    }

    fn volumes(&self) -> Vec<Volume> {
        let keys = volumes::secret(KEYS, &self.names.token_secret(), &[RELAY_KEYS]);
        let sockets = self.socket_path().map(|_| volumes::socket());
        [keys].into_iter().chain(sockets).collect()
    }

    fn container(&self) -> Container {
        let annotated = &self.options.container.relay_resources;
        let mut container = Container {
            args: Some(self.args()),
            env: Some(self.env()),
            resources: Some(resources::of_relay(
                self.pod,
                annotated,
                self.resource_rules,
            )),
            readiness_probe: Some(self.readiness_probe()),
            liveness_probe: Some(liveness_probe(PUBLIC_PORT)),
            volume_mounts: Some(self.mounts()),
            ..proxy_container(RELAY, &self.config.proxy_image, self.config)
        };
        if !self.is_native {
            container.restart_policy = None;
            container.ports = Some(vec![port()]);
        }
        let pod_security = self.pod.spec.security_context.as_ref();
        if pod_security.is_some_and(|security| security.run_as_user == Some(0)) {
            let security = container.security_context.get_or_insert_default();
            security.run_as_user.get_or_insert(NON_ROOT_USER);
        }
        container
    }

    fn args(&self) -> Vec<String> {
        let Options { listen, log, .. } = self.options;
        // A copy of the pod in another namespace must not call the instance in this one. The final
        // dot saves the lookups in the search domains.
        let host = self.names.host("$(NAMESPACE)", &self.config.domain);
        let mut args = vec![
            "relay".to_owned(),
            format!("--instance={}.", host.trim_end_matches('.')),
            format!("--keys-file={KEYS_PATH}/{RELAY_KEYS}"),
            format!("--healthz-port={PUBLIC_PORT}"),
            "--enable-metrics=false".to_owned(),
            format!("--log-as-json={}", log.json),
        ];
        if !log.level.is_empty() {
            args.push(format!("--log-level={}", log.level));
        }
        if listen.grpc_port != i32::from(GRPC_PORT) {
            args.push(format!("--grpc-port={}", listen.grpc_port));
        }
        if self.socket_path().is_some() {
            let folder = volumes::SOCKET_PATH;
            let app_id = self.names.app_id();
            args.push(format!("--socket-prefix={folder}/dapr-{app_id}"));
        }
        let header_bytes = self.options.limits.max_header_bytes();
        args.extend(header_bytes.map(|bytes| format!("--read-buffer-size={bytes}")));
        if !self.is_native {
            // The relay cannot see the app's process, so it serves for as long as the app may run.
            let seconds = self.grace_seconds.saturating_sub(EXIT_SECONDS);
            args.push(format!("--exit-delay={seconds}s"));
        }
        args.extend(self.app_args());
        args
    }

    fn app_args(&self) -> Vec<String> {
        let app = &self.options.app;
        let mut args: Vec<_> = channel_args(app).collect();
        if app.port > 0 {
            args.push(format!("--app-port={}", app.port));
        }
        if !app.channel_address.is_empty() {
            args.push(format!("--app-host={}", app.channel_address));
        }
        args
    }

    /// The relay checks and sends the user's tokens as a sidecar does. It needs no other token.
    fn env(&self) -> Vec<EnvVar> {
        let container = &self.options.container;
        let tokens = [
            ("DAPR_API_TOKEN", &container.api_token_secret),
            ("APP_API_TOKEN", &container.app_token_secret),
        ];
        let tokens = tokens.into_iter().filter(|(_, secret)| !secret.is_empty());
        let tokens = tokens.map(|(name, secret)| from_secret(name, secret, TOKEN));
        let namespace = from_field("NAMESPACE", "metadata.namespace");
        [namespace].into_iter().chain(tokens).collect()
    }

    fn mounts(&self) -> Vec<VolumeMount> {
        let keys = VolumeMount {
            read_only: Some(true),
            ..volumes::mount(KEYS, KEYS_PATH)
        };
        let sockets = self.socket_path();
        let sockets = sockets.map(|_| volumes::mount(volumes::SOCKET, volumes::SOCKET_PATH));
        [keys].into_iter().chain(sockets).collect()
    }

    /// Passes if the app listens and the instance responds. It has the timing of a sidecar's probe, but
    /// no initial delay.
    fn readiness_probe(&self) -> Probe {
        let timing = &self.options.container.readiness;
        Probe {
            http_get: Some(http_get(PUBLIC_PORT, "/v1.0/healthz")),
            period_seconds: Some(timing.period),
            timeout_seconds: Some(timing.timeout),
            failure_threshold: Some(timing.threshold),
            ..Probe::default()
        }
    }
}

#[cfg(test)]
mod tests;
