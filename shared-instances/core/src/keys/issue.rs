//! Builds the Secret and the status of one API key.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use k8s_openapi::jiff::Timestamp;
use kube_core::{Resource as _, ResourceExt};
use trilby_crds::api_key::{ApiKey, ApiKeyStatus, READY};
use trilby_diagnostics::Reason;
use trilby_model::shared::key::{self, API_TOKEN, GRPC_ENDPOINT, HTTP_ENDPOINT, TokenDigest};

use crate::condition::{ConditionValue, conditions};
use crate::registry::observed::ObservedObject;
use crate::tokens::ENTROPY_BYTES;

/// The desired state of one API key.
#[derive(Clone, Debug)]
pub struct KeyPlan {
    /// The key as it was observed.
    pub key: ApiKey,
    pub(super) stage: Stage,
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
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecretState {
    /// The Secret was not read.
    NotRead,
    /// A Secret with the key's name exists, but does not belong to the key.
    NameTaken,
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
    /// Apply the Secret, which already belongs to the key.
    Apply(Secret),
}

// === impl KeyPlan ===

impl KeyPlan {
    /// Returns true if the key should have a Secret.
    pub fn has_secret(&self) -> bool {
        matches!(self.stage, Stage::Issued { .. })
    }

    /// Returns true if the key's status shows that the Secret was written with the current URLs.
    pub fn is_issued(&self) -> bool {
        let status = self.key.status.as_ref();
        status.is_some_and(|status| status.digest.is_some() && status.url == self.url())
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
        if existing.is_some_and(|secret| !self.owns(secret)) {
            return (SecretStep::Keep, SecretState::NameTaken);
        }
        let namespace = self.key.namespace().unwrap_or_default();
        let app_id = &self.key.spec.app_id;
        let data = existing.and_then(|secret| secret.data.as_ref());
        let token = data.and_then(|data| String::from_utf8(data.get(API_TOKEN)?.0.clone()).ok());
        let token = token.filter(|token| key::app_of_token(token) == Some((&namespace, app_id)));
        let token = token.unwrap_or_else(|| key::token(&namespace, app_id, random));
        let desired: BTreeMap<_, _> = [
            (HTTP_ENDPOINT, http),
            (GRPC_ENDPOINT, grpc),
            (API_TOKEN, &token),
        ]
        .map(|(name, value)| (name.to_owned(), ByteString(value.clone().into_bytes())))
        .into();
        let step = match existing {
            None => SecretStep::Create(self.secret_with(desired)),
            Some(_) if data == Some(&desired) => SecretStep::Keep,
            Some(_) => SecretStep::Apply(self.secret_with(desired)),
        };
        (step, SecretState::Holds(TokenDigest::of(token.as_bytes())))
    }

    /// Returns the key's new status, or `None` if the status is up to date.
    pub fn status(&self, secret: SecretState, now: Timestamp) -> Option<ApiKeyStatus> {
        let previous = self.key.status.clone().unwrap_or_default();
        let (ready, digest, url) = match (&self.stage, secret) {
            (Stage::Withheld(ready), _) => (ready.clone(), None, None),
            (Stage::Issued { .. }, SecretState::NameTaken) => (self.name_taken(), None, None),
            (Stage::Issued { ready, .. }, SecretState::Holds(digest)) => {
                (ready.clone(), Some(digest.to_hexadecimal()), self.url())
            }
            (Stage::Unchanged(ready) | Stage::Issued { ready, .. }, _) => {
                (ready.clone(), previous.digest.clone(), previous.url.clone())
            }
        };
        let values = [ready].into_iter().chain(self.conditions.iter().cloned());
        let status = ApiKeyStatus {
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

    fn owns(&self, secret: &Secret) -> bool {
        let owner = ObservedObject::of(&secret.metadata).and_then(|secret| secret.owner);
        owner.is_some_and(|owner| Some(&*owner) == self.key.metadata.uid.as_deref())
    }

    fn secret_with(&self, data: BTreeMap<String, ByteString>) -> Secret {
        Secret {
            metadata: ObjectMeta {
                name: self.key.metadata.name.clone(),
                namespace: self.key.namespace(),
                owner_references: self.key.controller_owner_ref(&()).map(|owner| vec![owner]),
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
