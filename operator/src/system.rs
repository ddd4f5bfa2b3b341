//! Reads the control plane settings from the system Configuration.

use std::time::Duration;

use anyhow::{Context, Result};
use kube::{Api, Client};
use trilby_crds::configuration::Configuration;
use trilby_identity_core::TrustDomain;
use trilby_runtime::{Backoff, chain};

/// Initial retry delay. It doubles with each attempt, up to `MAX_BACKOFF`.
const INITIAL_BACKOFF: Duration = Duration::from_millis(500);
const MAX_BACKOFF: Duration = Duration::from_secs(15);

/// The control plane settings, read once at startup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct System {
    /// True if sidecar-to-sidecar traffic uses mTLS. The operator's own API always uses mTLS.
    pub(crate) mtls: bool,
    pub(crate) trust_domain: TrustDomain,
    /// Address of sentry, as `host:port`.
    pub(crate) sentry_address: String,
}

/// Default trust domain. The manifests in Dapr's documentation do not set one.
const TRUST_DOMAIN: &str = "cluster.local";

/// Reads the system Configuration, retrying until the API server returns it.
pub(crate) async fn read(client: Client, namespace: &str, name: &str) -> Result<System> {
    let api: Api<Configuration> = Api::namespaced(client, namespace);
    let mut backoff = Backoff::new(INITIAL_BACKOFF, MAX_BACKOFF);
    loop {
        match api.get(name).await {
            Ok(configuration) => return system(namespace, name, configuration),
            Err(error) => {
                let error = chain(&error);
                tracing::warn!(
                    error,
                    "failed to read Configuration {namespace}/{name}; retrying"
                );
            }
        }
        backoff.wait().await;
    }
}

fn system(namespace: &str, name: &str, configuration: Configuration) -> Result<System> {
    let mtls = configuration.spec.and_then(|spec| spec.mtls);
    let mtls = mtls.unwrap_or_default();
    let given = |text: Option<String>| text.filter(|text| !text.is_empty());
    let domain = given(mtls.control_plane_trust_domain);
    let domain = domain.unwrap_or_else(|| TRUST_DOMAIN.to_owned());
    let address = given(mtls.sentry_address);
    let trust_domain = TrustDomain::new(&domain).with_context(|| {
        format!(
            "invalid mtls.controlPlaneTrustDomain {domain:?} in Configuration {name}: use only \
             lowercase letters, digits, dots, dashes and underscores, such as {TRUST_DOMAIN}"
        )
    })?;
    Ok(System {
        mtls: mtls.enabled.unwrap_or(true),
        trust_domain,
        sentry_address: address.unwrap_or_else(|| format!("dapr-sentry.{namespace}.svc:443")),
    })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;

    fn read(mtls: &Value) -> Result<System> {
        let configuration = json!({"metadata": {"name": "daprsystem"}, "spec": {"mtls": mtls}});
        let configuration = serde_json::from_value(configuration).unwrap();
        system("dapr-system", "daprsystem", configuration)
    }

    #[test]
    fn error_names_invalid_trust_domain() {
        let error = read(&json!({"controlPlaneTrustDomain": "a b"})).unwrap_err();
        let text = error.to_string();
        assert!(text.contains("mtls.controlPlaneTrustDomain \"a b\" in Configuration daprsystem"));
    }

    #[rstest]
    #[case::nothing(json!(null), true)]
    #[case::empty(json!({"controlPlaneTrustDomain": "", "sentryAddress": ""}), true)]
    #[case::off(json!({"enabled": false}), false)]
    fn missing_settings_use_defaults(#[case] mtls: Value, #[case] is_on: bool) {
        let system = read(&mtls).unwrap();
        assert_eq!(system.mtls, is_on);
        assert_eq!(system.trust_domain.as_str(), "cluster.local");
        assert_eq!(system.sentry_address, "dapr-sentry.dapr-system.svc:443");
    }
}
