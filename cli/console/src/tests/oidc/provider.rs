//! A fake OIDC provider that serves HTTPS. Each test chooses the ID token that the provider
//! returns.

use std::future::pending;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::IntoResponse;
use axum::{Json, Router};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use parking_lot::Mutex;
use serde_json::{Value, json};
use trilby_identity::{FileCertificate, Listener};

use crate::tests::spawn;

/// The responses of the provider, and the last token request that it received.
#[derive(Default)]
pub(super) struct FakeProvider {
    pub(super) metadata: Value,
    pub(super) keys: Value,
    /// The ID token to return. If it is empty, the code exchange fails.
    pub(super) id_token: String,
    /// The `Authorization` header and the body of the last token request.
    pub(super) token_request: Option<(String, String)>,
}

/// An ES256 signing key and its key ID.
pub(super) struct SigningKey {
    id: &'static str,
    pair: EcdsaKeyPair,
}

// === impl FakeProvider ===

impl FakeProvider {
    /// Starts a provider that publishes `key`, and writes its certificate to `ca.crt` in `folder`.
    /// Returns the issuer URL and the provider.
    pub(super) async fn start(folder: &Path, key: &SigningKey) -> (String, Arc<Mutex<Self>>) {
        let listener = listen(folder).await;
        let issuer = format!("https://{}", listener.address().unwrap());
        let provider = Arc::new(Mutex::new(Self {
            metadata: json!({
                "issuer": issuer,
                "authorization_endpoint": format!("{issuer}/authorize"),
                "token_endpoint": format!("{issuer}/token"),
                "jwks_uri": format!("{issuer}/keys"),
                "response_types_supported": ["code"],
                "subject_types_supported": ["public"],
                // The console must reject unsigned tokens even if the provider advertises them.
                "id_token_signing_alg_values_supported": ["ES256", "none"],
            }),
            keys: key.key_set(),
            ..Self::default()
        }));
        let router = Router::new().fallback(respond).with_state(provider.clone());
        spawn(trilby_net::http::serve(
            listener,
            router,
            1 << 16,
            pending(),
        ));
        (issuer, provider)
    }
}

async fn listen(folder: &Path) -> Listener {
    let generated = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let chain = folder.join("ca.crt");
    let key = folder.join("tls.key");
    std::fs::write(&chain, generated.cert.pem()).unwrap();
    std::fs::write(&key, generated.signing_key.serialize_pem()).unwrap();
    let certificate = FileCertificate::read(chain, key).await.unwrap();
    let tls = certificate.server(&[b"http/1.1"]).unwrap();
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    Listener::bind(&[address], Some(tls)).await.unwrap()
}

async fn respond(
    State(provider): State<Arc<Mutex<FakeProvider>>>,
    uri: Uri,
    headers: HeaderMap,
    body: String,
) -> impl IntoResponse {
    let mut provider = provider.lock();
    let response = match uri.path() {
        "/.well-known/openid-configuration" => provider.metadata.clone(),
        "/keys" => provider.keys.clone(),
        "/token" => {
            let authorization = headers[header::AUTHORIZATION].to_str().unwrap();
            provider.token_request = Some((authorization.to_owned(), body));
            if provider.id_token.is_empty() {
                let error = json!({"error": "invalid_client", "error_description": "trace 4711"});
                return (StatusCode::BAD_REQUEST, Json(error));
            }
            // Microsoft Entra ID sends `expires_in` as a string.
            json!({"access_token": "a", "token_type": "Bearer", "expires_in": "3599",
                "id_token": provider.id_token})
        }
        path => panic!("unexpected request for {path}"),
    };
    (StatusCode::OK, Json(response))
}

// === impl SigningKey ===

impl SigningKey {
    pub(super) fn generate(id: &'static str) -> Self {
        let pair = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap();
        Self { id, pair }
    }

    /// Returns a JWKS that contains only this key.
    pub(super) fn key_set(&self) -> Value {
        // An uncompressed point is a tag byte followed by both coordinates (SEC 1, section 2.3.3).
        let (x, y) = self.pair.public_key().as_ref()[1..].split_at(32);
        let [x, y] = [x, y].map(|coordinate| URL_SAFE_NO_PAD.encode(coordinate));
        json!({"keys": [{"kty": "EC", "crv": "P-256", "kid": self.id, "x": x, "y": y}]})
    }

    /// Returns a signed JWT with these claims.
    pub(super) fn sign(&self, claims: &Value) -> String {
        let input = signing_input(&json!({"alg": "ES256", "kid": self.id}), claims);
        let signature = self.pair.sign(&SystemRandom::new(), input.as_bytes());
        format!("{input}.{}", URL_SAFE_NO_PAD.encode(signature.unwrap()))
    }
}

/// Returns a JWT with `alg: none` and an empty signature.
pub(super) fn unsigned(claims: &Value) -> String {
    format!("{}.", signing_input(&json!({"alg": "none"}), claims))
}

fn signing_input(header: &Value, claims: &Value) -> String {
    let parts = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
    parts.join(".")
}
