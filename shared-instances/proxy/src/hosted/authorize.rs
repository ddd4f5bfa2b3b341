//! Lets a request pass only if its key may send it.

use std::{sync::Arc, time::Duration};

use bytes::{Bytes, BytesMut};
use futures::{StreamExt, stream};
use http::header::CONTENT_LENGTH;
use http_body_util::BodyExt;
use tokio::time::timeout;
use tower::ServiceExt;
use trilby_proxy_core::{
    access::Access,
    api::{Call, GRPC_PREFIX_BYTES, Refusal, message_length},
};
use trilby_runtime::chain;

use super::{
    limit::Admitted,
    rejected::Rejected,
    service::{Outcome, Stack},
    state::Hosted,
};
use crate::{body::Body, response::Rejection};

/// Timeout for each part of a message that the proxy must check before it forwards the message. There
/// is no timeout for the whole message, which may wait for the key's other messages on a slow link.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Checks the call, and its first message if the call's meaning depends on that.
pub(super) async fn authorize(
    hosted: Arc<Hosted>,
    mut request: Admitted,
    inner: Stack<Admitted>,
) -> Outcome {
    let grant = request.permit.key.grant();
    let access = Access {
        app_id: &hosted.settings.app_id,
        namespace: &hosted.settings.namespace,
        grant: &grant,
    };
    access.check(&request.call)?;
    if let Call::Message(_, rule) = request.call {
        let body = request.http.body_mut();
        let receiving = receive(&hosted, grant.name.clone(), body, rule.is_client_stream());
        let (received, end) = receiving.await?;
        access.check_operation(&rule.read(&received[GRPC_PREFIX_BYTES..end])?)?;
        let checked = stream::iter([Ok(received)]);
        // The body must have no known length. daprd would pass a `content-length` on to an HTTP app,
        // together with a shorter body.
        *body = Body::from_stream(checked.chain(std::mem::take(body).into_data_stream()));
        request.http.headers_mut().remove(CONTENT_LENGTH);
    }
    request.call.sanitize(request.http.headers_mut());
    inner.oneshot(request).await
}

/// Reads the first message. Unless `is_stream` is true, the body must end after that message.
///
/// Returns the bytes that were read, and the offset at which the message ends. The bytes count
/// toward the buffers of `key` until they have been sent to daprd.
async fn receive(
    hosted: &Hosted,
    key: Arc<str>,
    body: &mut Body,
    is_stream: bool,
) -> Result<(Bytes, usize), Rejected> {
    let mut bytes = BytesMut::new();
    read_up_to(GRPC_PREFIX_BYTES, body, &mut bytes).await?;
    let length = message_length(*bytes.first_chunk().ok_or(Refusal::Unreadable)?)? as usize;
    if length > hosted.settings.max_body {
        return Err(Rejected::too_large(hosted.settings.max_body));
    }
    let share = hosted.buffers.take_many(key, length).await;
    let end = GRPC_PREFIX_BYTES + length;
    bytes.reserve(end.saturating_sub(bytes.len()));
    read_up_to(end + usize::from(!is_stream), body, &mut bytes).await?;
    if bytes.len() < end || (bytes.len() > end && !is_stream) {
        return Err(Refusal::Unreadable.into());
    }
    Ok((trilby_net::hold(bytes.freeze(), share), end))
}

/// Reads until `bytes` has at least `length` bytes, or until the body ends.
async fn read_up_to(length: usize, body: &mut Body, bytes: &mut BytesMut) -> Result<(), Rejected> {
    while bytes.len() < length {
        let frame = timeout(READ_TIMEOUT, body.frame()).await;
        let Some(frame) = frame.map_err(|_| too_slow())? else {
            // A body must not be polled after its end.
            *body = Body::empty();
            break;
        };
        let frame = frame.map_err(|error| {
            tracing::debug!(error = chain(&error), "failed to read a request's message");
            Refusal::Unreadable
        })?;
        bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
    }
    Ok(())
}

fn too_slow() -> Rejected {
    let seconds = READ_TIMEOUT.as_secs();
    let message = format!("no part of the request's message arrived for {seconds} seconds");
    Rejected::new(Rejection::Unavailable, message)
}
