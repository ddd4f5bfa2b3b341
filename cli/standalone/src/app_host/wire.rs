//! The encoding and the authentication that a server and an app host agree on.

use std::path::Path;

use anyhow::Result;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use serde::{Serialize, de::DeserializeOwned};

use crate::{exchange::Token, tokens};

/// The path of the endpoint for app hosts.
pub(super) const PATH: &str = "/app-hosts";

/// Encodes a value as a segment of a URL's path.
pub(super) fn encode(value: &impl Serialize) -> Result<String> {
    Ok(URL_SAFE_NO_PAD.encode(serde_json::to_vec(value)?))
}

/// Returns the secret that the server with this data directory expects for an encoded grant.
pub(super) fn secret(data: &Path, grant: &str) -> Result<Token> {
    Ok(tokens::shared_secret(data)?.derive(PATH).derive(grant))
}

pub(super) fn decode<T: DeserializeOwned>(segment: &str) -> Result<T> {
    Ok(serde_json::from_slice(&URL_SAFE_NO_PAD.decode(segment)?)?)
}
