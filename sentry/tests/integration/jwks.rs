//! Tests for loading the JWKS from a URL, a file or the Configuration.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use anyhow::Result;
use axum::{Router, response::Redirect, routing::get};
use jiff::Timestamp;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::ServerConfig;
use rustls_pki_types::PrivateKeyDer;
use serde_json::json;
use tempfile::TempDir;
use trilby_identity::Listener;
use trilby_identity_core::SpiffeId;
use trilby_proto::sentry::v1::ca_server::Ca as _;
use trilby_runtime::CapturedLog;
use trilby_sentry::{jwks::Jwks, random::SystemRandom};
use trilby_sentry_core::{
    Random as _, key, key_source::KeySource, settings::Method, validator::SigningCaller,
};
use trilby_test_process::Wait;

use crate::{
    cluster::config,
    server::{request, signer},
};

const SENTRY: &str = "spiffe://localhost/ns/default/dapr-sentry";

/// A valid token and the key set of its issuer.
struct Issuer {
    token: String,
    set: String,
}

fn issuer() -> Issuer {
    use jsonwebtoken::{Algorithm, EncodingKey, Header, encode, jwk::Jwk};
    let mut seed = [0; 32];
    SystemRandom.fill(&mut seed).unwrap();
    let key = EncodingKey::from_ed_der(&key::ed25519_pkcs8(&seed));
    let mut header = Header::new(Algorithm::EdDSA);
    header.kid = Some("k".to_owned());
    let claims = json!({"sub": "spiffe://public/ns/default/myapp", "aud": SENTRY,
        "exp": Timestamp::now().as_second() + 60});
    let mut jwk = json!(Jwk::from_encoding_key(&key, Algorithm::EdDSA).unwrap());
    jwk["kid"] = json!("k");
    Issuer {
        token: encode(&header, &claims, &key).unwrap(),
        set: json!({"keys": [jwk]}).to_string(),
    }
}

fn options(source: &str, ca_certificate: &str) -> KeySource {
    let options = [("source", source), ("cacertificate", ca_certificate)];
    let to_owned = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
    KeySource::read(
        &options
            .into_iter()
            .map(to_owned)
            .collect::<BTreeMap<_, _>>(),
    )
    .unwrap()
}

fn authenticate(jwks: &Jwks, token: &str) -> Result<()> {
    let caller = SigningCaller {
        app_id: "myapp",
        namespace: "default",
        trust_domain: "",
        signing_request: b"csr",
    };
    jwks.validate(&caller, token).map(|_| ())
}

async fn open(options: KeySource) -> Result<Jwks> {
    let opened = Jwks::open(options, SpiffeId::new(SENTRY).unwrap()).await;
    opened.map(|(jwks, _)| jwks)
}

/// Opens a JWKS validator and spawns its refresher.
async fn open_with_refresh(options: KeySource) -> Jwks {
    let opened = Jwks::open(options, SpiffeId::new(SENTRY).unwrap()).await;
    let (jwks, refresher) = opened.unwrap();
    tokio::spawn(refresher.run());
    jwks
}

async fn until_accepted(jwks: &Jwks, token: &str) {
    let wait = Wait::new("the token is accepted", Duration::from_secs(10));
    let is_accepted = async || authenticate(jwks, token).is_ok();
    wait.every(Duration::from_millis(10))
        .holds(is_accepted)
        .await
        .unwrap();
}

/// Serves `routes` on a free port of `localhost`, over TLS if `tls` is given. Returns the port.
async fn serve(routes: Router, tls: Option<Arc<ServerConfig>>) -> u16 {
    let listener = Listener::bind(&["127.0.0.1:0".parse().unwrap()], tls).await;
    let listener = listener.unwrap();
    let port = listener.address().unwrap().port();
    let never = std::future::pending();
    tokio::spawn(trilby_net::http::serve(listener, routes, 0, never));
    port
}

/// Returns a TLS server configuration for `localhost` and a root certificate as PEM. The root
/// certificate is newly generated and signs the server's certificate.
fn certificate() -> (Arc<ServerConfig>, String) {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let root = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let key = KeyPair::generate().unwrap();
    let params = CertificateParams::new(["localhost".to_owned()]).unwrap();
    let chain = vec![params.signed_by(&key, &root).unwrap().der().clone()];
    let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
    let config =
        ServerConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth();
    let config = config.with_single_cert(chain, key);
    (Arc::new(config.unwrap()), root.pem())
}

fn routes(set: &str) -> Router {
    let set = set.to_owned();
    Router::new()
        .route("/keys", get(async || set))
        .route("/moved", get(async || Redirect::temporary("/keys")))
        .route("/round", get(async || Redirect::temporary("/round")))
        .route("/page", get(async || "hello"))
}

#[tokio::test]
async fn trusts_only_the_inline_key_set() {
    let own = issuer();
    let other = issuer();
    let jwks = open(options(&own.set, "")).await.unwrap();
    authenticate(&jwks, &own.token).unwrap();
    let error = authenticate(&jwks, &other.token).unwrap_err();
    assert!(error.to_string().contains("could not verify message"));
    let open_error = async |source| open(options(source, "")).await.unwrap_err().to_string();
    assert!(open_error("").await.ends_with("is empty"));
    assert!(open_error("/no/such/file").await.contains("must be a URL"));
}

#[tokio::test]
async fn accepts_files_as_editors_save_them() {
    let issuer = issuer();
    let folder = TempDir::new().unwrap();
    let file = folder.path().join("keys.json");
    std::fs::write(&file, format!("\u{feff}{}\r\n", issuer.set)).unwrap();
    let jwks = open(options(file.to_str().unwrap(), "")).await.unwrap();
    let token = &issuer.token;
    for saved in [format!("{token}\n"), format!("\u{feff}{token}\r\n")] {
        authenticate(&jwks, &saved).unwrap();
    }
}

#[tokio::test]
async fn logs_why_a_token_is_rejected_but_tells_the_caller_less() {
    let log = CapturedLog::start();
    let folder = TempDir::new().unwrap();
    let mut signer = signer(&folder, Some(Method::Jwks), config()).await;
    signer.validators.jwks = Some(open(options(&issuer().set, "")).await.unwrap());
    for (token, cause) in [
        (issuer().token, "signature is invalid"),
        ("hunter2".into(), "not a JWT"),
    ] {
        let mut request = request(&rcgen::PKCS_ED25519);
        request.token.clone_from(&token);
        let status = signer
            .sign_certificate(tonic::Request::new(request))
            .await
            .unwrap_err();
        assert!(!status.message().contains(cause), "{status}");
        let line = log.find_all("rejected token").pop().unwrap();
        assert!(line["reason"].as_str().unwrap().contains(cause), "{line}");
        assert_eq!(line["app_id"], "myapp");
        assert!(!log.text().contains(&token));
    }
}

#[tokio::test]
async fn fetches_only_from_trusted_servers() {
    trilby_identity::install_crypto_provider();
    let issuer = issuer();
    let (tls, root) = certificate();
    let port = serve(routes(&issuer.set), Some(tls)).await;
    let url = |path: &str| format!("https://localhost:{port}{path}");
    let folder = TempDir::new().unwrap();
    let file = folder.path().join("ca.pem");
    std::fs::write(&file, &root).unwrap();
    for (path, ca) in [
        ("/keys", root.as_str()),
        ("/moved", &root),
        ("/keys", file.to_str().unwrap()),
    ] {
        let jwks = open(options(&url(path), ca)).await.unwrap();
        authenticate(&jwks, &issuer.token).unwrap();
    }
    let (_, foreign) = certificate();
    for (path, ca) in [
        ("/keys", ""),
        ("/keys", foreign.as_str()),
        ("/keys", "/no/such/file"),
        ("/page", &root),
        ("/lost", &root),
        ("/round", &root),
    ] {
        let result = open(options(&url(path), ca)).await;
        assert!(result.is_err(), "{path}");
    }
}

#[tokio::test]
async fn times_out_on_unresponsive_server() {
    let silent = Router::new().route("/", get(std::future::pending::<()>));
    let port = serve(silent, None).await;
    let mut options = options(&format!("http://localhost:{port}/"), "");
    options.timeout = Duration::from_millis(50);
    let error = format!("{:#}", open(options).await.unwrap_err());
    assert!(error.contains("no response within 50ms"), "{error}");
}

#[tokio::test]
async fn reloads_file_and_keeps_keys_when_it_is_invalid() {
    let old = issuer();
    let new = issuer();
    let folder = TempDir::new().unwrap();
    let file = folder.path().join("keys.json");
    std::fs::write(&file, &old.set).unwrap();
    let jwks = open_with_refresh(options(file.to_str().unwrap(), "")).await;
    authenticate(&jwks, &old.token).unwrap();
    std::fs::write(&file, "garbage").unwrap();
    tokio::time::sleep(Duration::from_millis(1500)).await;
    authenticate(&jwks, &old.token).unwrap();
    std::fs::write(&file, &new.set).unwrap();
    until_accepted(&jwks, &new.token).await;
    assert!(authenticate(&jwks, &old.token).is_err());
}

#[tokio::test]
async fn refreshes_fetched_key_set() {
    let old = issuer();
    let new = issuer();
    let served = Arc::new(arc_swap::ArcSwap::from_pointee(old.set.clone()));
    let body = Arc::clone(&served);
    let routes = Router::new().route("/", get(async move || body.load().to_string()));
    let port = serve(routes, None).await;
    let mut options = options(&format!("http://localhost:{port}/"), "");
    options.min_refresh = Duration::from_millis(30);
    let jwks = open_with_refresh(options).await;
    authenticate(&jwks, &old.token).unwrap();
    served.store(Arc::new(new.set.clone()));
    until_accepted(&jwks, &new.token).await;
}
