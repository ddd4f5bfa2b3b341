//! Reconciles the JWT signing key and the JWKS with the store.

use super::{Entries, Inputs, Names, Writes};
use crate::{Error, Result, jwt};

/// Returns the JWT signer and the entries that must be added to the store. If JWT SVIDs are
/// disabled, any stored signing key and JWKS are still validated.
pub(super) fn decide(
    store: &Entries,
    names: &Names,
    inputs: &Inputs<'_>,
) -> Result<(Option<jwt::Signer>, Writes)> {
    let key = store.get(&names.jwt_key);
    let key_set = store.get(&names.key_set);
    let stored = key.zip(key_set).map(|(key, key_set)| jwt::Parts {
        key: key.clone(),
        key_set: key_set.to_vec(),
    });
    let Some(options) = &inputs.config.tokens else {
        if let Some(parts) = stored {
            jwt::check(&parts, inputs.config.key_id.as_deref())?;
        } else if let Some(key) = key {
            jwt::SigningKey::from_pem(key)?;
        }
        return Ok((None, Vec::new()));
    };
    let in_use = inputs.in_use.and_then(|ca| ca.tokens.as_ref());
    let parts = match (stored, key, in_use) {
        (Some(parts), ..) => parts,
        (None, Some(key), _) => jwt::complete(key.clone(), options)?,
        _ if key_set.is_some() => return Err(Error::NoJwtKey(names.jwt_key.clone())),
        (None, None, Some(signer)) => signer.parts.clone(),
        (None, None, None) => jwt::generate(options, inputs.random)?,
    };
    // Never rewrite an existing signing key, not even with the same contents.
    let new_key = key
        .is_none()
        .then(|| (names.jwt_key.clone(), parts.key.clone()));
    let new_set = (names.key_set.clone(), parts.key_set.clone().into());
    let new_set = key_set.is_none().then_some(new_set);
    let signer = jwt::Signer::load(parts, options.clone())?;
    Ok((Some(signer), new_key.into_iter().chain(new_set).collect()))
}
