//! Settings that the injector reads from environment variables.

use std::path::PathBuf;

use trilby_identity_core::TrustDomain;
use trilby_injector_core::{Callers, PatternError};
use trilby_sidecar::{EnvironmentError, SidecarConfig};

const TRUST_ANCHORS: &str = "/var/run/dapr.io/tls/ca.crt";

/// The injector's settings from environment variables.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Configuration of the injected sidecars.
    pub config: SidecarConfig,
    /// Users and service accounts that may request sidecar injection.
    pub callers: Callers,
    /// Trust domain of the control plane.
    pub trust_domain: TrustDomain,
    /// Path of the trust anchors file.
    pub trust_anchors: PathBuf,
    /// Address of sentry, as `host:port`.
    pub sentry_address: String,
}

/// An error in the injector's environment variables.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SettingsError {
    /// A variable of the sidecar configuration is missing or invalid.
    #[error(transparent)]
    Environment(#[from] EnvironmentError),
    /// The trust domain is not a valid SPIFFE trust domain.
    #[error(
        "the environment variable DAPR_CONTROL_PLANE_TRUST_DOMAIN is \"{0}\", which is not a \
         SPIFFE trust domain"
    )]
    TrustDomain(String),
    /// The list of allowed service accounts is invalid.
    #[error("failed to parse the allowed service accounts")]
    Callers(#[source] PatternError),
}

/// A function that returns the value of an environment variable, if it is set.
type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

// === impl Settings ===

impl Settings {
    /// Reads the settings from the variables that `env` returns.
    ///
    /// `resolv_conf` is the content of `/etc/resolv.conf`. If no environment variable sets the
    /// cluster domain, the domain is taken from `resolv_conf`. If `scheduler` is true, sidecars are
    /// configured to use the scheduler.
    ///
    /// # Errors
    /// Returns an error if a required variable is missing or a value is invalid.
    pub fn read(
        env: Lookup<'_>,
        resolv_conf: &str,
        scheduler: bool,
    ) -> Result<Self, SettingsError> {
        let (config, warnings) = SidecarConfig::read(env, resolv_conf, scheduler)?;
        for warning in warnings {
            tracing::warn!("{warning}");
        }
        let trust_anchors = env("DAPR_TRUST_ANCHORS_FILE").filter(|path| !path.is_empty());
        Ok(Self {
            callers: callers(env)?,
            trust_domain: TrustDomain::new(&config.trust_domain)
                .map_err(|_| SettingsError::TrustDomain(config.trust_domain.clone()))?,
            trust_anchors: trust_anchors.map_or_else(|| TRUST_ANCHORS.into(), PathBuf::from),
            sentry_address: env("DAPR_SENTRY_ADDRESS").unwrap_or_default(),
            config,
        })
    }
}

fn callers(env: Lookup<'_>) -> Result<Callers, SettingsError> {
    const DEPRECATED: &str = "ALLOWED_SERVICE_ACCOUNTS_PREFIX_NAMES";
    let deprecated = env(DEPRECATED).unwrap_or_default();
    if !deprecated.is_empty() {
        tracing::warn!("{DEPRECATED} is deprecated: move its entries to ALLOWED_SERVICE_ACCOUNTS");
    }
    let allowed = env("ALLOWED_SERVICE_ACCOUNTS").unwrap_or_default();
    Callers::new(&allowed, &deprecated).map_err(SettingsError::Callers)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn read(variables: &[(&str, &str)]) -> Result<Settings, SettingsError> {
        let base = [("NAMESPACE", "dapr-system"), ("SIDECAR_IMAGE", "daprd")];
        let all: Vec<_> = variables.iter().chain(&base).copied().collect();
        let env = |name: &str| {
            let found = all.iter().find(|(key, _)| *key == name);
            found.map(|(_, value)| (*value).to_owned())
        };
        Settings::read(&env, "", true)
    }

    #[rstest]
    #[case::unset(&[])]
    #[case::empty(&[("DAPR_CONTROL_PLANE_TRUST_DOMAIN", ""), ("DAPR_TRUST_ANCHORS_FILE", "")])]
    fn has_defaults(#[case] variables: &[(&str, &str)]) {
        let settings = read(variables).unwrap();
        assert_eq!(settings.trust_domain.to_string(), "cluster.local");
        assert_eq!(settings.trust_anchors.to_str(), Some(TRUST_ANCHORS));
    }

    #[test]
    fn rejects_invalid_values() {
        let domain = read(&[("DAPR_CONTROL_PLANE_TRUST_DOMAIN", "Not A Domain")]).unwrap_err();
        assert!(domain.to_string().contains("\"Not A Domain\""), "{domain}");
        let user = read(&[("SIDECAR_RUN_AS_USER", "root")]).unwrap_err();
        assert!(user.to_string().contains("SIDECAR_RUN_AS_USER"), "{user}");
        let account = read(&[("ALLOWED_SERVICE_ACCOUNTS", "name")]).unwrap_err();
        assert!(matches!(account, SettingsError::Callers(_)));
    }
}
