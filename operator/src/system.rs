//! The settings of the control plane, from its Configuration.

use std::time::Duration;

use anyhow::{Context, Result};
use kube::{Api, Client};
use trilby_crds::configuration::Configuration;
use trilby_identity_core::TrustDomain;
use trilby_runtime::{Backoff, chain};

/// Waits between attempts double from here.
const FIRST_WAIT: Duration = Duration::from_millis(500);
const LONGEST_WAIT: Duration = Duration::from_secs(15);

/// The settings of the control plane, as they were when this process started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct System {
    /// Whether sidecars talk to each other over TLS. This process always does.
    pub(crate) mtls: bool,
    pub(crate) trust_domain: TrustDomain,
    /// Host and port.
    pub(crate) sentry_address: String,
}

/// Where a Configuration says nothing, as the manifests of Dapr's documentation do.
const TRUST_DOMAIN: &str = "cluster.local";

/// Reads the Configuration, until the API server gives it.
pub(crate) async fn read(client: Client, namespace: &str, name: &str) -> Result<System> {
    let api: Api<Configuration> = Api::namespaced(client, namespace);
    let mut backoff = Backoff::new(FIRST_WAIT, LONGEST_WAIT);
    loop {
        match api.get(name).await {
            Ok(configuration) => return system(namespace, name, configuration),
            Err(error) => {
                let error = chain(&error);
                tracing::warn!(
                    error,
                    "cannot read Configuration {namespace}/{name}; retrying"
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
            "the Configuration {name} has {domain:?} as mtls.controlPlaneTrustDomain: use lower-case \
             letters, digits, dots, dashes and underscores, such as {TRUST_DOMAIN}"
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
    fn a_domain_that_cannot_be_one_is_named() {
        let error = read(&json!({"controlPlaneTrustDomain": "a b"})).unwrap_err();
        let text = error.to_string();
        assert!(text.contains("daprsystem has \"a b\" as mtls.controlPlaneTrustDomain"));
    }

    #[rstest]
    #[case::nothing(json!(null), true)]
    #[case::empty(json!({"controlPlaneTrustDomain": "", "sentryAddress": ""}), true)]
    #[case::off(json!({"enabled": false}), false)]
    fn what_is_missing_has_a_default(#[case] mtls: Value, #[case] is_on: bool) {
        let system = read(&mtls).unwrap();
        assert_eq!(system.mtls, is_on);
        assert_eq!(system.trust_domain.as_str(), "cluster.local");
        assert_eq!(system.sentry_address, "dapr-sentry.dapr-system.svc:443");
    }
}
