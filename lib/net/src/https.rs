//! HTTP and HTTPS clients for servers that have no SPIFFE ID.

use std::{io, sync::Arc};

use axum::{
    body::{Bytes, HttpBody},
    http::Response,
};
use http_body_util::{BodyExt, Full, Limited};
use hyper_rustls::{ConfigBuilderExt as _, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::{Client, connect::HttpConnector};
use rustls::{ClientConfig, RootCertStore, crypto::aws_lc_rs};
use rustls_pki_types::{CertificateDer, pem::PemObject};
use tower::BoxError;

use crate::http2::Windows;

/// An HTTP/1.1 client that uses TLS for `https` URLs. It has no timeouts, so callers must set their
/// own.
pub type HttpsClient = Client<HttpsConnector<HttpConnector>, Full<Bytes>>;

/// Creates a client that trusts the PEM-encoded CA certificates in `ca`. If `ca` is `None`, the
/// client trusts the system's root certificates.
///
/// # Errors
/// Fails if the CA certificates cannot be loaded, or if no CA certificate is found.
pub fn https_client(ca: Option<&[u8]>) -> io::Result<HttpsClient> {
    let tls = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let tls = tls.with_safe_default_protocol_versions();
    let tls = tls.map_err(io::Error::other)?;
    let tls = match ca {
        Some(ca) => tls.with_root_certificates(roots(ca)?),
        None => tls.with_native_roots()?,
    };
    let connector = HttpsConnectorBuilder::new().with_tls_config(tls.with_no_client_auth());
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    let connector = connector.https_or_http().enable_http1().wrap_connector(tcp);
    Ok(Windows::CLIENT.client().build(connector))
}

/// Sends a plaintext HTTP GET and reads a response body of up to `limit` bytes. Callers must set
/// their own timeout.
///
/// # Errors
/// Fails if the URL is invalid, the server is unreachable, or the body is truncated or too large. A
/// response with an HTTP error status is returned as `Ok`.
pub async fn http_get(url: &str, limit: usize) -> Result<Response<Bytes>, BoxError> {
    let client = Windows::CLIENT.client().build_http::<Full<Bytes>>();
    read_body(client.get(url.parse()?).await?, limit).await
}

/// Reads the whole body of a response into memory.
///
/// # Errors
/// Fails if the body is truncated or longer than `limit` bytes.
pub async fn read_body<B>(response: Response<B>, limit: usize) -> Result<Response<Bytes>, BoxError>
where
    B: HttpBody<Error: Into<BoxError>>,
{
    let (head, body) = response.into_parts();
    let body = Limited::new(body, limit).collect().await?;
    Ok(Response::from_parts(head, body.to_bytes()))
}

fn roots(pem: &[u8]) -> io::Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(pem) {
        let certificate = certificate.map_err(io::Error::other)?;
        roots.add(certificate).map_err(io::Error::other)?;
    }
    if roots.is_empty() {
        return Err(io::Error::other("no PEM-encoded certificate found"));
    }
    Ok(roots)
}
