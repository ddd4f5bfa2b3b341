//! What the Configuration tells sentry.

use std::collections::BTreeMap;

use serde_json::Value;
use trilby_config::GoDuration;
use trilby_crds::configuration::{Configuration, TokenValidator};

use crate::{Error, Result, issue::Validity, key_source::KeySource};

const DEFAULT_TTL: GoDuration = GoDuration::from_secs(24 * 3600);
const DEFAULT_SKEW: GoDuration = GoDuration::from_secs(15 * 60);

/// Where sentry runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// On files, for processes of one machine.
    Standalone,
    /// In a cluster.
    Kubernetes,
}

/// A way in which callers prove who they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// Not at all.
    Insecure,
    /// By a service account token.
    Kubernetes,
    /// By a JWT of a known key set.
    Jwks,
}

/// What the Configuration tells sentry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Of workload certificates.
    pub validity: Validity,
    /// What callers that name no method get; `None` if they must name one.
    pub default_method: Option<Method>,
    /// Where the JWKS method finds its keys, if it is asked for.
    pub jwks: Option<KeySource>,
}

// === impl Settings ===

impl Settings {
    /// Reads the part of a Configuration that concerns sentry.
    ///
    /// # Errors
    /// Names the field that is wrong, in the words of Dapr.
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

    /// Whether callers may use the method.
    pub fn allows(&self, method: Method) -> bool {
        match method {
            Method::Insecure | Method::Kubernetes => self.default_method == Some(method),
            Method::Jwks => self.jwks.is_some(),
        }
    }
}

/// The options of the last entry count, as later entries replace earlier ones of the same name.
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

/// Values are as text, keys in lower case.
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
    fn chooses_methods(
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
    fn refuses_by_name(#[case] mtls: Value, #[case] text: &str) {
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
