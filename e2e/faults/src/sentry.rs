//! A sentry that signs for everybody.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    server::conn::auto,
    service::TowerToHyperService,
};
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
use trilby_proto::sentry::v1::{
    SignCertificateRequest, SignCertificateResponse,
    ca_server::{Ca, CaServer},
};

use crate::{ApiServer, uptime::hold_clock};

/// Certificates are valid for so long before they are made, as those of sentry.
const SKEW: Duration = Duration::from_mins(15);

/// A certificate authority without an end.
pub struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
    /// The addresses that each certificate is valid for.
    addresses: Vec<IpAddr>,
}

/// A sentry on a port, as services dial it. While one of them is connected, a paused clock stands still.
#[derive(Clone)]
pub struct Sentry {
    /// Where it listens.
    pub address: SocketAddr,
    authority: Arc<Authority>,
    id: Arc<str>,
    life: Duration,
    refusals: u32,
    asked: Arc<AtomicU32>,
}

// === impl Authority ===

impl Default for Authority {
    fn default() -> Self {
        Self::new()
    }
}

impl Authority {
    /// A new one.
    ///
    /// # Panics
    /// If there is no randomness.
    pub fn new() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let key = KeyPair::generate_for(&PKCS_ED25519).expect("there is randomness");
        Self {
            issuer: CertifiedIssuer::self_signed(params, key).expect("the key signs"),
            addresses: Vec::new(),
        }
    }

    /// Adds these addresses to every certificate that it signs, as etcd requires of its peers.
    #[must_use]
    pub fn with_addresses(mut self, addresses: impl IntoIterator<Item = IpAddr>) -> Self {
        self.addresses.extend(addresses);
        self
    }

    /// Its certificate.
    pub fn pem(&self) -> String {
        self.issuer.pem()
    }

    /// Those who trust it alone.
    ///
    /// # Panics
    /// Never: its certificate is one.
    pub fn anchors(&self) -> TrustAnchors {
        let bundle = TrustBundle::from_pem(self.pem()).expect("it is PEM");
        TrustAnchors::fixed(bundle).expect("it is a root")
    }

    /// A certificate as PEM for a public key, good from now for `life`.
    ///
    /// # Panics
    /// If the SPIFFE ID is no URI.
    pub fn sign(&self, key: &impl PublicKeyData, id: &str, life: Duration) -> String {
        let (mut params, now) = (CertificateParams::default(), trilby_runtime::now());
        params.distinguished_name = DistinguishedName::new();
        params.subject_alt_names = vec![SanType::URI(id.try_into().expect("it is ASCII"))];
        let addresses = self.addresses.iter().copied().map(SanType::IpAddress);
        params.subject_alt_names.extend(addresses);
        let time = |time: Timestamp| std::time::SystemTime::from(time).into();
        (params.not_before, params.not_after) = (time(now - SKEW), time(now + life));
        let signed = params.signed_by(key, &self.issuer);
        signed.expect("the key signs").pem()
    }

    /// A workload's certificate and key, good for an hour.
    ///
    /// # Panics
    /// As [`sign`](Self::sign).
    pub fn svid(&self, id: &str) -> Svid {
        let key = KeyPair::generate_for(&PKCS_ED25519).expect("there is randomness");
        let chain = self.sign(&key, id, Duration::from_hours(1));
        let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
        Svid::from_pem(chain.as_bytes(), &key).expect("the chain is one of a workload")
    }
}

// === impl Sentry ===

impl Sentry {
    /// Begins to listen as the workload `id`. The first requests are refused; after these its
    /// certificates are good for `life`.
    ///
    /// # Panics
    /// If there is no port.
    pub async fn start(authority: Arc<Authority>, id: &str, life: Duration, refusals: u32) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
        let listener = listener.expect("there are ports");
        let sentry = Self {
            address: listener.local_addr().expect("it is bound"),
            authority,
            id: id.into(),
            life,
            refusals,
            asked: Arc::default(),
        };
        let serving = sentry.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serving.clone().serve(stream));
            }
        });
        sentry
    }

    /// One that grants every request, and a cluster with what the control plane reads there of it.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    pub async fn in_cluster(id: &str, life: Duration) -> (Self, ApiServer) {
        let sentry = Self::start(Arc::default(), id, life, 0).await;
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

    /// Those who trust its authority.
    pub fn anchors(&self) -> TrustAnchors {
        self.authority.anchors()
    }

    /// How many certificates it was asked for.
    pub fn asked(&self) -> u32 {
        self.asked.load(Ordering::Relaxed)
    }

    async fn serve(self, stream: TcpStream) {
        let _held = hold_clock();
        let identity = Identity::empty();
        identity.set(self.authority.svid(&self.id));
        let tls = tls::server(&identity, Clients::Any, &[b"h2"]).expect("TLS is there");
        let Ok(stream) = TlsAcceptor::from(tls).accept(stream).await else {
            return;
        };
        let service = TowerToHyperService::new(CaServer::new(self));
        let http = auto::Builder::new(TokioExecutor::new());
        let _ = http.serve_connection(TokioIo::new(stream), service).await;
    }
}

#[tonic::async_trait]
impl Ca for Sentry {
    async fn sign_certificate(
        &self,
        request: Request<SignCertificateRequest>,
    ) -> Result<Response<SignCertificateResponse>, Status> {
        if self.asked.fetch_add(1, Ordering::Relaxed) < self.refusals {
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
        let chain = self.authority.sign(&csr.public_key, &id, self.life);
        Ok(Response::new(SignCertificateResponse {
            workload_certificate: chain.into_bytes(),
            ..Default::default()
        }))
    }
}
