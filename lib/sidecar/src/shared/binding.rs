//! Binds a pod to a shared instance. Instead of a daprd container, a bound pod gets environment
//! variables that point to its app's shared instance, or a relay.

use json_patch::Patch;
use k8s_openapi::api::core::v1::EnvVar;
use trilby_model::{
    APP_ID,
    shared::{APP_TOKEN, BOUND_TO, GRPC_PORT, HTTP_PORT, Mode, Names, RELAY, TOKEN},
};

use super::{port_probe, relay::Relay};
use crate::{
    Defaults, Injection, SidecarConfig, Warning,
    app::{self, add_variables},
    defaults::SettingSources,
    operations::Operations,
    options::{Options, PROTOCOL, SHORT_DELAY, from_secret, plain},
    pod::AdmissionPod,
    shutdown::{self, Daprd},
};

/// A pod to bind to a shared instance. The instance may not exist yet.
#[derive(Debug)]
pub struct Binding {
    pod: AdmissionPod,
    namespace: String,
    names: Names,
    mode: Mode,
    options: Options,
    /// Value of `APP_PROTOCOL`. `None` if `dapr.io/app-protocol` is not set or is unknown.
    protocol: Option<&'static str>,
    warnings: Vec<Warning>,
}

// === impl Binding ===

impl Binding {
    pub(crate) fn new(
        pod: AdmissionPod,
        namespace: &str,
        names: Names,
        mode: Mode,
        config: &SidecarConfig,
        defaults: &Defaults,
    ) -> Self {
        let config = with_short_delay(config);
        let sources = SettingSources {
            pod: &pod.metadata,
            namespace: defaults,
            cluster: &config.defaults,
        };
        let (options, warnings) = Options::read(sources, &config);
        let protocol = sources
            .find(PROTOCOL)
            .and_then(|_| options.app.known_protocol());
        Self {
            namespace: namespace.to_owned(),
            pod,
            names,
            mode,
            options,
            protocol,
            warnings,
        }
    }

    /// Returns true if the pod requests a relay, but its instance serves the Dapr API over TLS.
    pub(crate) const fn has_relay_with_tls(&self) -> bool {
        self.options.container.relay && !self.options.container.api_tls_secret.is_empty()
    }

    /// Returns the mode of the shared instance.
    pub const fn mode(&self) -> Mode {
        self.mode
    }

    /// Returns the names of the shared instance's objects.
    pub const fn names(&self) -> &Names {
        &self.names
    }

    /// Builds the patch that binds the pod to its shared instance. The patch adds environment
    /// variables, labels, the shutdown delay, a probe of the app's port and an optional relay. The patch
    /// is empty if the pod is already bound, unless another webhook has added a container since then.
    ///
    /// # Errors
    /// Fails if the patch would be too large or cannot be serialized as JSON.
    pub fn bind(mut self, config: &SidecarConfig) -> Result<Injection, serde_json::Error> {
        let mut operations = Operations::default();
        self.add_labels(&mut operations)?;
        let variables = self.variables(config);
        let spec = &self.pod.spec;
        let lists = [
            ("initContainers", &spec.init_containers),
            ("containers", &spec.containers),
        ];
        for (list, containers) in lists {
            let containers = containers.iter().enumerate();
            for (index, container) in containers.filter(|(_, container)| container.name != RELAY) {
                add_variables(&mut operations, (list, index), container, &variables)?;
            }
        }
        self.add_shutdown_delay(&mut operations);
        if !self.is_bound() {
            port_probe::add(&self.pod, &self.options, &mut operations)?;
        }
        if self.options.container.relay {
            let relay = Relay {
                names: &self.names,
                app_token: app_token(&self.names, &self.options.container.app_token_secret),
                host: self.names.host(&self.namespace, &config.domain),
                options: &self.options,
            };
            relay.add_to(&self.pod, config, &mut operations)?;
        }
        Ok(Injection {
            patch: Patch(operations.list),
            warnings: self.warnings,
        })
    }

    /// Returns true if an earlier admission has bound the pod to this instance.
    fn is_bound(&self) -> bool {
        let label = self.pod.metadata.labels.get(BOUND_TO);
        label.is_some_and(|label| label == self.names.app_id())
    }

    /// Adds the shutdown delay to the pod's containers.
    ///
    /// A pod that is already bound has the delay. In that case, only a mesh proxy that another
    /// webhook added afterward gets the delay.
    fn add_shutdown_delay(&mut self, operations: &mut Operations) {
        let pod = &self.pod;
        let options = &self.options;
        if self.is_bound() {
            operations.extend(shutdown::missing_proxy_hook(pod, options));
        } else if let Some(delay) = shutdown::delay(pod, options, Daprd::Shared, &mut self.warnings)
        {
            operations.extend(delay.additions(pod));
        }
    }

    /// Adds the `trilby.dev/bound-to` label and the app ID label. An existing app ID label is kept,
    /// because the pod's controller may select pods by that label.
    fn add_labels(&self, operations: &mut Operations) -> Result<(), serde_json::Error> {
        let labels = &self.pod.metadata.labels;
        let app_id = self.names.app_id();
        if labels.is_empty() {
            operations.add(&["metadata", "labels"], serde_json::Map::new())?;
        }
        if !self.is_bound() {
            operations.add(&["metadata", "labels", BOUND_TO], app_id)?;
        }
        if !labels.contains_key(APP_ID) {
            operations.add(&["metadata", "labels", APP_ID], app_id)?;
        }
        Ok(())
    }

    fn variables(&self, config: &SidecarConfig) -> Vec<EnvVar> {
        let container = &self.options.container;
        let app_token = app_token(&self.names, &container.app_token_secret);
        if container.relay {
            return [app::variables(&self.options), vec![app_token]].concat();
        }
        let host = self.names.host(&self.namespace, &config.domain);
        let secret = self.names.token_secret();
        let tls = !container.api_tls_secret.is_empty();
        let [http, grpc] = self.names.endpoints(&self.namespace, &config.domain, tls);
        let mut variables = vec![
            plain("DAPR_HTTP_ENDPOINT", http),
            plain("DAPR_GRPC_ENDPOINT", grpc),
            plain("DAPR_HTTP_PORT", HTTP_PORT.to_string()),
            plain("DAPR_GRPC_PORT", GRPC_PORT.to_string()),
            plain("DAPR_HOST", host),
        ];
        variables.extend(self.protocol.map(|known| plain("APP_PROTOCOL", known)));
        variables.push(from_secret("DAPR_API_TOKEN", &secret, TOKEN));
        variables.push(app_token);
        variables
    }
}

/// Returns a copy of `config` in which the default shutdown delay is [`SHORT_DELAY`].
///
/// A pod that uses a shared instance needs a delay even if sidecars have none, because the
/// instance's proxy calls the pod until it learns that the pod is terminating. A short delay is
/// enough, because the proxy and all other callers watch endpoints.
pub(super) fn with_short_delay(config: &SidecarConfig) -> SidecarConfig {
    SidecarConfig {
        shutdown_delay: SHORT_DELAY,
        ..config.clone()
    }
}

/// Returns the variable with the token that the app requires. `user_secret` is the value of
/// `dapr.io/app-token-secret`.
pub(super) fn app_token(names: &Names, user_secret: &str) -> EnvVar {
    match user_secret {
        "" => from_secret("APP_API_TOKEN", &names.token_secret(), APP_TOKEN),
        _ => from_secret("APP_API_TOKEN", user_secret, TOKEN),
    }
}

#[cfg(test)]
mod tests;
