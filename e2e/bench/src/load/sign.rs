//! Load tests of sentry, with certificate requests like those that sidecars send.

use std::{path::Path, process::Command, time::Duration};

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use tonic::transport::Channel;
use trilby_proto::sentry::v1::{
    SignCertificateRequest, ca_client::CaClient, sign_certificate_request::TokenValidator,
};
use trilby_test_process::output;

use super::callers::{Caller, drive};
use crate::{dialer::Dialer, figures::Figure, service::Site};

/// Number of concurrent sidecars.
const CALLERS: usize = 16;
/// OpenSSL arguments that generate each type of key.
const ED25519: &[&str] = &["-newkey", "ed25519"];
const P256: &[&str] = &["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"];

/// Measures certificate requests, first over persistent connections and then with a new connection
/// per request. A starting sidecar always opens a new connection.
///
/// The clients are not authenticated, because a standalone sentry has only the insecure validator.
pub(super) async fn run(pid: u32, site: &Site, time: Duration) -> Result<Vec<Figure>> {
    let dialer = Dialer::new(&site.anchors(), "dapr-sentry", site.port)?;
    let mut figures = Vec::new();
    for (name, key) in [("Ed25519", ED25519), ("P-256", P256)] {
        let dialer = dialer.clone();
        let request = request("shop", key)?;
        let starter = Starter { dialer, request };
        let connected = try_join_all((0..CALLERS).map(|_| starter.connect())).await?;
        figures.extend(drive(&format!("{name} certificates"), pid, connected, time).await?);
    }
    let request = request("shop", ED25519)?;
    let starters = vec![Starter { dialer, request }; CALLERS];
    figures.extend(drive("certificates with a TLS handshake", pid, starters, time).await?);
    Ok(figures)
}

/// A simulated sidecar that opens a new connection for each request, as daprd does at startup.
#[derive(Clone)]
pub(super) struct Starter {
    dialer: Dialer,
    request: SignCertificateRequest,
}

/// A simulated sidecar that reuses its connection.
pub(super) struct Connected {
    client: CaClient<Channel>,
    request: SignCertificateRequest,
}

// === impl Starter ===

impl Starter {
    /// Creates a sidecar that authenticates with the token of its pod.
    pub(super) fn with_token(
        anchors: &Path,
        port: u16,
        app_id: &str,
        token: String,
    ) -> Result<Self> {
        let mut request = request(app_id, ED25519)?;
        request.token = token;
        request.set_token_validator(TokenValidator::Kubernetes);
        Ok(Self {
            dialer: Dialer::new(anchors, "dapr-sentry", port)?,
            request,
        })
    }

    pub(super) async fn connect(&self) -> Result<Connected> {
        let channel = self.dialer.channel("http://sentry").await;
        Ok(Connected {
            client: CaClient::new(channel.context("failed to connect to sentry")?),
            request: self.request.clone(),
        })
    }
}

impl Caller for Starter {
    async fn call(&mut self) -> Result<()> {
        self.connect().await?.call().await
    }
}

// === impl Connected ===

impl Connected {
    /// Requests one certificate.
    pub(super) async fn request_certificate(&mut self) -> Result<()> {
        let response = self.client.sign_certificate(self.request.clone()).await;
        let signed = response
            .context("failed to request a certificate")?
            .into_inner();
        ensure!(
            signed
                .workload_certificate
                .starts_with(b"-----BEGIN CERTIFICATE-----"),
            "sentry's response contains no certificate"
        );
        Ok(())
    }
}

impl Caller for Connected {
    async fn call(&mut self) -> Result<()> {
        self.request_certificate().await
    }
}

/// Builds a certificate signing request with a new key. Callers reuse the request, so that the
/// benchmark measures sentry and not key generation.
fn request(app_id: &str, key: &[&str]) -> Result<SignCertificateRequest> {
    let mut openssl = Command::new("openssl");
    openssl
        .args(["req", "-new", "-noenc", "-subj", "/"])
        .args(key);
    let csr = output(openssl.args(["-keyout", "/dev/null"]))?;
    Ok(SignCertificateRequest {
        id: app_id.into(),
        namespace: "default".into(),
        certificate_signing_request: csr.into_bytes(),
        ..SignCertificateRequest::default()
    })
}
