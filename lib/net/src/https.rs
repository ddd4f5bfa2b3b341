//! HTTP to servers that have no SPIFFE ID.

use std::{io, sync::Arc};

use axum::{
    body::{Bytes, HttpBody},
    http::Response,
};
use http_body_util::{BodyExt, Full, Limited};
use hyper_rustls::{ConfigBuilderExt as _, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::TokioExecutor,
};
use rustls::{ClientConfig, RootCertStore, crypto::aws_lc_rs};
use rustls_pki_types::{CertificateDer, pem::PemObject};
use tower::BoxError;

/// Speaks HTTP/1.1, with TLS where the URL says so. Callers set their own deadlines.
pub type HttpsClient = Client<HttpsConnector<HttpConnector>, Full<Bytes>>;

/// A client that trusts these CA certificates (PEM), or without any those of the system.
///
/// # Errors
/// If they can't be read, or there are none.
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
    Ok(Client::builder(TokioExecutor::new()).build(connector))
}

/// A GET by plain HTTP, with a body of at most `limit` bytes. Callers set their own deadlines.
///
/// # Errors
/// If the server can't be reached, or as [`read_body`]; no status is an error.
pub async fn http_get(url: &str, limit: usize) -> Result<Response<Bytes>, BoxError> {
    let client = Client::builder(TokioExecutor::new()).build_http::<Full<Bytes>>();
    read_body(client.get(url.parse()?).await?, limit).await
}

/// A response with its whole body.
///
/// # Errors
/// If that breaks off, or has more than `limit` bytes.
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
        return Err(io::Error::other("there is no certificate in PEM format"));
    }
    Ok(roots)
}
