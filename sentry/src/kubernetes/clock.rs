//! Reads the API server's clock.

use anyhow::{Context as _, Result};
use http::{Request, header::DATE};
use jiff::{Timestamp, fmt::rfc2822::DateTimeParser};
use kube::{Client, client::Body};

/// Returns the time in the `Date` header of a response, or `None` if a proxy has removed that header.
pub(crate) async fn api_server_time(client: &Client) -> Result<Option<Timestamp>> {
    let request = Request::get("/version").body(Body::empty())?;
    let response = client.send(request).await;
    let response = response.context("failed to read the API server's clock")?;
    let date = response.headers().get(DATE);
    Ok(date.and_then(|date| DateTimeParser::new().parse_timestamp(date.as_bytes()).ok()))
}
