//! The annotations in which an `ApiKey` records the facts that must survive a restore, which drops
//! its status (`docs/adr/0021`).
//!
//! A user who may change the key can forge them. They therefore only decide whether a token in the
//! key's Secret is kept, and never grant anything themselves.

use kube_core::ResourceExt;
use serde_json::{Value, json};
use trilby_crds::api_key::{ApiKey, CREATED_AT};
use trilby_model::shared::key::TokenDigest;

/// Annotation with the digest of the key's token.
const DIGEST: &str = "trilby.dev/token-digest";
/// Annotation with the name of the Configuration that restricts the key.
const RESTRICTED_BY: &str = "trilby.dev/restricted-by";

/// Returns true if the key was restored from a backup, and has not been issued since.
pub(crate) fn is_restored(key: &ApiKey) -> bool {
    let digest = key
        .status
        .as_ref()
        .and_then(|status| status.digest.as_ref());
    key.first_created() < key.created() && digest.is_none()
}

pub(super) fn digest(key: &ApiKey) -> Option<TokenDigest> {
    TokenDigest::parse(key.annotations().get(DIGEST)?)
}

pub(super) fn configuration(key: &ApiKey) -> Option<&str> {
    key.annotations().get(RESTRICTED_BY).map(String::as_str)
}

/// Returns the JSON merge patch that updates the record, or `None` if the record is up to date. The
/// patch fails for a newer key of the same name.
pub(super) fn patch(
    key: &ApiKey,
    digest: TokenDigest,
    configuration: Option<&str>,
) -> Option<Value> {
    let annotations = [
        (CREATED_AT, Some(key.first_created().to_string())),
        (DIGEST, Some(digest.to_hexadecimal())),
        (RESTRICTED_BY, configuration.map(str::to_owned)),
    ];
    let changes: Value = annotations
        .into_iter()
        .filter(|(name, value)| key.annotations().get(*name) != value.as_ref())
        .collect();
    (changes != json!({})).then(|| json!({"metadata": {"uid": key.uid(), "annotations": changes}}))
}
