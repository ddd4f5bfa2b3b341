use std::{path::Path, sync::Arc};

use rustls::{ClientConfig, RootCertStore};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tokio_rustls::TlsConnector;
use trilby_identity::FileCertificate;

use crate::{
    backend::Backend,
    setup::{guarding_with, no_max_age, open_guard, until},
};

/// Writes a self-signed certificate and its key. Returns a root store that trusts the certificate.
fn write(folder: &Path) -> RootCertStore {
    let made = rcgen::generate_simple_self_signed(["orders-dapr".into()]).unwrap();
    std::fs::write(folder.join("tls.crt"), made.cert.pem()).unwrap();
    std::fs::write(folder.join("tls.key"), made.signing_key.serialize_pem()).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(made.cert.der().clone()).unwrap();
    roots
}

/// Returns true if a client that trusts `roots` receives a response.
async fn is_served(address: std::net::SocketAddr, roots: &RootCertStore) -> bool {
    let config =
        ClientConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots.clone());
    let connector = TlsConnector::from(Arc::new(config.with_no_client_auth()));
    let stream = TcpStream::connect(address).await.unwrap();
    let name = "orders-dapr".try_into().unwrap();
    let Ok(mut stream) = connector.connect(name, stream).await else {
        return false;
    };
    let request = b"GET / HTTP/1.1\r\nhost: a\r\n\r\n";
    stream.write_all(request).await.unwrap();
    let mut response = [0; 12];
    stream.read_exact(&mut response).await.unwrap();
    response == *b"HTTP/1.1 207"
}

#[tokio::test]
async fn reloads_certificate_when_files_change() {
    trilby_identity::install_crypto_provider();
    let folder = tempfile::tempdir().unwrap();
    let old = write(folder.path());
    let paths = ["tls.crt", "tls.key"].map(|name| folder.path().join(name));
    let [chain, key] = paths;
    let certificate = FileCertificate::read(chain, key).await.unwrap();
    let settings = open_guard();
    let daprd = Backend::echo().await;
    let tls = certificate.server(&[b"http/1.1"]).unwrap();
    let address = guarding_with(settings, daprd.address, no_max_age(), Some(tls.into())).await;
    assert!(is_served(address, &old).await);

    tokio::spawn(certificate.follow());
    let new = write(folder.path());
    until("the new certificate is served", async || {
        is_served(address, &new).await
    })
    .await;
    assert!(!is_served(address, &old).await);
}

#[tokio::test]
async fn rejects_invalid_certificate() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("tls.crt");
    std::fs::write(&path, "nothing").unwrap();
    assert!(FileCertificate::read(path.clone(), path).await.is_err());
}
