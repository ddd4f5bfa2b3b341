//! The gRPC service `dapr.proto.sentry.v1.CA`.

use std::net::{IpAddr, Ipv4Addr};
use std::{collections::HashMap, error::Error, sync::Arc};

use anyhow::Result;
use prost_types::Timestamp as ProtoTimestamp;
use tonic::{Request, Response, Status};
use trilby_identity_core::Workload;
use trilby_net::Peer;
use trilby_proto::sentry::v1::{SignCertificateRequest, SignCertificateResponse, ca_server::Ca};
use trilby_sentry_core::{CertificateSpec, PublicKey, Validity, dns};

use crate::{authority::Authority, metrics::Metrics, random::SystemRandom, validators::Validators};

/// Maximum number of JWT audiences per request. Each audience costs one signature.
const MAX_AUDIENCES: usize = 100;

/// Fallback client address for requests that did not arrive through a
/// [`trilby_identity::Listener`].
const UNKNOWN_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// Implementation of the gRPC service that signs workload certificates.
pub struct Signer {
    /// The CA that signs certificates and JWTs.
    pub authority: Arc<Authority>,
    /// The validators that authenticate callers.
    pub validators: Validators,
    /// Validity period of issued certificates.
    pub validity: Validity,
    /// Sentry's own namespace.
    pub namespace: String,
    /// DNS domain of the cluster.
    pub domain: String,
    /// Host names and IP addresses of schedulers that run outside Kubernetes.
    pub schedulers: Vec<String>,
    /// Metrics in which signing requests are counted.
    pub metrics: Metrics,
}

#[tonic::async_trait]
impl Ca for Signer {
    async fn sign_certificate(
        &self,
        request: Request<SignCertificateRequest>,
    ) -> Result<Response<SignCertificateResponse>, Status> {
        self.metrics.received.inc();
        let peer = request.extensions().get::<Peer>();
        let source = peer.map_or(UNKNOWN_ADDRESS, |peer| peer.address().ip());
        let request = request.into_inner();
        let response = self.sign(&request, source).await;
        self.metrics.record_request(response.is_ok());
        let namespace = &request.namespace;
        let app_id = &request.id;
        match &response {
            Ok(_) => tracing::debug!(namespace, app_id, "signed certificate"),
            Err(status) => tracing::debug!(
                namespace,
                app_id,
                reason = status.message(),
                "rejected signing request"
            ),
        }
        response.map(Response::new)
    }
}

// === impl Signer ===

impl Signer {
    async fn sign(
        &self,
        request: &SignCertificateRequest,
        source: IpAddr,
    ) -> Result<SignCertificateResponse, Status> {
        let grant = self.validators.validate(request, source).await?;
        let public_key = PublicKey::from_request(&request.certificate_signing_request);
        let public_key = public_key.map_err(|error| Status::invalid_argument(error.to_string()))?;
        if request.jwt_audiences.len() > MAX_AUDIENCES {
            let text = format!("too many JWT audiences: at most {MAX_AUDIENCES}");
            return Err(Status::invalid_argument(text));
        }
        let namespace = &*request.namespace;
        let app_id = &*request.id;
        let workload = Workload::new(grant.trust_domain, namespace, app_id);
        let spec = CertificateSpec {
            public_key: &public_key,
            workload: &workload,
            dns: &dns::names(
                app_id,
                namespace,
                &self.namespace,
                &self.domain,
                &self.schedulers,
            ),
            images: &grant.images,
        };
        let ca = self.authority.current();
        let validity = self.validity;
        let now = trilby_runtime::now();
        let issued = ca.bundle.issue(&spec, validity, now, &SystemRandom);
        let issued = issued.map_err(|error| failed(&workload, &error, "sign certificate"))?;
        let tokens = self.tokens(&workload, &request.jwt_audiences);
        let (jwt, per_audience_jwts) =
            tokens.map_err(|error| failed(&workload, &*error, "generate JWT"))?;
        Ok(SignCertificateResponse {
            workload_certificate: issued.pem().into_bytes(),
            trust_chain_certificates: vec![ca.bundle.anchors_pem().into()],
            valid_until: Some(ProtoTimestamp {
                seconds: issued.not_after.as_second(),
                nanos: 0,
            }),
            jwt,
            per_audience_jwts,
        })
    }

    /// Issues JWTs for `audiences`. The trust domain is added as a further audience. Returns one
    /// JWT that covers all audiences, plus a separate JWT for each audience. Returns no tokens if
    /// JWT SVIDs are disabled.
    fn tokens(
        &self,
        workload: &Workload,
        audiences: &[String],
    ) -> Result<(Option<String>, HashMap<String, String>)> {
        let ca = self.authority.current();
        // The SPIFFE ID is valid here, because issuing the certificate would have failed otherwise.
        let (Some(signer), Ok(id)) = (&ca.tokens, workload.spiffe_id()) else {
            return Ok(Default::default());
        };
        let id = id.to_string();
        let now = trilby_runtime::now();
        let sign = |audiences: &[&str]| signer.sign(&id, audiences, now, &SystemRandom);
        let all = std::iter::once(workload.trust_domain.as_str());
        let all: Vec<_> = all.chain(audiences.iter().map(String::as_str)).collect();
        let mut tokens = HashMap::new();
        for audience in &all {
            if !tokens.contains_key(*audience) {
                tokens.insert((*audience).to_owned(), sign(&[audience])?);
            }
        }
        Ok((Some(sign(&all)?), tokens))
    }
}

/// Logs an internal error and returns a status that hides its details from the client.
fn failed(workload: &Workload, error: &(dyn Error + 'static), action: &str) -> Status {
    let namespace = &workload.namespace;
    let app_id = &workload.app_id;
    tracing::error!(error, namespace, app_id, "failed to {action}");
    Status::internal(format!("failed to {action}"))
}
