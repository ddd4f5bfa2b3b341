//! Reads the job list of a scheduler replica.

use axum::body::Body;
use http::{Request, header::HOST};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use trilby_check::Loopback;
use trilby_console_core::LoopbackPort;
use trilby_model::job_list::JobList;
use trilby_net::read_body;
use trilby_runtime::BoxError;

use super::limits::MAX_RESPONSE_BYTES;

pub(super) async fn list(
    loopback: &Loopback,
    port: &LoopbackPort,
    path: &str,
) -> Result<JobList, BoxError> {
    let stream = TokioIo::new(loopback.open(port).await?);
    let (mut sender, connection) = http1::handshake(stream).await?;
    let request = Request::get(path)
        .header(HOST, "localhost")
        .body(Body::empty())?;
    // The connection ends when this future drops the sender.
    let response =
        async move { read_body(sender.send_request(request).await?, MAX_RESPONSE_BYTES).await };
    let response = tokio::join!(response, connection).0?;
    if !response.status().is_success() {
        return Err(format!("unexpected HTTP status {}", response.status()).into());
    }
    Ok(serde_json::from_slice(response.body())?)
}
