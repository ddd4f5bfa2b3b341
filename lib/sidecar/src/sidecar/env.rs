//! Builds the environment variables of the daprd container.

use k8s_openapi::api::core::v1::EnvVar;

use super::Sidecar;
use crate::{
    components::SOCKETS_FOLDER,
    options::{from_field, from_secret, plain},
};

/// Name of the environment variable that holds an allowlist. The `secretstores.local.env` component
/// may read only the variables in that list.
const ALLOWED_NAMES: &str = "DAPR_ENV_KEYS";
pub(crate) const NAMESPACE: &str = "NAMESPACE";
pub(crate) const TRUST_ANCHORS: &str = "DAPR_TRUST_ANCHORS";
pub(crate) const CONTROL_PLANE_NAMESPACE: &str = "DAPR_CONTROLPLANE_NAMESPACE";

pub(super) fn env(sidecar: &Sidecar<'_>) -> Vec<EnvVar> {
    let options = &sidecar.options.container;
    let mut env = base(sidecar);
    env.extend(options.env.variables.iter().cloned());
    if !options.env.names.is_empty() {
        env.push(plain(ALLOWED_NAMES, options.env.names.join(" ")));
    }
    env.extend(
        sidecar
            .sockets_folder
            .map(|folder| plain(SOCKETS_FOLDER, folder)),
    );
    env.extend(token("DAPR_API_TOKEN", &options.api_token_secret));
    env.extend(token("APP_API_TOKEN", &options.app_token_secret));
    env
}

fn base(sidecar: &Sidecar<'_>) -> Vec<EnvVar> {
    let config = sidecar.config;
    let mut env = vec![
        plain(NAMESPACE, sidecar.namespace),
        plain(TRUST_ANCHORS, sidecar.inputs.trust_anchors.as_str()),
        from_field("POD_NAME", "metadata.name"),
        plain(CONTROL_PLANE_NAMESPACE, config.namespace.as_str()),
        plain(
            "DAPR_CONTROLPLANE_TRUST_DOMAIN",
            config.trust_domain.as_str(),
        ),
    ];
    env.extend(
        config
            .host_ip
            .then(|| from_field("DAPR_HOST_IP", "status.podIP")),
    );
    env
}

fn token(name: &str, secret: &str) -> Option<EnvVar> {
    (!secret.is_empty()).then(|| from_secret(name, secret, "token"))
}
