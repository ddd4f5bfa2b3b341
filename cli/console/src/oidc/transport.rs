//! Sends the requests of `openidconnect` with the HTTPS client of `trilby-net`.

use std::io;
use std::path::PathBuf;

use futures::TryFutureExt;
use futures::future::BoxFuture;
use openidconnect::{AsyncHttpClient, HttpRequest, HttpResponse};
use serde_json::{Map, Value};
use trilby_net::read_body;
use trilby_runtime::{BoxError, chain};

use crate::credentials;

/// Maximum size of a response body, in bytes.
const MAX_BODY_BYTES: usize = 1 << 20;

/// An HTTP client that accepts only `https://` URLs and does not follow redirects. Callers must set
/// their own timeout.
pub(super) struct Transport {
    /// Directory with the optional `ca.crt` file, which is read again for each request.
    credentials: PathBuf,
}

impl Transport {
    pub(super) const fn new(credentials: PathBuf) -> Self {
        Self { credentials }
    }

    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, BoxError> {
        let url = request.uri().clone();
        if url.scheme_str() != Some("https") {
            return Err(format!("{url} is not an https:// URL").into());
        }
        let client = credentials::client(&self.credentials).await?;
        let response = client.request(request.map(Into::into)).await;
        let response =
            response.map_err(|error| format!("failed to request {url}: {}", chain(&error)))?;
        let response = read_body(response, MAX_BODY_BYTES).await?;
        Ok(response.map(|body| without_expires_in(&body).unwrap_or_else(|| body.into())))
    }
}

/// Removes `expires_in` from a token response. Returns `None` if the body has no such field.
///
/// The v1 endpoints of Microsoft Entra ID send `expires_in` as a string instead of a number, and
/// `openidconnect` rejects that. Removing the field is safe. It only describes the access token,
/// which the console does not use.
fn without_expires_in(body: &[u8]) -> Option<Vec<u8>> {
    let mut fields: Map<String, Value> = serde_json::from_slice(body).ok()?;
    fields.remove("expires_in")?;
    serde_json::to_vec(&fields).ok()
}

impl<'c> AsyncHttpClient<'c> for Transport {
    type Error = io::Error;
    type Future = BoxFuture<'c, io::Result<HttpResponse>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        Box::pin(self.send(request).map_err(io::Error::other))
    }
}
