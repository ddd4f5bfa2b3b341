//! Builds the Secret and the status of one API key.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use k8s_openapi::jiff::Timestamp;
use kube_core::{Resource as _, ResourceExt};
use serde_json::Value;
use trilby_crds::api_key::{ApiKey, ApiKeyStatus, READY};
use trilby_diagnostics::Reason;
use trilby_model::shared::key::{self, API_TOKEN, GRPC_ENDPOINT, HTTP_ENDPOINT, TokenDigest};

use super::record;
use crate::condition::{ConditionValue, conditions};
use crate::ownership::{Owner, Ownership};
use crate::tokens::ENTROPY_BYTES;

/// Label on the Secret of an API key. The value is the app ID.
const API_KEY_OF: &str = "trilby.dev/api-key-of";

/// The desired state of one API key.
#[derive(Clone, Debug)]
pub struct KeyPlan {
    /// The key as it was observed.
    pub key: ApiKey,
    pub(super) stage: Stage,
    /// True if the key was just restored, so that its Secret may still be on its way.
    pub(super) awaits_secret: bool,
    /// The conditions other than `Ready`.
    pub(super) conditions: Vec<ConditionValue>,
    pub(super) last_used: Option<Timestamp>,
    pub(super) configuration: Option<String>,
}

/// Whether a key has a token. Each variant holds the key's `Ready` condition.
#[derive(Clone, Debug)]
pub(super) enum Stage {
    /// The key must not be accepted, even if it was issued earlier.
    Withheld(ConditionValue),
    /// The key keeps its token if it has one, but gets no new token.
    Unchanged(ConditionValue),
    /// The key has a Secret with a token and with the URLs of the HTTP API and the gRPC API.
    Issued {
        urls: [String; 2],
        ready: ConditionValue,
    },
}

/// The state of a key's Secret after a reconciliation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecretState {
    /// The Secret was not read.
    NotRead,
    /// A Secret with the key's name exists, but does not belong to the key.
    NameTaken,
    /// The Secret of a restored key does not exist yet.
    Awaited,
    /// The API server refused to write the Secret, with this error.
    Rejected(String),
    /// The Secret holds the token with this digest.
    Holds(TokenDigest),
}

/// The change that a key's Secret needs. The type does not implement `Debug`, because it holds a
/// token.
pub enum SecretStep {
    /// Change nothing.
    Keep,
    /// Create the Secret. This must fail if a Secret with the same name exists.
    Create(Secret),
    /// Apply the Secret. This fails if the Secret has changed since it was read.
    Apply(Secret),
}

// === impl KeyPlan ===

impl KeyPlan {
    /// Returns true if the key should have a Secret.
    pub fn has_secret(&self) -> bool {
        matches!(self.stage, Stage::Issued { .. })
    }

    /// Returns true if the key shows that the Secret was written with the current URLs, and that its
    /// token is recorded.
    pub fn is_issued(&self) -> bool {
        let status = self
            .key
            .status
            .as_ref()
            .filter(|status| status.url == self.url());
        let digest = status.and_then(|status| TokenDigest::parse(status.digest.as_ref()?));
        digest.is_some_and(|digest| self.record(digest).is_none())
    }

    /// Returns the JSON merge patch that records the token with this digest in the key's
    /// annotations. Returns `None` if they are up to date.
    pub fn record(&self, digest: TokenDigest) -> Option<Value> {
        record::patch(&self.key, digest, self.configuration.as_deref())
    }

    /// Returns the change that the Secret needs, and its state after that change. `random` becomes
    /// the token if the Secret has no valid token.
    pub fn secret(
        &self,
        existing: Option<&Secret>,
        random: &[u8; ENTROPY_BYTES],
    ) -> (SecretStep, SecretState) {
        let Stage::Issued {
            urls: [http, grpc], ..
        } = &self.stage
        else {
            return (SecretStep::Keep, SecretState::NotRead);
        };
        let ownership = existing.map(|secret| self.owner().ownership(&secret.metadata));
        match ownership {
            Some(Ownership::Foreign) => return (SecretStep::Keep, SecretState::NameTaken),
            None if self.awaits_secret => return (SecretStep::Keep, SecretState::Awaited),
            _ => {}
        }
        let is_own = ownership == Some(Ownership::Own);
        let namespace = self.key.namespace().unwrap_or_default();
        let app_id = &self.key.spec.app_id;
        let data = existing.and_then(|secret| secret.data.as_ref());
        let token = data.and_then(|data| String::from_utf8(data.get(API_TOKEN)?.0.clone()).ok());
        let token = token.filter(|token| key::app_of_token(token) == Some((&namespace, app_id)));
        // An orphan may be planted, or left over from a revoked key of the same name.
        let recorded = record::digest(&self.key);
        let token =
            token.filter(|token| is_own || Some(TokenDigest::of(token.as_bytes())) == recorded);
        let token = token.unwrap_or_else(|| key::token(&namespace, app_id, random));
        let desired: BTreeMap<_, _> = [
            (HTTP_ENDPOINT, http),
            (GRPC_ENDPOINT, grpc),
            (API_TOKEN, &token),
        ]
        .map(|(name, value)| (name.to_owned(), ByteString(value.clone().into_bytes())))
        .into();
        let step = match existing {
            None => SecretStep::Create(self.secret_with(desired, None)),
            Some(_) if is_own && data == Some(&desired) => SecretStep::Keep,
            Some(secret) => SecretStep::Apply(self.secret_with(desired, secret.resource_version())),
        };
        (step, SecretState::Holds(TokenDigest::of(token.as_bytes())))
    }

    /// Returns the reason and the message of the Event that reports a restore. `existing` is the
    /// Secret before it was written with the token that has this `digest`.
    pub fn restore_event(
        &self,
        existing: Option<&Secret>,
        digest: TokenDigest,
    ) -> Option<(Reason, &'static str)> {
        let is_orphan =
            |secret: &Secret| self.owner().ownership(&secret.metadata) == Ownership::Orphan;
        if !existing.map_or_else(|| record::is_restored(&self.key), is_orphan) {
            return None;
        }
        Some(if record::digest(&self.key) == Some(digest) {
            let note = "the key was restored, and its token works again; revoke the key if it was \
                 revoked after the backup";
            (Reason::ApiKeyRestored, note)
        } else {
            let note = "the key has a new token, because it was restored into a namespace with \
                 another name, or because only the key or only its Secret was restored; run \
                 `trilby key env`, and give the token to the key's clients";
            (Reason::ApiKeyTokenReplaced, note)
        })
    }

    /// Returns the key's new status, or `None` if the status is up to date.
    pub fn status(&self, secret: SecretState, now: Timestamp) -> Option<ApiKeyStatus> {
        let previous = self.key.status.clone().unwrap_or_default();
        let (ready, digest, url) = match (&self.stage, secret) {
            (Stage::Withheld(ready), _) => (ready.clone(), None, None),
            (Stage::Issued { .. }, SecretState::NameTaken) => (self.name_taken(), None, None),
            (Stage::Issued { .. }, SecretState::Awaited) => {
                let message = "the key was restored; waiting up to two minutes for its Secret";
                let ready = ConditionValue::new(READY, "False", Reason::Starting, message.into());
                (ready, None, None)
            }
            (Stage::Issued { .. }, SecretState::Rejected(error)) => {
                let ready = ConditionValue::new(READY, "False", Reason::ObjectRejected, error);
                // Without a URL, the key does not count as issued, so the write is retried.
                (ready, previous.digest.clone(), None)
            }
            (Stage::Issued { ready, .. }, SecretState::Holds(digest)) => {
                (ready.clone(), Some(digest.to_hexadecimal()), self.url())
            }
            (Stage::Unchanged(ready) | Stage::Issued { ready, .. }, _) => {
                (ready.clone(), previous.digest.clone(), previous.url.clone())
            }
        };
        let values = [ready].into_iter().chain(self.conditions.iter().cloned());
        let status = ApiKeyStatus {
            observed_generation: self.key.metadata.generation,
            conditions: conditions(
                values,
                &previous.conditions,
                self.key.metadata.generation,
                now,
            ),
            digest,
            url,
            configuration: self.configuration.clone(),
            expires_at: self.key.expires_at().map(Time),
            last_used: self.last_used.map(Time).max(previous.last_used.clone()),
        };
        (status != previous).then_some(status)
    }

    fn url(&self) -> Option<String> {
        match &self.stage {
            Stage::Issued {
                urls: [http, _], ..
            } => Some(http.clone()),
            Stage::Withheld(_) | Stage::Unchanged(_) => None,
        }
    }

    fn owner(&self) -> Owner {
        Owner {
            reference: self.key.controller_owner_ref(&()).unwrap_or_default(),
            label: API_KEY_OF,
            app_id: self.key.spec.app_id.clone(),
        }
    }

    fn secret_with(&self, data: BTreeMap<String, ByteString>, version: Option<String>) -> Secret {
        let owner = self.owner();
        Secret {
            metadata: ObjectMeta {
                name: self.key.metadata.name.clone(),
                namespace: self.key.namespace(),
                resource_version: version,
                labels: Some([(owner.label.to_owned(), owner.app_id)].into()),
                owner_references: Some(vec![owner.reference]),
                ..ObjectMeta::default()
            },
            data: Some(data),
            ..Secret::default()
        }
    }

    fn name_taken(&self) -> ConditionValue {
        let message = format!(
            "Secret {} exists and does not belong to this key, so the key is not issued; delete the \
             key, and create it with another name",
            self.key.name_any(),
        );
        ConditionValue::new(READY, "False", Reason::SecretNameTaken, message)
    }
}
