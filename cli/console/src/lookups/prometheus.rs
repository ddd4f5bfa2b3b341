//! A client for the query API of Prometheus.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use axum::body::Bytes;
use http::Request;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use trilby_net::{http2::Windows, https_client, read_body};
use trilby_runtime::BoxError;
use trilby_traffic::{PrometheusQuery, Traffic};

use super::limits::MAX_RESPONSE_BYTES;

/// The address of a Prometheus server, or of another server with the same query API.
#[derive(Clone, Debug)]
pub struct Prometheus {
    /// The URL below which the server has `/api/v1`.
    pub url: String,
    /// A directory with an optional bearer `token` and an optional `ca.crt`. The files are read for
    /// every query, so that they can be rotated.
    pub credentials: Option<PathBuf>,
}

impl Prometheus {
    pub(super) async fn traffic(&self, query: &PrometheusQuery) -> Result<Traffic, BoxError> {
        let [totals, edges] = query.requests().map(|(path, form)| self.post(path, form));
        let (totals, edges) = tokio::try_join!(totals, edges)?;
        Ok(query.traffic([&totals, &edges])?)
    }

    async fn post(&self, path: &str, form: String) -> Result<Bytes, BoxError> {
        let url = format!("{}{path}", self.url.trim_end_matches('/'));
        let mut request =
            Request::post(url).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        let mut token = None;
        let mut ca = None;
        if let Some(folder) = &self.credentials {
            token = read_credential(folder, "token").await?;
            ca = read_credential(folder, "ca.crt").await?;
        }
        if let Some(token) = token {
            request = request.header(AUTHORIZATION, format!("Bearer {token}"));
        }
        let request = request.body(form.into())?;
        // A TLS client needs root certificates, which a container image may not have.
        let response = if self.url.starts_with("https:") {
            https_client(ca.as_ref().map(String::as_bytes))?.request(request)
        } else {
            Windows::CLIENT.client().build_http().request(request)
        };
        let response = response.await?;
        let status = response.status();
        let body = read_body(response, MAX_RESPONSE_BYTES)
            .await
            .map_err(|error| {
                format!(
                    "{error}; if the result is too large, select a namespace on the Call graph page"
                )
            })?;
        // Prometheus explains its own errors in a JSON body.
        if !status.is_success() && !body.body().starts_with(b"{") {
            return Err(format!("unexpected HTTP status {status}").into());
        }
        Ok(body.into_body())
    }
}

/// Returns the trimmed content of the file `name` in `folder`, or `None` if the file does not
/// exist.
async fn read_credential(folder: &Path, name: &str) -> Result<Option<String>, BoxError> {
    let file = folder.join(name);
    match trilby_files::read_value(&file).await {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("failed to read {}: {error}", file.display()).into()),
    }
}
