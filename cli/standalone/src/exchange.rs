//! The exchange with which one host fetches confidential data from the health port of another (ADR 16).
//!
//! ```text
//! request:   client public key | HMAC(token, client public key)
//! response:  server public key | AES-GCM(HKDF(token, X25519 secret, both public keys), payload)
//! ```
//!
//! Both X25519 keys are ephemeral. An attacker who learns the token therefore cannot decrypt a
//! recorded exchange.

use std::net::SocketAddr;

use anyhow::{Context, Result};
use aws_lc_rs::{
    aead::{AES_256_GCM, Aad, LessSafeKey, Nonce},
    agreement::{self, PrivateKey, UnparsedPublicKey, X25519},
    error::Unspecified,
    hkdf::{HKDF_SHA256, Salt},
    hmac::{self, HMAC_SHA256},
};
use axum::http::StatusCode;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use serde::{Serialize, de::DeserializeOwned};
use sha2::{Digest, Sha256};
use tokio::task::spawn_blocking;
use zeroize::Zeroizing;

use crate::probe;

/// Size of a token, in bytes.
const TOKEN_SIZE: usize = 32;
/// Size of an X25519 public key, in bytes.
const PUBLIC_KEY_SIZE: usize = 32;
/// Domain separation labels, one for each use of a token.
const ID_LABEL: &[u8] = b"trilby-join id";
const DERIVE_LABEL: &[u8] = b"trilby-join derive";
const REQUEST_LABEL: &[u8] = b"trilby-join request";
const RESPONSE_LABEL: &[u8] = b"trilby-join response";

/// The secret that authenticates both hosts to each other.
pub(crate) struct Token(Zeroizing<[u8; TOKEN_SIZE]>);

/// The fetching host's side of one exchange.
struct Client<'t> {
    token: &'t Token,
    key: PrivateKey,
    public_key: Vec<u8>,
}

/// Runs a handler that reads files and calls [`Token::serve`]. The response to an unauthenticated client
/// has no details.
pub(crate) async fn handle(
    caller: SocketAddr,
    handler: impl FnOnce() -> Result<Vec<u8>> + Send + 'static,
) -> Result<Vec<u8>, StatusCode> {
    let result = spawn_blocking(handler).await;
    let result = result.unwrap_or_else(|error| Err(error.into()));
    result.map_err(|error| {
        tracing::debug!(%caller, error = format!("{error:#}"), "rejected the request of a host");
        StatusCode::NOT_FOUND
    })
}

// === impl Token ===

impl Token {
    pub(crate) fn generate() -> Self {
        Self(Zeroizing::new(rand::random()))
    }

    /// Returns the token that all holders of the private key `key` share.
    pub(crate) fn of_key(key: &[u8]) -> Self {
        Self(Zeroizing::new(Sha256::digest(key).into()))
    }

    /// Returns a token for one `purpose`. It reveals neither this token nor those of other purposes.
    pub(crate) fn derive(&self, purpose: &str) -> Self {
        let tag = hmac::sign(
            &self.mac_key(),
            &[DERIVE_LABEL, purpose.as_bytes()].concat(),
        );
        let mut bytes = Zeroizing::new([0; TOKEN_SIZE]);
        bytes.copy_from_slice(tag.as_ref());
        Self(bytes)
    }

    /// Fetches the value that [`Self::serve`] returns at `path`. Returns `None` if the host does not
    /// know this token.
    pub(crate) async fn fetch<T: DeserializeOwned>(
        &self,
        host: &str,
        port: u16,
        path: &str,
    ) -> Result<Option<T>> {
        let client = Client::new(self)?;
        let request = URL_SAFE_NO_PAD.encode(client.request());
        let response = probe::get(host, port, &format!("{path}/{request}")).await?;
        if !response.status().is_success() {
            return Ok(None);
        }
        let json = client.finish(response.body());
        let json =
            json.with_context(|| format!("failed to authenticate the response of {host}"))?;
        Ok(Some(serde_json::from_slice(&json)?))
    }

    /// Responds to the last path segment of [`Self::fetch`]. Calls `value` only if the client has this
    /// token.
    pub(crate) fn serve<T: Serialize>(
        &self,
        request: &str,
        value: impl FnOnce() -> Result<T>,
    ) -> Result<Vec<u8>> {
        let payload = || Ok(serde_json::to_vec(&value()?)?);
        self.respond(&URL_SAFE_NO_PAD.decode(request)?, payload)
    }

    /// Parses the output of [`Self::encode`].
    pub(crate) fn decode(text: &str) -> Option<Self> {
        let bytes = Zeroizing::new(URL_SAFE_NO_PAD.decode(text).ok()?);
        Some(Self(Zeroizing::new(bytes.as_slice().try_into().ok()?)))
    }

    pub(crate) fn encode(&self) -> String {
        URL_SAFE_NO_PAD.encode(*self.0)
    }

    /// Returns the token's public identifier, in hexadecimal.
    pub(crate) fn id(&self) -> String {
        let digest = Sha256::new().chain_update(ID_LABEL).chain_update(*self.0);
        hex::encode(digest.finalize())
    }

    /// Encrypts `payload` for the client that sent `request`. Fails unless that client has this token.
    fn respond(
        &self,
        request: &[u8],
        payload: impl FnOnce() -> Result<Vec<u8>>,
    ) -> Result<Vec<u8>> {
        let parts = request.split_at_checked(PUBLIC_KEY_SIZE);
        let (client, tag) = parts.context("the request is too short")?;
        hmac::verify(&self.mac_key(), &[REQUEST_LABEL, client].concat(), tag)?;
        let key = PrivateKey::generate(&X25519)?;
        let server = key.compute_public_key()?;
        let cipher = self.cipher(&key, client, [client, server.as_ref()])?;
        let mut text = payload()?;
        cipher.seal_in_place_append_tag(nonce(), Aad::empty(), &mut text)?;
        Ok([server.as_ref(), &text].concat())
    }

    fn mac_key(&self) -> hmac::Key {
        hmac::Key::new(HMAC_SHA256, &*self.0)
    }

    fn cipher(
        &self,
        own: &PrivateKey,
        peer: &[u8],
        [client, server]: [&[u8]; 2],
    ) -> Result<LessSafeKey, Unspecified> {
        let peer = UnparsedPublicKey::new(&X25519, peer);
        agreement::agree(own, peer, Unspecified, |secret| {
            let key = Salt::new(HKDF_SHA256, &*self.0).extract(secret);
            let context = [RESPONSE_LABEL, client, server];
            Ok(LessSafeKey::new(key.expand(&context, &AES_256_GCM)?.into()))
        })
    }
}

// === impl Client ===

impl<'t> Client<'t> {
    fn new(token: &'t Token) -> Result<Self> {
        let key = PrivateKey::generate(&X25519)?;
        let public_key = key.compute_public_key()?.as_ref().to_vec();
        Ok(Self {
            token,
            key,
            public_key,
        })
    }

    fn request(&self) -> Vec<u8> {
        let message = [REQUEST_LABEL, &self.public_key].concat();
        let tag = hmac::sign(&self.token.mac_key(), &message);
        [&self.public_key, tag.as_ref()].concat()
    }

    /// Decrypts the payload. Returns `None` unless the response is meant for this client and comes
    /// from a host that knows the token.
    fn finish(self, response: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let (server, text) = response.split_at_checked(PUBLIC_KEY_SIZE)?;
        let cipher = self
            .token
            .cipher(&self.key, server, [&self.public_key, server])
            .ok()?;
        let mut text = Zeroizing::new(text.to_vec());
        let payload = cipher
            .open_in_place(nonce(), Aad::empty(), &mut text)
            .ok()?;
        Some(Zeroizing::new(payload.to_vec()))
    }
}

/// Returns the constant AES-GCM nonce. A constant is safe, because each key encrypts only one
/// message.
fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; 12])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[expect(clippy::unnecessary_wraps, reason = "has the type of a payload")]
    fn keys() -> Result<Vec<u8>> {
        Ok(b"keys".into())
    }

    #[test]
    fn the_token_does_not_decrypt_a_recorded_exchange() {
        let token = Token::generate();
        let client = Client::new(&token).unwrap();
        let response = token.respond(&client.request(), keys).unwrap();
        let eavesdropper = Client {
            public_key: client.public_key.clone(),
            ..Client::new(&token).unwrap()
        };
        assert!(eavesdropper.finish(&response).is_none());
        assert_eq!(**client.finish(&response).unwrap(), *b"keys");
    }

    #[test]
    fn the_server_rejects_a_client_without_the_token() {
        let token = Token::generate();
        let other = Token::generate();
        let genuine = Client::new(&token).unwrap().request();
        let attacker = Client::new(&other).unwrap();
        let swapped = [&attacker.public_key, &genuine[PUBLIC_KEY_SIZE..]].concat();
        for request in [attacker.request(), swapped, Vec::new()] {
            assert!(token.respond(&request, keys).is_err());
        }
    }

    #[test]
    fn the_client_rejects_a_server_without_the_token() {
        let token = Token::generate();
        let other = Token::generate();
        let client = Client::new(&token).unwrap();
        let resigned = Client {
            public_key: client.public_key.clone(),
            ..Client::new(&other).unwrap()
        };
        let forged = other.respond(&resigned.request(), keys).unwrap();
        assert!(client.finish(&forged).is_none());
    }
}
