//! Connects to an external etcd cluster that the scheduler does not manage.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use tonic::transport::{Certificate, ClientTlsConfig, Identity};

use super::{Client, Credentials};
use crate::store::etcd::flags::EtcdFlags;

/// Creates a client for the external etcd at `--etcd-client-endpoints`.
///
/// # Errors
/// Returns an error if an endpoint is not a valid URL, the TLS flags are incomplete, or a
/// certificate or key file cannot be read.
pub(crate) async fn external(flags: &EtcdFlags) -> Result<Client> {
    let user = &flags.etcd_client_username;
    let password = &flags.etcd_client_password;
    let credentials = Credentials::new(user, password);
    let client = Client::new(
        &flags.etcd_client_endpoints,
        credentials,
        tls(flags).await?.as_ref(),
    );
    client.context("invalid --etcd-client-endpoints or etcd TLS configuration")
}

/// Returns the TLS configuration for https endpoints, if a CA file is set. Dapr's scheduler has no
/// such option.
async fn tls(flags: &EtcdFlags) -> Result<Option<ClientTlsConfig>> {
    let Some(ca) = read(flags.etcd_client_ca_file.as_ref()).await? else {
        let is_https = |url: &String| url.starts_with("https://");
        let needs_ca = flags.etcd_client_endpoints.iter().any(is_https);
        ensure!(
            !needs_ca,
            "--etcd-client-ca-file is required for https etcd endpoints"
        );
        return Ok(None);
    };
    let tls = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(ca));
    let files = (&flags.etcd_client_cert_file, &flags.etcd_client_key_file);
    match (read(files.0.as_ref()).await?, read(files.1.as_ref()).await?) {
        (None, None) => Ok(Some(tls)),
        (Some(chain), Some(key)) => Ok(Some(tls.identity(Identity::from_pem(chain, key)))),
        _ => {
            anyhow::bail!("--etcd-client-cert-file and --etcd-client-key-file must be set together")
        }
    }
}

async fn read(file: Option<&PathBuf>) -> Result<Option<Vec<u8>>> {
    let Some(file) = file else {
        return Ok(None);
    };
    let pem = trilby_files::read_pem(file).await.map(Some);
    pem.with_context(|| format!("failed to read {}", file.display()))
}
