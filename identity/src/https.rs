//! HTTP to servers outside of the control plane, which are known by their host names.

use std::{io, sync::Arc};

use axum::body::Bytes;
use http_body_util::Full;
use hyper_rustls::{ConfigBuilderExt as _, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::TokioExecutor,
};
use rustls::{ClientConfig, RootCertStore, crypto::aws_lc_rs};
use rustls_pki_types::{CertificateDer, pem::PemObject};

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
    let connector = connector.https_or_http().enable_http1().build();
    Ok(Client::builder(TokioExecutor::new()).build(connector))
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
