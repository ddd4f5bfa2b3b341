//! Opens TLS connections to a control plane service and verifies its SPIFFE ID.

use std::{fs, io, net::Ipv4Addr, path::Path, sync::Arc};

use anyhow::{Context, Result};
use hyper_util::rt::TokioIo;
use rustls::{ClientConfig, pki_types::ServerName};
use tokio::net::{TcpSocket, TcpStream};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;
use trilby_identity::{Identity, KeyKind, Provider, Request, TrustAnchors};
use trilby_identity_core::{SpiffeId, TrustBundle, TrustDomain};

use crate::{
    service::{NAMESPACE, TRUST_DOMAIN},
    stage::Stage,
};

/// A TLS stream that hyper and tonic can use.
pub(crate) type Stream = TokioIo<TlsStream<TcpStream>>;

/// Opens TLS connections to one port on localhost.
#[derive(Clone)]
pub(crate) struct Dialer {
    tls: Arc<ClientConfig>,
    port: u16,
    source: Ipv4Addr,
}

// === impl Dialer ===

impl Dialer {
    /// Creates a dialer that connects to the control plane service `app_id` without a client
    /// certificate. The dialer rejects any other server. `anchors` is the file of root certificates
    /// for verifying the server.
    pub(crate) fn new(anchors: &Path, app_id: &str, port: u16) -> Result<Self> {
        Self::with(None, anchors, app_id, port)
    }

    /// Creates a dialer that connects to the control plane service `app_id`. The dialer identifies
    /// itself as a sidecar of `app` in [`NAMESPACE`]. The dialer's certificate comes from the
    /// benchmark's sentry, which does not authenticate clients.
    pub(crate) async fn for_app(
        stage: &Stage,
        app: &'static str,
        app_id: &str,
        port: u16,
    ) -> Result<Self> {
        let request = Request {
            app_id: app,
            namespace: NAMESPACE.to_owned(),
            trust_domain: TrustDomain::new(TRUST_DOMAIN)?,
            sentry_address: stage.sentry_address(),
            key: KeyKind::Ed25519,
            kubernetes: false,
            token_file: None,
        };
        let provider = Provider::new(request, read(&stage.anchors())?)?;
        let identity = provider.identity();
        // The certificate is valid for longer than any measurement, so it needs no renewal.
        tokio::select! {
            () = identity.ready() => {}
            () = provider.run(CancellationToken::new()) => {}
        }
        Self::with(Some(&identity), &stage.anchors(), app_id, port)
    }

    /// Like [`Self::new`], but the dialer presents the current certificate of `identity`, if set.
    pub(crate) fn with(
        identity: Option<&Identity>,
        anchors: &Path,
        app_id: &str,
        port: u16,
    ) -> Result<Self> {
        let anchors = read(anchors)?;
        let id = format!("spiffe://{TRUST_DOMAIN}/ns/{NAMESPACE}/{app_id}");
        let tls = trilby_identity::tls::client(identity, &anchors, SpiffeId::new(id)?)?;
        let source = Ipv4Addr::UNSPECIFIED;
        Ok(Self { tls, port, source })
    }

    /// Makes the dialer connect from the local address `source`.
    pub(crate) fn bound_to(self, source: Ipv4Addr) -> Self {
        Self { source, ..self }
    }

    /// Returns a copy of this dialer that connects to `port`. Another process of the same service
    /// must listen on that port.
    pub(crate) fn at(&self, port: u16) -> Self {
        Self {
            port,
            ..self.clone()
        }
    }

    /// Opens a gRPC channel. The host in `url` is only a label and is not resolved.
    pub(crate) async fn channel(
        &self,
        url: &'static str,
    ) -> Result<Channel, tonic::transport::Error> {
        let dialer = self.clone();
        let dial = tower::service_fn(move |_| {
            let dialer = dialer.clone();
            async move { dialer.dial().await }
        });
        trilby_net::http2::endpoint(url)?
            .connect_with_connector(dial)
            .await
    }

    pub(crate) async fn dial(&self) -> io::Result<Stream> {
        self.connect().await.map(TokioIo::new)
    }

    pub(crate) async fn connect(&self) -> io::Result<TlsStream<TcpStream>> {
        let socket = TcpSocket::new_v4()?;
        // Without `bind`, the kernel can reuse the ports of recently closed connections.
        if !self.source.is_unspecified() {
            socket.bind((self.source, 0).into())?;
        }
        let stream = socket
            .connect((Ipv4Addr::LOCALHOST, self.port).into())
            .await?;
        stream.set_nodelay(true)?;
        // rustls requires a server name, but the verifier never checks it.
        let name = ServerName::try_from("bench").map_err(io::Error::other)?;
        let connector = TlsConnector::from(self.tls.clone());
        connector.connect(name, stream).await
    }
}

fn read(anchors: &Path) -> Result<TrustAnchors> {
    let pem = fs::read(anchors).with_context(|| format!("failed to read {}", anchors.display()))?;
    Ok(TrustAnchors::fixed(TrustBundle::from_pem(pem)?)?)
}
