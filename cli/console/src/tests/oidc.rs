//! Tests of single sign-on against a provider that can return invalid responses.

mod provider;

use std::collections::{BTreeMap, BTreeSet};

use base64::{Engine, engine::general_purpose::STANDARD};
use parking_lot::Mutex;
use tempfile::TempDir;
use trilby_console_core::ClaimRules;
use trilby_runtime::now;

use super::*;
use crate::oidc::{Oidc, Provider};
use crate::sessions::sha256;
use provider::{FakeProvider, SigningKey, unsigned};

/// A console and its OIDC provider.
struct SingleSignOn {
    router: Router,
    issuer: String,
    provider: Arc<Mutex<FakeProvider>>,
    key: SigningKey,
    credentials: TempDir,
}

/// A login that a browser has started.
struct Login {
    cookie: String,
    /// Query parameters of the authorization URL.
    query: BTreeMap<String, String>,
    /// Claims of a valid ID token for this login.
    claims: Value,
}

impl SingleSignOn {
    async fn new() -> Self {
        trilby_identity::install_crypto_provider();
        let credentials = TempDir::new().unwrap();
        let key = SigningKey::generate("first");
        std::fs::write(credentials.path().join("client-secret"), "secret").unwrap();
        let (issuer, provider) = FakeProvider::start(credentials.path(), &key).await;
        let mut console = Fixture::new().await.console;
        console.oidc = Some(Arc::new(Provider::new(Oidc {
            issuer: issuer.clone(),
            client_id: "console".to_owned(),
            rules: ClaimRules {
                username_claim: "email".to_owned(),
                groups_claim: "roles".to_owned(),
                prefix: String::new(),
            },
            scopes: "openid email".to_owned(),
            redirect_url: "https://console.example/oidc-callback".to_owned(),
            credentials: credentials.path().to_owned(),
        })));
        let router = routes::with_login(console);
        Self {
            router,
            issuer,
            provider,
            key,
            credentials,
        }
    }

    async fn begin(&self) -> Login {
        let response = get(&self.router, "/oidc-login", &[]).await;
        assert_eq!(
            response.status(),
            StatusCode::SEE_OTHER,
            "{}",
            text(response).await
        );
        let url = response.headers()[header::LOCATION].to_str().unwrap();
        let query = parse_form(url.split_once('?').unwrap().1);
        let issued = now().as_second();
        let claims = json!({
            "iss": self.issuer, "aud": "console", "iat": issued, "exp": issued + 600,
            "nonce": query["nonce"], "sub": "1", "email": "ann", "roles": ["team"],
        });
        let cookie = cookie(&response);
        Login {
            cookie,
            query,
            claims,
        }
    }

    /// Sends the callback of `login`. The provider returns `id_token` in the code exchange.
    async fn finish(&self, login: &Login, id_token: String) -> Response<Body> {
        self.provider.lock().id_token = id_token;
        let path = format!("/oidc-callback?code=c&state={}", login.query["state"]);
        get(&self.router, &path, &[("cookie", &login.cookie)]).await
    }

    /// Runs a whole login with valid claims that are signed with `key`.
    async fn log_in(&self, key: &SigningKey) -> Response<Body> {
        let login = self.begin().await;
        self.finish(&login, key.sign(&login.claims)).await
    }

    /// Asserts that `response` sets a session cookie for a user who can see only `shop`.
    async fn assert_logged_in(&self, response: Response<Body>) {
        assert_eq!(
            response.status(),
            StatusCode::OK,
            "{}",
            text(response).await
        );
        let cookie = cookie(&response);
        let page = text(get(&self.router, "/apps", &[("cookie", &cookie)]).await).await;
        assert!(page.contains("cart") && !page.contains("bank"), "{page}");
    }
}

fn cookie(response: &Response<Body>) -> String {
    let header = response.headers()[header::SET_COOKIE].to_str().unwrap();
    header.split(';').next().unwrap().to_owned()
}

fn parse_form(form: &str) -> BTreeMap<String, String> {
    form_urlencoded::parse(form.as_bytes())
        .into_owned()
        .collect()
}

/// Asserts that `response` sets no cookie and reports `reason`.
async fn assert_rejected(response: Response<Body>, reason: &str) {
    assert_eq!(response.status(), StatusCode::UNAUTHORIZED);
    assert!(!response.headers().contains_key(header::SET_COOKIE));
    let page = text(response).await;
    assert!(page.contains(reason), "{page}");
}

#[tokio::test]
async fn login_uses_independent_state_nonce_and_verifier() {
    let sso = SingleSignOn::new().await;
    let login = sso.begin().await;
    let response = sso.finish(&login, sso.key.sign(&login.claims)).await;
    sso.assert_logged_in(response).await;
    let (_, body) = sso.provider.lock().token_request.take().unwrap();
    let query = &login.query;
    let verifier = &parse_form(&body)["code_verifier"];
    assert_eq!(query["scope"], "openid email");
    assert_eq!(query["code_challenge"], sha256(verifier));
    let secrets = [&query["state"], &query["nonce"], verifier];
    let values = secrets.map(|secret| [secret.clone(), sha256(secret)]);
    assert_eq!(BTreeSet::from_iter(values.concat()).len(), 6);
}

#[rstest]
#[case::additional_audience("aud", json!(["other", "console"]))]
#[case::own_authorized_party("azp", json!("console"))]
#[case::verified_email("email_verified", json!(true))]
#[case::string_boolean("phone_number_verified", json!("true"))]
#[case::rfc3339_timestamp("updated_at", json!("2026-01-01T00:00:00Z"))]
#[tokio::test]
async fn accepts_claim(#[case] claim: &str, #[case] value: Value) {
    let sso = SingleSignOn::new().await;
    let mut login = sso.begin().await;
    login.claims[claim] = value;
    let response = sso.finish(&login, sso.key.sign(&login.claims)).await;
    sso.assert_logged_in(response).await;
}

#[rstest]
#[case::wrong_issuer("iss", json!("https://other.example"), "Invalid issuer")]
#[case::wrong_audience("aud", json!("other"), "Invalid audiences")]
#[case::wrong_authorized_party("azp", json!("other"), "azp claim")]
#[case::expired("exp", json!(1), "ID token expired")]
#[case::no_expiry("exp", json!(null), "Failed to parse")]
#[case::wrong_nonce("nonce", json!("other"), "nonce mismatch")]
#[case::no_nonce("nonce", json!(null), "missing nonce")]
#[case::unverified_email("email_verified", json!(false), "email_verified claim")]
#[tokio::test]
async fn rejects_claim(#[case] claim: &str, #[case] value: Value, #[case] reason: &str) {
    let sso = SingleSignOn::new().await;
    let mut login = sso.begin().await;
    login.claims[claim] = value;
    let response = sso.finish(&login, sso.key.sign(&login.claims)).await;
    assert_rejected(response, reason).await;
}

#[tokio::test]
async fn rejects_wrong_signature() {
    let sso = SingleSignOn::new().await;
    let forged = SigningKey::generate("first");
    assert_rejected(sso.log_in(&forged).await, "Crypto error").await;
}

#[tokio::test]
async fn rejects_unsigned_token() {
    let sso = SingleSignOn::new().await;
    let login = sso.begin().await;
    let response = sso.finish(&login, unsigned(&login.claims)).await;
    assert_rejected(response, "No signature found").await;
}

#[tokio::test]
async fn rejects_wrong_state_before_the_code_exchange() {
    let sso = SingleSignOn::new().await;
    let mut login = sso.begin().await;
    let other = sso.begin().await;
    login.query = other.query;
    let response = sso.finish(&login, sso.key.sign(&login.claims)).await;
    assert_rejected(response, "another browser").await;
    assert!(sso.provider.lock().token_request.is_none());
}

#[tokio::test]
async fn shows_only_the_code_of_a_provider_error() {
    let sso = SingleSignOn::new().await;
    let page = text(sso.finish(&sso.begin().await, String::new()).await).await;
    assert!(
        page.contains("invalid_client") && !page.contains("4711"),
        "{page}"
    );
}

#[tokio::test]
async fn follows_change_of_signing_algorithm() {
    let sso = SingleSignOn::new().await;
    let algorithms = "id_token_signing_alg_values_supported";
    sso.provider.lock().metadata[algorithms] = json!(["RS256"]);
    assert_eq!(
        sso.log_in(&sso.key).await.status(),
        StatusCode::UNAUTHORIZED
    );
    sso.provider.lock().metadata[algorithms] = json!(["ES256"]);
    sso.assert_logged_in(sso.log_in(&sso.key).await).await;
}

#[tokio::test]
async fn follows_rotation_of_signing_key_and_client_secret() {
    let sso = SingleSignOn::new().await;
    sso.assert_logged_in(sso.log_in(&sso.key).await).await;
    let key = SigningKey::generate("second");
    sso.provider.lock().keys = key.key_set();
    std::fs::write(sso.credentials.path().join("client-secret"), "new").unwrap();
    sso.assert_logged_in(sso.log_in(&key).await).await;
    let (authorization, _) = sso.provider.lock().token_request.take().unwrap();
    assert_eq!(
        authorization,
        format!("Basic {}", STANDARD.encode("console:new"))
    );
    assert_rejected(sso.log_in(&sso.key).await, "No matching key").await;
}

#[rstest]
#[case::wrong_issuer("issuer", "https://other.example".into(), "unexpected issuer")]
#[case::plaintext_keys("jwks_uri", "http://127.0.0.1/".into(), "not an https://")]
#[case::plaintext_login("authorization_endpoint", "http://127.0.0.1/".into(), "not an https://")]
#[case::oversized("padding", "x".repeat(1 << 20), "length limit exceeded")]
#[tokio::test]
async fn rejects_metadata(#[case] field: &str, #[case] value: String, #[case] reason: &str) {
    let sso = SingleSignOn::new().await;
    sso.provider.lock().metadata[field] = value.into();
    assert_rejected(get(&sso.router, "/oidc-login", &[]).await, reason).await;
}

#[tokio::test]
async fn rejects_plaintext_token_endpoint() {
    let sso = SingleSignOn::new().await;
    sso.provider.lock().metadata["token_endpoint"] = json!("http://127.0.0.1/");
    assert_rejected(sso.log_in(&sso.key).await, "not an https://").await;
}
