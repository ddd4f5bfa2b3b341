//! The key exchange between a joining host and an existing host (ADR 16).
//!
//! ```text
//! request:   client public key | HMAC(token, client public key)
//! response:  server public key | AES-GCM(HKDF(token, X25519 secret, both public keys), payload)
//! ```
//!
//! Both X25519 keys are ephemeral. An attacker who learns the token therefore cannot decrypt a
//! recorded exchange.

use anyhow::{Context, Result};
use aws_lc_rs::{
    aead::{AES_256_GCM, Aad, LessSafeKey, Nonce},
    agreement::{self, PrivateKey, UnparsedPublicKey, X25519},
    error::Unspecified,
    hkdf::{HKDF_SHA256, Salt},
    hmac::{self, HMAC_SHA256},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

/// Size of a token, in bytes.
const TOKEN_SIZE: usize = 32;
/// Size of an X25519 public key, in bytes.
const PUBLIC_KEY_SIZE: usize = 32;
/// Domain separation labels, one for each use of a token: the token ID, the request and the
/// response.
const ID_LABEL: &[u8] = b"trilby-join id";
const REQUEST_LABEL: &[u8] = b"trilby-join request";
const RESPONSE_LABEL: &[u8] = b"trilby-join response";

/// The secret that authenticates both hosts to each other.
pub(super) struct Token(Zeroizing<[u8; TOKEN_SIZE]>);

/// The joining host's side of one exchange.
pub(super) struct Client<'t> {
    token: &'t Token,
    key: PrivateKey,
    public_key: Vec<u8>,
}

// === impl Token ===

impl Token {
    pub(super) fn generate() -> Self {
        Self(Zeroizing::new(rand::random()))
    }

    /// Parses the output of [`Self::encode`].
    pub(super) fn decode(text: &str) -> Option<Self> {
        let bytes = Zeroizing::new(URL_SAFE_NO_PAD.decode(text).ok()?);
        Some(Self(Zeroizing::new(bytes.as_slice().try_into().ok()?)))
    }

    pub(super) fn encode(&self) -> String {
        URL_SAFE_NO_PAD.encode(*self.0)
    }

    /// Returns the token's public identifier, in hexadecimal.
    pub(super) fn id(&self) -> String {
        let digest = Sha256::new().chain_update(ID_LABEL).chain_update(*self.0);
        format!("{:x}", digest.finalize())
    }

    /// Encrypts `payload` for the client that sent `request`. Fails unless that client has this token.
    pub(super) fn respond(&self, request: &[u8], payload: &[u8]) -> Result<Vec<u8>> {
        let parts = request.split_at_checked(PUBLIC_KEY_SIZE);
        let (client, tag) = parts.context("the request is too short")?;
        hmac::verify(&self.mac_key(), &[REQUEST_LABEL, client].concat(), tag)?;
        let key = PrivateKey::generate(&X25519)?;
        let server = key.compute_public_key()?;
        let cipher = self.cipher(&key, client, [client, server.as_ref()])?;
        let mut text = payload.to_vec();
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
    pub(super) fn new(token: &'t Token) -> Result<Self> {
        let key = PrivateKey::generate(&X25519)?;
        let public_key = key.compute_public_key()?.as_ref().to_vec();
        Ok(Self {
            token,
            key,
            public_key,
        })
    }

    pub(super) fn request(&self) -> Vec<u8> {
        let message = [REQUEST_LABEL, &self.public_key].concat();
        let tag = hmac::sign(&self.token.mac_key(), &message);
        [&self.public_key, tag.as_ref()].concat()
    }

    /// Decrypts the payload. Returns `None` unless the response is meant for this client and comes
    /// from a host that knows the token.
    pub(super) fn finish(self, response: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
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

    #[test]
    fn the_token_does_not_decrypt_a_recorded_exchange() {
        let token = Token::generate();
        let client = Client::new(&token).unwrap();
        let response = token.respond(&client.request(), b"keys").unwrap();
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
            assert!(token.respond(&request, b"keys").is_err());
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
        let forged = other.respond(&resigned.request(), b"keys").unwrap();
        assert!(client.finish(&forged).is_none());
    }
}
