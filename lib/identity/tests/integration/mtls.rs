//! Tests mTLS handshakes over real sockets: authentication, peer identity and certificate rotation.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use futures::stream;
use http::Request;
use rustls::{ClientConfig, pki_types::ServerName};
use tokio::{io::AsyncReadExt, net::TcpStream};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tonic::Status;
use tonic::{body::Body, transport::server::Connected};
use tower::{ServiceExt, service_fn};
use trilby_fake_kube::Authority;
use trilby_identity::{
    Identity, Listener, TrustAnchors,
    tls::{self, Clients},
};
use trilby_identity_core::SpiffeId;
use trilby_net::CallLimit;
use trilby_runtime::CapturedLog;

const SERVER: &str = "spiffe://td/ns/dapr-system/dapr-operator";
const APP: &str = "spiffe://td/ns/shop/checkout";
const TIMEOUT: Duration = Duration::from_secs(10);

fn holder(authority: &Authority, id: &str) -> Identity {
    let identity = Identity::empty();
    identity.set(authority.svid(id));
    identity
}

async fn listen(identity: &Identity, anchors: &TrustAnchors) -> Listener {
    trilby_identity::install_crypto_provider();
    let config = tls::server(identity, Clients::Mtls(anchors), &[b"h2"]).unwrap();
    Listener::bind(&["127.0.0.1:0".parse().unwrap()], Some(config))
        .await
        .unwrap()
}

fn client(identity: &Identity, anchors: &TrustAnchors, expected: &str) -> Arc<ClientConfig> {
    tls::client(Some(identity), anchors, SpiffeId::new(expected).unwrap()).unwrap()
}

async fn dial(
    config: Arc<ClientConfig>,
    address: SocketAddr,
) -> std::io::Result<TlsStream<TcpStream>> {
    let stream = TcpStream::connect(address).await?;
    let name = ServerName::try_from("any").unwrap();
    let mut stream = TlsConnector::from(config).connect(name, stream).await?;
    // With TLS 1.3, a client only learns that it was rejected when it reads.
    let read = tokio::time::timeout(Duration::from_millis(300), stream.read_u8()).await;
    match read {
        Ok(Err(error)) if error.kind() != std::io::ErrorKind::UnexpectedEof => Err(error),
        _ => Ok(stream),
    }
}

#[tokio::test]
async fn identifies_trusted_client_by_spiffe_id() {
    let authority = Authority::new();
    let anchors = authority.anchors();
    let mut listener = listen(&holder(&authority, SERVER), &anchors).await;
    let address = listener.address().unwrap();
    let config = client(&holder(&authority, APP), &anchors, SERVER);
    let (connection, stream) = tokio::join!(listener.next(), dial(config, address));
    assert!(stream.is_ok());
    let peer = connection.connect_info();
    assert_eq!(peer.spiffe_id().unwrap().to_string(), APP);
}

/// Calls `/Service/Watch` as [`APP`] on a server that responds with the result of `respond`.
async fn call_once<F>(respond: impl Fn() -> F + Copy + Send + Sync + 'static)
where
    F: Future<Output = http::Response<Body>> + Send + 'static,
{
    let authority = Authority::new();
    let anchors = authority.anchors();
    let listener = listen(&holder(&authority, SERVER), &anchors).await;
    let address = listener.address().unwrap().to_string();
    let service = service_fn(move |_: Request<Body>| async move { Ok::<_, !>(respond().await) });
    let server = trilby_net::grpc(
        CallLimit::new(1, Duration::ZERO),
        trilby_net::http2::Windows::CLIENT,
    );
    let call = async {
        let tls = client(&holder(&authority, APP), &anchors, SERVER);
        let channel = trilby_identity::channel(&address, Some(tls), TIMEOUT).await;
        let request = Request::post("/Service/Watch").body(Body::empty()).unwrap();
        let response = channel.unwrap().oneshot(request).await.unwrap();
        trilby_net::read_body(response, 1024).await.unwrap();
    };
    tokio::select! {
        result = server.serve_with_incoming(service, listener.incoming()) => panic!("{result:?}"),
        called = tokio::time::timeout(TIMEOUT, call) => called.unwrap(),
    }
}

fn streaming(
    messages: impl futures::Stream<Item = Result<(u32, ()), Status>> + Send + 'static,
) -> http::Response<Body> {
    let (_, _, extensions) = trilby_net::streaming(messages).into_parts();
    let mut response = http::Response::new(Body::empty());
    *response.extensions_mut() = extensions;
    response
}

#[tokio::test]
async fn logs_the_status_of_a_refused_call_and_of_a_failed_stream() {
    let log = CapturedLog::start();
    call_once(|| async { Status::permission_denied("wrong namespace").into_http() }).await;
    call_once(|| async {
        streaming(stream::iter([
            Ok((7, ())),
            Err(Status::aborted("too slow")),
        ]))
    })
    .await;

    let lines = log.find_all("call failed");
    let expected = [
        ("PermissionDenied", "wrong namespace"),
        ("Aborted", "too slow"),
    ];
    assert_eq!(lines.len(), expected.len(), "{lines:?}");
    for (line, (code, reason)) in lines.iter().zip(expected) {
        assert_eq!(line["code"], code);
        assert_eq!(line["reason"], reason);
        assert_eq!(line["method"], "/Service/Watch");
        assert_eq!(line["peer_id"], APP);
    }
}

#[tokio::test]
async fn log_lines_of_an_rpc_identify_its_method_and_caller() {
    let log = CapturedLog::start();
    call_once(|| async {
        tracing::info!("in the handler");
        streaming(stream::once(async {
            tracing::info!("in the stream");
            Ok((7, ()))
        }))
    })
    .await;
    assert_eq!(log.find("call failed"), None);
    for message in ["in the handler", "in the stream"] {
        let line = log.find(message).unwrap();
        assert_eq!(line["method"], "/Service/Watch");
        assert_eq!(line["peer_id"], APP);
        assert!(line["peer"].as_str().unwrap().starts_with("127.0.0.1:"));
    }
}

#[tokio::test]
async fn rejects_client_from_untrusted_ca() {
    let log = CapturedLog::start();
    let authority = Authority::new();
    let untrusted = Authority::new();
    let anchors = authority.anchors();
    let mut listener = listen(&holder(&authority, SERVER), &anchors).await;
    let address = listener.address().unwrap();
    let config = client(&holder(&untrusted, APP), &anchors, SERVER);
    tokio::select! {
        _ = listener.next() => panic!("an untrusted client was accepted"),
        result = dial(config, address) => assert!(result.is_err()),
    }
    let line = log.find("TLS handshake failed").unwrap();
    assert!(
        line["error"]
            .as_str()
            .unwrap()
            .contains("invalid peer certificate")
    );
    assert!(line["peer"].as_str().unwrap().starts_with("127.0.0.1:"));
}

#[tokio::test]
async fn rejects_server_with_unexpected_spiffe_id() {
    let authority = Authority::new();
    let anchors = authority.anchors();
    let mut listener = listen(&holder(&authority, SERVER), &anchors).await;
    let address = listener.address().unwrap();
    let config = client(&holder(&authority, APP), &anchors, APP);
    tokio::select! {
        _ = listener.next() => panic!("the client did not abort the handshake"),
        result = dial(config, address) => assert!(result.is_err()),
    }
}

#[tokio::test]
async fn a_rotated_certificate_is_served_at_the_next_handshake() {
    let old = Authority::new();
    let new = Authority::new();
    let identity = holder(&old, SERVER);
    let mut listener = listen(&identity, &old.anchors()).await;
    let address = listener.address().unwrap();
    identity.set(new.svid(SERVER));
    let config = client(&holder(&old, APP), &new.anchors(), SERVER);
    let (_, stream) = tokio::join!(listener.next(), dial(config, address));
    assert!(stream.is_ok());
}

#[tokio::test]
async fn silent_clients_do_not_block_handshakes() {
    let authority = Authority::new();
    let anchors = authority.anchors();
    let mut listener = listen(&holder(&authority, SERVER), &anchors).await;
    let address = listener.address().unwrap();
    let mut silent = Vec::new();
    for _ in 0..1_100 {
        silent.push(TcpStream::connect(address).await.unwrap());
    }
    let config = client(&holder(&authority, APP), &anchors, SERVER);
    let both = async { tokio::join!(listener.next(), dial(config, address)) };
    let (_, stream) = tokio::time::timeout(Duration::from_secs(5), both)
        .await
        .unwrap();
    assert!(stream.is_ok());
}
