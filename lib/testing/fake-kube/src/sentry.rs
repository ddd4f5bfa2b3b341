//! A fake sentry that signs certificates without authenticating the caller.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use jiff::Timestamp;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, CertifiedIssuer,
    DistinguishedName, IsCa, KeyPair, KeyUsagePurpose, PKCS_ED25519, PublicKeyData, SanType,
};
use rustls::pki_types::PrivateKeyDer;
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tonic::{Request, Response, Status};
use trilby_identity::{
    Identity, Svid, TrustAnchors,
    tls::{self, Clients},
};
use trilby_identity_core::TrustBundle;
use trilby_net::http2::Windows;
use trilby_proto::sentry::v1::{
    SignCertificateRequest, SignCertificateResponse,
    ca_server::{Ca, CaServer},
};

use crate::{ApiServer, uptime::hold_clock};

/// Allowed clock skew. Certificates are backdated by this much, as in the real sentry.
const SKEW: Duration = Duration::from_mins(15);

/// A test CA whose root certificate effectively never expires.
pub struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
    /// IP addresses to add to each certificate.
    addresses: Vec<IpAddr>,
}

/// A fake sentry that listens on a TCP port. While a client is connected, Tokio's paused clock does
/// not advance.
#[derive(Clone)]
pub struct Sentry {
    /// Address on which the sentry listens.
    pub address: SocketAddr,
    authority: Arc<Authority>,
    id: Arc<str>,
    ttl: Duration,
    rejections: u32,
    request_count: Arc<AtomicU32>,
}

// === impl Authority ===

impl Default for Authority {
    fn default() -> Self {
        Self::new()
    }
}

impl Authority {
    /// Creates a CA with a new key.
    ///
    /// # Panics
    /// Panics if key generation fails.
    pub fn new() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let key = KeyPair::generate_for(&PKCS_ED25519).expect("failed to generate a key");
        Self {
            issuer: CertifiedIssuer::self_signed(params, key)
                .expect("failed to sign the root certificate"),
            addresses: Vec::new(),
        }
    }

    /// Adds these IP addresses to every certificate that the CA signs. etcd requires a peer's
    /// certificate to contain the peer's IP address.
    #[must_use]
    pub fn with_addresses(mut self, addresses: impl IntoIterator<Item = IpAddr>) -> Self {
        self.addresses.extend(addresses);
        self
    }

    /// Returns the root certificate as PEM.
    pub fn pem(&self) -> String {
        self.issuer.pem()
    }

    /// Returns trust anchors that contain only this CA.
    ///
    /// # Panics
    /// Panics if the generated root certificate is invalid, which should not happen.
    pub fn anchors(&self) -> TrustAnchors {
        let bundle = TrustBundle::from_pem(self.pem()).expect("the root certificate is valid PEM");
        TrustAnchors::fixed(bundle).expect("the root certificate is a valid trust anchor")
    }

    /// Returns a PEM certificate for `key` and the SPIFFE ID `id`. The certificate expires after
    /// `ttl`.
    ///
    /// # Panics
    /// Panics if `id` is not ASCII.
    pub fn sign(&self, key: &impl PublicKeyData, id: &str, ttl: Duration) -> String {
        let mut params = CertificateParams::default();
        let now = trilby_runtime::now();
        params.distinguished_name = DistinguishedName::new();
        params.subject_alt_names = vec![SanType::URI(
            id.try_into().expect("the SPIFFE ID must be ASCII"),
        )];
        let addresses = self.addresses.iter().copied().map(SanType::IpAddress);
        params.subject_alt_names.extend(addresses);
        let time = |time: Timestamp| std::time::SystemTime::from(time).into();
        params.not_before = time(now - SKEW);
        params.not_after = time(now + ttl);
        let signed = params.signed_by(key, &self.issuer);
        signed.expect("failed to sign the certificate").pem()
    }

    /// Returns a workload certificate and key that are valid for one hour.
    ///
    /// # Panics
    /// Panics if `id` is not a valid SPIFFE ID.
    pub fn svid(&self, id: &str) -> Svid {
        let key = KeyPair::generate_for(&PKCS_ED25519).expect("failed to generate a key");
        let chain = self.sign(&key, id, Duration::from_hours(1));
        let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
        Svid::from_pem(chain.as_bytes(), &key).expect("the certificate is a valid SVID")
    }
}

// === impl Sentry ===

impl Sentry {
    /// Starts a sentry with the SPIFFE ID `id`. It rejects the first `rejections` requests, then
    /// issues certificates that are valid for `ttl`.
    ///
    /// # Panics
    /// Panics if no port can be bound.
    pub async fn start(
        authority: Arc<Authority>,
        id: &str,
        ttl: Duration,
        rejections: u32,
    ) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
        let listener = listener.expect("failed to bind a port");
        let sentry = Self {
            address: listener.local_addr().expect("the listener is bound"),
            authority,
            id: id.into(),
            ttl,
            rejections,
            request_count: Arc::default(),
        };
        let serving = sentry.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serving.clone().serve(stream));
            }
        });
        sentry
    }

    /// Starts an API server and a sentry. The sentry accepts every request. The API server contains
    /// the trust bundle and the Configuration for this sentry.
    ///
    /// # Panics
    /// Panics if no port can be bound.
    pub async fn in_cluster(id: &str, ttl: Duration) -> (Self, ApiServer) {
        let sentry = Self::start(Arc::default(), id, ttl, 0).await;
        let server = ApiServer::new();
        server.put(
            "/api/v1/namespaces/dapr-system/configmaps",
            json!({"metadata": {"name": "dapr-trust-bundle"}, "data": {"ca.crt": sentry.authority.pem()}}),
        );
        let mtls = json!({
            "enabled": true, "controlPlaneTrustDomain": "td",
            "sentryAddress": sentry.address.to_string(),
        });
        server.put(
            "/apis/dapr.io/v1alpha1/namespaces/dapr-system/configurations",
            json!({"metadata": {"name": "daprsystem"}, "spec": {"mtls": mtls}}),
        );
        (sentry, server)
    }

    /// Returns an identity with a certificate for the SPIFFE ID `id`.
    pub fn identity(&self, id: &str) -> Identity {
        let identity = Identity::empty();
        identity.set(self.authority.svid(id));
        identity
    }

    /// Returns trust anchors that contain only this sentry's CA.
    pub fn anchors(&self) -> TrustAnchors {
        self.authority.anchors()
    }

    /// Returns the number of signing requests received so far.
    pub fn request_count(&self) -> u32 {
        self.request_count.load(Ordering::Relaxed)
    }

    async fn serve(self, stream: TcpStream) {
        let _held = hold_clock();
        let identity = Identity::empty();
        identity.set(self.authority.svid(&self.id));
        let tls = tls::server(&identity, Clients::Any, &[b"h2"]).expect("failed to configure TLS");
        let Ok(stream) = TlsAcceptor::from(tls).accept(stream).await else {
            return;
        };
        let service = TowerToHyperService::new(CaServer::new(self));
        let http = Windows::CLIENT.server();
        let _ = http.serve_connection(TokioIo::new(stream), service).await;
    }
}

#[tonic::async_trait]
impl Ca for Sentry {
    async fn sign_certificate(
        &self,
        request: Request<SignCertificateRequest>,
    ) -> Result<Response<SignCertificateResponse>, Status> {
        if self.request_count.fetch_add(1, Ordering::Relaxed) < self.rejections {
            return Err(Status::permission_denied("not yet"));
        }
        let request = request.into_inner();
        let csr = String::from_utf8_lossy(&request.certificate_signing_request);
        let csr = CertificateSigningRequestParams::from_pem(&csr);
        let csr = csr.map_err(|error| Status::invalid_argument(error.to_string()))?;
        let id = format!(
            "spiffe://{}/ns/{}/{}",
            request.trust_domain, request.namespace, request.id
        );
        let chain = self.authority.sign(&csr.public_key, &id, self.ttl);
        Ok(Response::new(SignCertificateResponse {
            workload_certificate: chain.into_bytes(),
            ..Default::default()
        }))
    }
}
