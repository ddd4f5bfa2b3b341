//! The `ApiKey` resource, which gives a client without a sidecar access to an app's Dapr API.

mod building_block;
mod spec;
mod status;
mod targets;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube_core::ObjectMeta;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use building_block::BuildingBlock;
pub use spec::{ApiKeySpec, Limits, NEVER, Permission, Receive, ReceiveProtocol};
pub use status::{ApiKeyStatus, CAN_RECEIVE, EXPOSED, READY};
pub use targets::{AppTarget, Targets};

use crate::resource::{self, resource};
use crate::shared_instance::GROUP;
use crate::{SchemaError, schema};

/// Annotation with the time at which a key was first created. A restore resets the creation
/// timestamp, which would otherwise extend the key's lifetime.
pub const CREATED_AT: &str = "trilby.dev/created-at";

/// Longest time before its expiry at which a key is reported as expiring.
const EXPIRY_NOTICE: SignedDuration = SignedDuration::from_hours(7 * 24);

/// Name, type and JSON path of each `kubectl get` column.
const COLUMNS: [(&str, &str, &str); 7] = [
    ("App", "string", ".spec.appId"),
    (
        "Ready",
        "string",
        r#".status.conditions[?(@.type=="Ready")].status"#,
    ),
    (
        "Problem",
        "string",
        r#".status.conditions[?(@.status!="True")].reason"#,
    ),
    ("URL", "string", ".status.url"),
    ("Expires", "string", ".status.expiresAt"),
    ("Last used", "string", ".status.lastUsed"),
    ("Age", "date", ".metadata.creationTimestamp"),
];

/// An `ApiKey` lets a client without a sidecar use the Dapr API of an app. Trilby writes the
/// client's environment variables to a Secret with the same name. Delete the `ApiKey` to revoke it.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [
    {
        "rule": "has(self.spec)",
        "message": "an ApiKey needs an app: set spec.appId",
    },
    {
        "rule": "!self.metadata.name.endsWith('-shared-token')",
        "message": "names that end in -shared-token are reserved for the Secrets of shared instances: \
             choose another name",
    },
]))]
pub struct ApiKey {
    /// Standard Kubernetes object metadata.
    #[serde(default)]
    #[schemars(schema_with = "schema::object")]
    pub metadata: ObjectMeta,
    /// The app, lifetime, limits and permissions of the key.
    #[serde(default)]
    pub spec: ApiKeySpec,
    /// Observed state of the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-default" = crate::status::unobserved()))]
    pub status: Option<ApiKeyStatus>,
}

resource!(ApiKey, "ApiKey", "apikeys", "v1alpha1", GROUP);

// === impl ApiKey ===

impl ApiKey {
    /// Returns the time at which the key expires, or `None` if it never expires. A key with an
    /// invalid `spec.expiresAfter` expires at its creation.
    pub fn expires_at(&self) -> Option<Timestamp> {
        let lifetime = self.spec.lifetime()?;
        Some(
            self.first_created()
                .checked_add(lifetime)
                .unwrap_or(Timestamp::MAX),
        )
    }

    /// Returns the time from which the key is reported as expiring. That is a week before its
    /// expiry, or the start of the last quarter of its lifetime if that is later.
    pub fn expiring_from(&self) -> Option<Timestamp> {
        let notice = EXPIRY_NOTICE.min(self.spec.lifetime()? / 4);
        self.expires_at()?.checked_sub(notice).ok()
    }

    /// Returns true if the key has expired at `now`.
    pub fn is_expired(&self, now: Timestamp) -> bool {
        self.expires_at().is_some_and(|expiry| expiry <= now)
    }

    /// Returns the status condition of this type, such as [`READY`].
    pub fn condition(&self, type_: &str) -> Option<&Condition> {
        let mut conditions = self.status.as_ref()?.conditions.iter();
        conditions.find(|condition| condition.type_ == type_)
    }

    /// Returns the key's state as one word: `Ready`, `Pending`, `Expired`, or the reason of its first
    /// condition that is not true.
    pub fn state(&self, now: Timestamp) -> &str {
        let conditions = self.status.as_ref().map(|status| &status.conditions);
        let mut problems = conditions
            .into_iter()
            .flatten()
            .filter(|condition| condition.status != "True");
        match (problems.next(), self.condition(READY)) {
            _ if self.is_expired(now) => "Expired",
            (Some(problem), _) => &problem.reason,
            (None, Some(_)) => READY,
            (None, None) => "Pending",
        }
    }

    /// Returns the creation time of the key, or the Unix epoch if the key has not been stored.
    pub fn created(&self) -> Timestamp {
        let created = self.metadata.creation_timestamp.as_ref();
        created.map_or(Timestamp::UNIX_EPOCH, |time| time.0)
    }

    /// Returns the time from which the key's lifetime counts. For a restored key, it is earlier than
    /// [`Self::created`]. It is never later, so the annotation cannot extend a key.
    pub fn first_created(&self) -> Timestamp {
        let annotations = self.metadata.annotations.as_ref();
        let recorded = annotations.and_then(|all| all.get(CREATED_AT)?.parse().ok());
        self.created().min(recorded.unwrap_or(Timestamp::MAX))
    }
}

pub(crate) fn definition() -> Result<CustomResourceDefinition, SchemaError> {
    let mut definition = resource::definition::<ApiKey>(&[])?;
    resource::set_columns(&mut definition, &COLUMNS);
    Ok(definition)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn expiry_counts_from_creation() {
        const HOUR: i64 = 3600;
        let cases = [
            (json!(null), Some((2160 * HOUR, 1992 * HOUR))),
            (json!("1h20m"), Some((4800, HOUR))),
            (json!("never"), None),
            (json!("1 year"), Some((0, 0))),
        ];
        for (expires_after, expected) in cases {
            let key = json!({"spec": {"appId": "orders", "expiresAfter": expires_after}});
            let key: ApiKey = serde_json::from_value(key).unwrap();
            let times = key.expires_at().zip(key.expiring_from());
            let seconds = times.map(|(expiry, notice)| (expiry.as_second(), notice.as_second()));
            assert_eq!(seconds, expected, "{expires_after}");
        }
    }

    #[test]
    fn recorded_creation_time_can_only_shorten_the_lifetime() {
        for (recorded, expected) in [
            ("2026-01-01T00:00:00Z", "2026-01-01T01:00:00Z"),
            ("2027-01-01T00:00:00Z", "2026-06-01T01:00:00Z"),
            ("yesterday", "2026-06-01T01:00:00Z"),
        ] {
            let metadata = json!({
                "creationTimestamp": "2026-06-01T00:00:00Z", "annotations": {CREATED_AT: recorded},
            });
            let key = json!({"metadata": metadata, "spec": {"expiresAfter": "1h"}});
            let key: ApiKey = serde_json::from_value(key).unwrap();
            assert_eq!(key.expires_at(), expected.parse().ok(), "{recorded}");
        }
    }
}
