//! Configures a bound pod that has opted out of the relay. Its app calls the instance directly, and
//! both sides authenticate with tokens.

use k8s_openapi::api::core::v1::EnvVar;
use trilby_model::shared::{APP_TOKEN, GRPC_PORT, HTTP_PORT, Names, TOKEN};

use crate::{
    SidecarConfig, Warning,
    app::{add_variables, app_containers},
    operations::Operations,
    options::{Options, from_secret, plain},
    pod::{AdmissionPod, Container},
};

/// The variables that send a program's requests to an egress proxy.
const EGRESS_PROXIES: [&str; 4] = ["http_proxy", "https_proxy", "grpc_proxy", "all_proxy"];
/// The variables that exempt hosts from that proxy. Programs differ in the one that they prefer.
const EXEMPTIONS: [&str; 2] = ["NO_PROXY", "no_proxy"];

/// The inputs for configuring a pod without a relay.
pub(super) struct Direct<'a> {
    pub(super) pod: &'a AdmissionPod,
    pub(super) namespace: &'a str,
    pub(super) names: &'a Names,
    pub(super) options: &'a Options,
    /// Value of `APP_PROTOCOL`, if the pod sets a protocol.
    pub(super) protocol: Option<&'static str>,
    pub(super) config: &'a SidecarConfig,
}

impl Direct<'_> {
    /// Adds the instance's address and the tokens to all containers.
    pub(super) fn add(&self, operations: &mut Operations) -> Result<(), serde_json::Error> {
        let variables = self.variables();
        for (place, container) in app_containers(self.pod) {
            add_variables(operations, place, container, &variables)?;
            let path = ["spec", place.0, &place.1.to_string(), "env", "-"];
            for exemption in exemptions(container, &self.host()) {
                operations.add(&path, exemption)?;
            }
        }
        Ok(())
    }

    /// Returns a warning for each setting that only a relay would apply as a sidecar does.
    pub(super) fn warnings(&self) -> impl Iterator<Item = Warning> + use<> {
        let app = &self.options.app;
        let remedy = "remove the annotation trilby.dev/relay";
        let limit = app.concurrency_limit().map(|limit| {
            let problem = "applies to each replica of the instance, and not to each pod";
            let limit = limit.to_string();
            Warning::annotation("dapr.io/app-max-concurrency", &limit, problem, remedy)
        });
        let address = &app.channel_address;
        let address = (!address.is_empty()).then(|| {
            let problem = "has no effect without a relay";
            Warning::annotation("dapr.io/app-channel-address", address, problem, remedy)
        });
        limit.into_iter().chain(address)
    }

    fn host(&self) -> String {
        self.names.host(self.namespace, &self.config.domain)
    }

    fn variables(&self) -> Vec<EnvVar> {
        let container = &self.options.container;
        let tls = !container.api_tls_secret.is_empty();
        let names = self.names;
        let [http, grpc] = names.endpoints(self.namespace, &self.config.domain, tls);
        let mut variables = vec![
            plain("DAPR_HTTP_ENDPOINT", http),
            plain("DAPR_GRPC_ENDPOINT", grpc),
            plain("DAPR_HTTP_PORT", HTTP_PORT.to_string()),
            plain("DAPR_GRPC_PORT", GRPC_PORT.to_string()),
            plain("DAPR_HOST", self.host()),
        ];
        variables.extend(self.protocol.map(|known| plain("APP_PROTOCOL", known)));
        variables.push(from_secret("DAPR_API_TOKEN", &names.token_secret(), TOKEN));
        variables.push(app_token(names, &container.app_token_secret));
        variables
    }
}

/// Returns the variables that exempt `host` from the container's egress proxy, which would otherwise
/// receive the API token.
///
/// Each variable is defined a second time, and refers to its first definition. That also works for a
/// value from a `ConfigMap`.
fn exemptions(container: &Container, host: &str) -> Vec<EnvVar> {
    let last = |name: &str| container.env.iter().rfind(|variable| variable.name == name);
    let mut names = container.env.iter().map(|variable| &variable.name);
    if !names.any(|name| EGRESS_PROXIES.contains(&&*name.to_ascii_lowercase())) {
        return Vec::new();
    }
    let exempt = |name: &str| {
        let defined = last(name).or_else(|| EXEMPTIONS.into_iter().find_map(last));
        match defined {
            Some(variable) if variable.value.ends_with(host) || variable.value == "*" => None,
            Some(variable) => Some(plain(name, format!("$({}),{host}", variable.name))),
            None => Some(plain(name, host)),
        }
    };
    EXEMPTIONS.into_iter().filter_map(exempt).collect()
}

/// Returns the variable with the token that the app requires. `user_secret` is the value of
/// `dapr.io/app-token-secret`.
pub(super) fn app_token(names: &Names, user_secret: &str) -> EnvVar {
    match user_secret {
        "" => from_secret("APP_API_TOKEN", &names.token_secret(), APP_TOKEN),
        _ => from_secret("APP_API_TOKEN", user_secret, TOKEN),
    }
}
