//! Reads the API server's clock.

use http::{Request, header::DATE};
use k8s_openapi::jiff::{Timestamp, fmt::rfc2822::DateTimeParser};
use kube::{Client, Error, client::Body};

/// Returns the time in the `Date` header of a response, or `None` if a proxy has removed that header.
///
/// # Errors
/// Fails if the API server is unreachable.
pub async fn api_server_time(client: &Client) -> Result<Option<Timestamp>, Error> {
    let request = Request::get("/version").body(Body::empty());
    let response = client.send(request.map_err(Error::HttpError)?).await?;
    let date = response.headers().get(DATE);
    Ok(date.and_then(|date| DateTimeParser::new().parse_timestamp(date.as_bytes()).ok()))
}
