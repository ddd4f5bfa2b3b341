//! Builds the relay of a bound pod. The relay serves the Dapr API on loopback, as a sidecar does, and
//! delivers the instance's calls to an app that listens only on loopback.

use k8s_openapi::api::core::v1::{Container, ContainerPort, EnvVar};
use trilby_model::shared::{GRPC_PORT, Names, RELAY, RELAY_PORT, TOKEN, key::API_TOKEN};

use super::proxy_container::proxy_container;
use crate::{
    SidecarConfig,
    operations::Operations,
    options::{Options, from_secret},
    pod::AdmissionPod,
};

/// The inputs for building the relay.
pub(super) struct Relay<'a> {
    pub(super) names: &'a Names,
    /// The variable with the token that the instance sends to the app.
    pub(super) app_token: EnvVar,
    /// Host name of the instance's Service.
    pub(super) host: String,
    pub(super) options: &'a Options,
}

impl Relay<'_> {
    /// Adds the relay as the first init container, so that all other containers can use Dapr. This
    /// shifts the pod's init containers, so it must be the last change to them.
    pub(super) fn add_to(
        &self,
        pod: &AdmissionPod,
        config: &SidecarConfig,
        operations: &mut Operations,
    ) -> Result<(), serde_json::Error> {
        let init_containers = &pod.spec.init_containers;
        if init_containers
            .iter()
            .any(|existing| existing.name == RELAY)
        {
            return Ok(());
        }
        if self.options.app.port > 0 {
            declare_port(pod, operations)?;
        }
        let container = self.container(config);
        if init_containers.is_empty() {
            return operations.add(&["spec", "initContainers"], [container]);
        }
        operations.add(&["spec", "initContainers", "0"], container)
    }

    fn container(&self, config: &SidecarConfig) -> Container {
        Container {
            args: Some(self.args()),
            env: Some(self.env()),
            resources: Some(self.options.container.resources.clone()),
            ..proxy_container(RELAY, &config.proxy_image, config)
        }
    }

    fn args(&self) -> Vec<String> {
        let Options {
            app, listen, log, ..
        } = self.options;
        let mut args = vec![
            format!("--relay-to={}", self.host),
            format!("--app-port={}", app.port),
            format!("--log-as-json={}", log.json),
            // The relay opens no port that the app may need.
            "--enable-metrics=false".to_owned(),
            "--healthz-listen-address=127.0.0.1".to_owned(),
            "--healthz-port=0".to_owned(),
        ];
        if listen.grpc_port != i32::from(GRPC_PORT) {
            args.push(format!("--grpc-port={}", listen.grpc_port));
        }
        if !log.level.is_empty() {
            args.push(format!("--log-level={}", log.level));
        }
        args
    }

    /// With `dapr.io/api-token-secret`, the relay adds no token, so the app must send its own as it
    /// must to a sidecar. The pod still refers to the token, because the controller withholds it to
    /// delay the pod's start.
    fn env(&self) -> Vec<EnvVar> {
        let name = match self.options.container.api_token_secret.as_str() {
            "" => API_TOKEN,
            _ => "UNUSED_API_TOKEN",
        };
        let token = from_secret(name, &self.names.token_secret(), TOKEN);
        vec![self.app_token.clone(), token]
    }
}

/// Declares the named port by which the instance recognizes a pod with a relay. The declaration is in
/// a regular container, because Services find the ports of init containers only since Kubernetes 1.33.
fn declare_port(pod: &AdmissionPod, operations: &mut Operations) -> Result<(), serde_json::Error> {
    let port = ContainerPort {
        name: Some(RELAY.into()),
        container_port: RELAY_PORT.into(),
        ..ContainerPort::default()
    };
    match pod.spec.containers.first() {
        None => Ok(()),
        Some(first) if first.ports.is_empty() => {
            operations.add(&["spec", "containers", "0", "ports"], [port])
        }
        Some(_) => operations.add(&["spec", "containers", "0", "ports", "-"], port),
    }
}
