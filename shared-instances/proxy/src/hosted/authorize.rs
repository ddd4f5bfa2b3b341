//! Lets a request pass only if its key may send it.

use std::{sync::Arc, time::Duration};

use bytes::{Bytes, BytesMut};
use futures::{StreamExt, stream};
use http::header::CONTENT_LENGTH;
use http_body_util::BodyExt;
use tokio::time::timeout;
use tower::ServiceExt;
use trilby_net::Share;
use trilby_proxy_core::{
    access::Access,
    api::{Call, GRPC_PREFIX_BYTES, Refusal, message_length},
};

use super::{
    Hosted,
    limit::Admitted,
    rejected::Rejected,
    stack::{Outcome, Stack},
};
use crate::{body::Body, response::Rejection};

/// Timeout for receiving a message that the proxy must check before it forwards the message.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(30);

/// The start of a gRPC request, up to at least the end of its first message. It counts toward its
/// key's buffers until it has been sent to daprd.
struct Received {
    bytes: BytesMut,
    /// Offset of the end of the first message.
    end: usize,
    _share: Share<Arc<str>>,
}

/// Checks the call, and its first message if the call's meaning depends on that.
pub(super) async fn authorize(
    hosted: Arc<Hosted>,
    mut admitted: Admitted,
    inner: Stack<Admitted>,
) -> Outcome {
    let request = &mut admitted.request;
    let grant = request.key.grant();
    let access = Access {
        app_id: &hosted.settings.app_id,
        namespace: &hosted.settings.namespace,
        grant: &grant,
    };
    access.check(&request.call)?;
    if let Call::Message(_, rule) = request.call {
        let body = request.http.body_mut();
        let receiving = receive(&hosted, grant.name.clone(), body, rule.is_client_stream());
        let received = timeout(MESSAGE_TIMEOUT, receiving)
            .await
            .map_err(|_| too_slow())??;
        access.check_operation(&rule.read(&received.bytes[GRPC_PREFIX_BYTES..received.end])?)?;
        let checked = stream::iter([Ok(Bytes::from_owner(received))]);
        // The body must have no known length. daprd would pass a `content-length` on to an HTTP app,
        // together with a shorter body.
        *body = Body::from_stream(checked.chain(std::mem::take(body).into_data_stream()));
        request.http.headers_mut().remove(CONTENT_LENGTH);
    }
    request.call.sanitize(request.http.headers_mut());
    inner.oneshot(admitted).await
}

/// Reads the first message. Unless `is_stream` is true, the body must end after that message.
async fn receive(
    hosted: &Hosted,
    key: Arc<str>,
    body: &mut Body,
    is_stream: bool,
) -> Result<Received, Rejected> {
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
    Ok(Received {
        bytes,
        end,
        _share: share,
    })
}

/// Reads until `bytes` has at least `length` bytes, or until the body ends.
async fn read_up_to(length: usize, body: &mut Body, bytes: &mut BytesMut) -> Result<(), Refusal> {
    while bytes.len() < length {
        let Some(frame) = body.frame().await else {
            // A body must not be polled after its end.
            *body = Body::empty();
            break;
        };
        let frame = frame.map_err(|_| Refusal::Unreadable)?;
        bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
    }
    Ok(())
}

fn too_slow() -> Rejected {
    let seconds = MESSAGE_TIMEOUT.as_secs();
    let message = format!("the request's message did not arrive within {seconds} seconds");
    Rejected::new(Rejection::Unavailable, message)
}

impl AsRef<[u8]> for Received {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
