//! Sentry's settings from the Dapr Configuration.

use std::collections::BTreeMap;

use serde_json::Value;
use trilby_config::GoDuration;
use trilby_crds::configuration::{Configuration, TokenValidator};

use crate::{Error, Result, issue::Validity, key_source::KeySource};

const DEFAULT_TTL: GoDuration = GoDuration::from_secs(24 * 3600);
const DEFAULT_SKEW: GoDuration = GoDuration::from_secs(15 * 60);

/// The environment that sentry runs in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Self-hosted mode, in which the CA is stored in local files.
    Standalone,
    /// Kubernetes mode, in which the CA is stored in a Secret.
    Kubernetes,
}

/// A method of authenticating callers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// No authentication: callers get the identity that they claim.
    Insecure,
    /// Authentication with a Kubernetes service account token.
    Kubernetes,
    /// Authentication with a JWT that is signed by a key in the configured JWKS.
    Jwks,
}

/// Sentry's settings from the Dapr Configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Validity period of workload certificates.
    pub validity: Validity,
    /// Default authentication method, used if a request does not specify a method. If `None`, every
    /// request must specify a method.
    pub default_method: Option<Method>,
    /// Options of the JWKS validator, or `None` if it is not configured.
    pub jwks: Option<KeySource>,
}

// === impl Settings ===

impl Settings {
    /// Reads sentry's settings from `spec.mtls` of a Configuration.
    ///
    /// # Errors
    /// Fails if a duration or a token validator is invalid. The error message names the field and
    /// has the same wording as in Dapr.
    pub fn read(configuration: &Configuration, mode: Mode) -> Result<Self> {
        let spec = configuration.spec.as_ref();
        let mtls = spec.and_then(|spec| spec.mtls.clone());
        let mtls = mtls.unwrap_or_default();
        let duration = |name, text: Option<String>, default| {
            let duration = text.filter(|text| !text.is_empty());
            let duration = duration.map_or(Ok(default), |text| text.parse::<GoDuration>());
            duration.map_err(|error| Error::Duration(name, error))
        };
        let ttl = duration("WorkloadCertTTL", mtls.workload_cert_ttl, DEFAULT_TTL)?;
        let skew = duration("AllowedClockSkew", mtls.allowed_clock_skew, DEFAULT_SKEW)?;
        let jwks = jwks(&mtls.token_validators.unwrap_or_default())?;
        Ok(Self {
            validity: Validity { ttl, skew },
            default_method: match mode {
                Mode::Kubernetes => Some(Method::Kubernetes),
                Mode::Standalone if jwks.is_none() => Some(Method::Insecure),
                Mode::Standalone => None,
            },
            jwks,
        })
    }

    /// Returns true if callers may authenticate with `method`.
    pub fn allows(&self, method: Method) -> bool {
        match method {
            Method::Insecure | Method::Kubernetes => self.default_method == Some(method),
            Method::Jwks => self.jwks.is_some(),
        }
    }
}

/// Returns the options of the JWKS validator. If the validator is listed more than once, the last
/// entry wins.
fn jwks(entries: &[TokenValidator]) -> Result<Option<KeySource>> {
    let mut found = None;
    for entry in entries {
        let name = entry.name.as_deref().unwrap_or_default();
        match name.to_ascii_lowercase().as_str() {
            "jwks" => {
                let source = KeySource::read(&options(entry.options.as_ref()));
                found = Some(source.map_err(|error| error.during("invalid token validator"))?);
            }
            "kubernetes" | "insecure" => return Err(Error::BuiltInValidator),
            _ => return Err(Error::ValidatorName(name.to_owned())),
        }
    }
    Ok(found)
}

/// Converts validator options to a map with lowercase keys and string values.
fn options(value: Option<&Value>) -> BTreeMap<String, String> {
    let text = |value: &Value| match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let entries = value.and_then(Value::as_object).into_iter().flatten();
    let entries = entries.map(|(key, value)| (key.to_ascii_lowercase(), text(value)));
    entries.collect()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    fn read(mtls: &Value, mode: Mode) -> Result<Settings> {
        let configuration = serde_json::from_value(json!({"spec": {"mtls": mtls}})).unwrap();
        Settings::read(&configuration, mode)
    }

    #[rstest]
    #[case::defaults(json!({}), 24 * 3600, 900)]
    #[case::given(json!({"enabled": null, "workloadCertTTL": "10s", "allowedClockSkew": "-5s"}), 10, -5)]
    fn reads_durations(#[case] mtls: Value, #[case] ttl: i64, #[case] skew: i64) {
        let [ttl, skew] = [ttl, skew].map(GoDuration::from_secs);
        let settings = read(&mtls, Mode::Kubernetes).unwrap();
        assert_eq!(settings.validity, Validity { ttl, skew });
    }

    #[rstest]
    #[case::plain(json!([]), Mode::Standalone, Some(Method::Insecure), [true, false, false])]
    #[case::jwks(json!([{"name": "JWKS"}]), Mode::Standalone, None, [false, false, true])]
    #[case::cluster(json!(null), Mode::Kubernetes, Some(Method::Kubernetes), [false, true, false])]
    #[case::both(json!([{"name": "jwks"}]), Mode::Kubernetes, Some(Method::Kubernetes), [false, true, true])]
    fn selects_authentication_methods(
        #[case] validators: Value,
        #[case] mode: Mode,
        #[case] default: Option<Method>,
        #[case] allowed: [bool; 3],
    ) {
        let settings = read(&json!({"tokenValidators": validators}), mode).unwrap();
        assert_eq!(settings.default_method, default);
        let methods = [Method::Insecure, Method::Kubernetes, Method::Jwks];
        assert_eq!(methods.map(|method| settings.allows(method)), allowed);
    }

    #[rstest]
    #[case::ttl(json!({"workloadCertTTL": "1 day"}), "WorkloadCertTTL")]
    #[case::skew(json!({"allowedClockSkew": "x"}), "AllowedClockSkew")]
    #[case::built_in(json!({"tokenValidators": [{"name": "Insecure"}]}), "built-in")]
    #[case::unknown(json!({"tokenValidators": [{"name": "unknown"}]}), "'unknown'")]
    fn error_names_the_invalid_field(#[case] mtls: Value, #[case] text: &str) {
        let error = read(&mtls, Mode::Kubernetes).unwrap_err();
        assert!(format!("{error:#}").contains(text), "{error}");
    }

    #[test]
    fn reads_options_of_any_case_and_type() {
        let options = json!({"minRefreshInterval": 5, "SOURCE": "x"});
        let mtls = json!({"tokenValidators": [{"name": "jwks", "options": options}]});
        let options = read(&mtls, Mode::Standalone).unwrap().jwks.unwrap();
        assert_eq!((options.min_refresh.as_secs(), &*options.source), (5, "x"));
    }
}
