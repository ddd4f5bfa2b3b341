//! Tests for the responses, status codes and error messages of `SignCertificate`.

use std::sync::Arc;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use proptest::prelude::*;
use prost::Message as _;
use rcgen::{CertificateParams, KeyPair};
use serde_json::{Value, json};
use tempfile::TempDir;
use tonic::{Code, Request, Status};
use trilby_config::GoDuration;
use trilby_identity_core::TrustDomain;
use trilby_proto::sentry::v1::{
    SignCertificateRequest, SignCertificateResponse, ca_server::Ca as _,
};
use trilby_sentry::{metrics::Metrics, server::Signer, validators::Validators};
use trilby_sentry_core::{CaConfig, Validity, jwt, pem, settings::Method};

use crate::cluster::{config, open_files};

pub(crate) async fn signer(folder: &TempDir, default: Option<Method>, config: CaConfig) -> Signer {
    Signer {
        authority: Arc::new(open_files(folder, config).await.unwrap()),
        validators: Validators {
            default,
            insecure: default.is_some(),
            ..Validators::default()
        },
        validity: Validity {
            ttl: GoDuration::from_secs(3600),
            skew: GoDuration::from_secs(900),
        },
        namespace: "dapr-system".to_owned(),
        domain: "cluster.local".to_owned(),
        schedulers: Vec::new(),
        metrics: Metrics::default(),
    }
}

pub(crate) fn request(kind: &'static rcgen::SignatureAlgorithm) -> SignCertificateRequest {
    let key = KeyPair::generate_for(kind).unwrap();
    let csr = CertificateParams::default().serialize_request(&key);
    SignCertificateRequest {
        id: "myapp".to_owned(),
        namespace: "default".to_owned(),
        certificate_signing_request: csr.unwrap().pem().unwrap().into_bytes(),
        ..SignCertificateRequest::default()
    }
}

async fn send(
    default: Option<Method>,
    change: impl FnOnce(&mut SignCertificateRequest),
) -> Result<SignCertificateResponse, Status> {
    let folder = TempDir::new().unwrap();
    let mut request = request(&rcgen::PKCS_RSA_SHA256);
    change(&mut request);
    let signer = signer(&folder, default, config()).await;
    let response = signer.sign_certificate(Request::new(request)).await;
    response.map(tonic::Response::into_inner)
}

#[tokio::test]
async fn returns_chain_trust_anchors_and_expiry() {
    for (requested, granted) in [("", "public"), ("corp", "corp")] {
        let response = send(Some(Method::Insecure), |request| {
            request.token_validator = i32::from(!requested.is_empty());
            request.trust_domain = requested.to_owned();
        });
        let response = response.await.unwrap();
        let chain = pem::certificates(&response.workload_certificate).unwrap();
        assert_eq!(chain.len(), 2);
        let id = trilby_identity_core::svid::peer_id(&chain[0]).unwrap();
        let expected = format!("spiffe://{granted}/ns/default/myapp");
        assert_eq!(id.to_string(), expected);
        let [anchors] = &response.trust_chain_certificates[..] else {
            unreachable!("expected all trust anchors in a single PEM entry");
        };
        assert_eq!(pem::certificates(anchors).unwrap().len(), 1);
        let (_, end) = trilby_identity_core::svid::validity(&chain[0]).unwrap();
        assert_eq!(response.valid_until.unwrap().seconds, end);
        assert!(response.jwt.is_none() && response.per_audience_jwts.is_empty());
    }
}

#[tokio::test]
async fn rejects_requests_with_dapr_status_codes() {
    use Code::{Internal as Failed, InvalidArgument as Invalid, PermissionDenied as Denied};
    type Change = fn(&mut SignCertificateRequest);
    let long = "app ID must be 64 characters or less";
    let no_request = "invalid certificate signing request";
    let cases: [(Code, &str, Change); 9] = [
        (Invalid, "not enabled", |call| call.token_validator = -1),
        (Invalid, "not enabled", |call| call.token_validator = 2),
        (Invalid, "not enabled", |call| call.token_validator = 3),
        (Denied, "CSR is required", |call| {
            call.certificate_signing_request.clear();
        }),
        (Denied, "namespace is required", |call| {
            call.namespace.clear();
        }),
        (Denied, long, |call| call.id = "a".repeat(65)),
        (Invalid, no_request, |call| {
            call.certificate_signing_request = pem::encode("PRIVATE KEY", &[1]).into();
        }),
        (Denied, "trust domain", |call| {
            call.trust_domain = "a b".into();
        }),
        (Failed, "failed to sign certificate", |call| {
            call.id = "a:b".into();
        }),
    ];
    for (code, text, change) in cases {
        let status = send(Some(Method::Insecure), change).await.unwrap_err();
        assert_eq!(status.code(), code, "{status}");
        assert!(status.message().contains(text), "{status}");
    }
    let status = send(None, |request| request.certificate_signing_request.clear()).await;
    let status = status.unwrap_err();
    assert_eq!(status.code(), Invalid);
    let text = "a validator name must be specified in this environment";
    assert_eq!(status.message(), text);
}

pub(crate) fn with_tokens() -> CaConfig {
    let tokens = jwt::Options {
        algorithm: "RS256".parse().unwrap(),
        key_id: None,
        issuer: Some("https://issuer".to_owned()),
        ttl: GoDuration::from_secs(7200),
        skew: GoDuration::from_secs(900),
    };
    CaConfig {
        tokens: Some(tokens),
        ..config()
    }
}

fn claims(token: &str) -> Value {
    let text = token.split('.').nth(1).unwrap();
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(text).unwrap()).unwrap()
}

#[tokio::test]
async fn issues_combined_and_per_audience_jwts_and_limits_audiences() {
    let folder = TempDir::new().unwrap();
    let signer = signer(&folder, Some(Method::Insecure), with_tokens()).await;
    let mut call = request(&rcgen::PKCS_ED25519);
    call.jwt_audiences = vec!["a".to_owned(), "b".to_owned()];
    let response = signer.sign_certificate(Request::new(call.clone())).await;
    let response = response.unwrap().into_inner();
    let all = claims(&response.jwt.unwrap());
    assert_eq!(all["aud"], json!(["public", "a", "b"]));
    assert_eq!(all["sub"], "spiffe://public/ns/default/myapp");
    assert_eq!(all["iss"], "https://issuer");
    assert_eq!(response.per_audience_jwts.len(), 3);
    for (audience, token) in &response.per_audience_jwts {
        let one = claims(token);
        assert_eq!(one["aud"], json!([audience]));
        assert_ne!(one["jti"], all["jti"]);
    }
    call.jwt_audiences = vec!["a".to_owned(); 101];
    let status = signer.sign_certificate(Request::new(call)).await;
    assert_eq!(status.unwrap_err().code(), Code::InvalidArgument);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    /// Checks that a corrupted request yields either a certificate or a status code that clients
    /// expect. The request must never cause a panic or an unexpected internal error.
    #[test]
    fn handles_corrupted_requests(
        places in proptest::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
        cut in proptest::option::of(any::<prop::sample::Index>()),
        validator in -1..5_i32,
    ) {
        let call = SignCertificateRequest {
            token_validator: validator,
            token: "a.b.c".to_owned(),
            trust_domain: "corp".to_owned(),
            jwt_audiences: vec!["a".to_owned()],
            ..request(&rcgen::PKCS_ED25519)
        };
        let mut bytes = call.encode_to_vec();
        for (at, byte) in places {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        if let Some(cut) = cut {
            bytes.truncate(cut.index(bytes.len()));
        }
        let Ok(call) = SignCertificateRequest::decode(bytes.as_slice()) else {
            return Ok(());
        };
        let result = SIGNER.with(|(runtime, signer)| {
            runtime.block_on(signer.sign_certificate(Request::new(call.clone())))
        });
        match result.map_err(|status| status.code()) {
            Ok(response) => {
                let chain = pem::certificates(&response.into_inner().workload_certificate).unwrap();
                let id = trilby_identity_core::svid::peer_id(&chain[0]).unwrap();
                let path = format!("/ns/{}/{}", call.namespace, call.id);
                prop_assert!(id.to_string().ends_with(&path));
            }
            // As in Dapr, an invalid SPIFFE ID is only detected during signing.
            Err(Code::Internal) => {
                prop_assert!(trilby_identity_core::Workload::new(
                    TrustDomain::new("corp").unwrap(), &*call.namespace, &*call.id,
                ).spiffe_id().is_err());
            }
            Err(code) => prop_assert!(
                matches!(code, Code::InvalidArgument | Code::PermissionDenied), "{code:?}"
            ),
        }
    }
}

thread_local! {
    static SIGNER: (tokio::runtime::Runtime, Signer) = {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let folder = TempDir::new().unwrap();
        let signer = runtime.block_on(signer(&folder, Some(Method::Insecure), config()));
        (runtime, signer)
    };
}
