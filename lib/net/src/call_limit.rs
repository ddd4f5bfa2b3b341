//! Limits the number of in-flight calls that each caller can make to a gRPC server.

use std::{
    fmt,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use axum::http::{Request, Response};
use futures::future::BoxFuture;
use tokio::time::timeout;
use tonic::{Status, body::Body};
use tower::{Layer, Service};
use trilby_identity_core::SpiffeId;

use crate::{Call, Quota, Share, SourceAddress};
use crate::{
    Peer,
    call_log::logged,
    message_limit::{MessageLimit, Taken},
    response::hold_until_sent,
};

/// Default limit on the memory for the requests of one namespace, in bytes.
const REQUEST_BYTES: usize = 64 * 1024 * 1024;

/// A tower layer that limits each caller's in-flight calls to each method, counted across all of
/// the caller's connections. Methods are counted separately, so that long-lived streams cannot block
/// other calls.
///
/// A caller is identified by its SPIFFE ID. A caller without a certificate is identified by its
/// source address. The layer also limits the memory used by each namespace's large requests.
#[derive(Clone, Debug)]
pub struct CallLimit {
    max_calls: usize,
    wait: Duration,
    calls: Quota<CallerAndMethod>,
    messages: MessageLimit,
}

/// A gRPC service wrapped by a [`CallLimit`].
#[derive(Clone, Debug)]
pub struct LimitedCalls<S> {
    server: S,
    limit: CallLimit,
}

/// A caller, and a hash of the method's path. The client chooses the path, which can be long.
type CallerAndMethod = (Caller, u64);

#[derive(Clone, Debug, Eq, Hash, PartialEq)]
enum Caller {
    Workload(Arc<SpiffeId>),
    Address(SourceAddress),
}

// === impl CallLimit ===

impl CallLimit {
    /// Creates a limit of `max_calls` in-flight calls per caller and method. An additional call
    /// waits up to `wait` for another call to finish. If none finishes in time, the waiting call is
    /// rejected with `RESOURCE_EXHAUSTED`.
    pub fn new(max_calls: usize, wait: Duration) -> Self {
        Self {
            max_calls,
            wait,
            calls: Quota::new(max_calls),
            messages: MessageLimit::new(REQUEST_BYTES),
        }
    }

    /// Sets the limit on the memory for the requests of one namespace. The default is 64 MiB.
    #[must_use]
    pub fn with_request_bytes(self, bytes: usize) -> Self {
        Self {
            messages: MessageLimit::new(bytes),
            ..self
        }
    }

    async fn begin(
        &self,
        peer: &Peer,
        method: &str,
    ) -> Result<(Share<CallerAndMethod>, Option<Call>), Status> {
        let caller = Caller::from(peer);
        let method = BuildHasherDefault::<DefaultHasher>::new().hash_one(method);
        let share = timeout(self.wait, self.calls.take((caller.clone(), method))).await;
        let share = share.map_err(|_| {
            Status::resource_exhausted(format!(
                "{caller} has reached its limit of {} in-flight calls across all connections; \
                 finish some calls or retry later",
                self.max_calls
            ))
        })?;
        Ok((share, peer.call()))
    }
}

impl<S> Layer<S> for CallLimit {
    type Service = LimitedCalls<S>;

    fn layer(&self, server: S) -> LimitedCalls<S> {
        LimitedCalls {
            server,
            limit: self.clone(),
        }
    }
}

// === impl LimitedCalls ===

impl<S> Service<Request<Body>> for LimitedCalls<S>
where
    S: Service<Request<Body>, Response = Response<Body>> + Clone + Send + 'static,
    S::Future: Send,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Self::Response, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.server.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        // tower requires calling the instance that was polled for readiness, not its clone.
        let next = self.server.clone();
        let mut server = std::mem::replace(&mut self.server, next);
        let limit = self.limit.clone();
        Box::pin(async move {
            let Some(peer) = request.extensions().get::<Peer>().cloned() else {
                return Ok(logged(server.call(request).await?).map(Body::new));
            };
            let uri = request.uri().clone();
            let call = match limit.begin(&peer, uri.path()).await {
                Ok(call) => call,
                Err(status) => return Ok(logged(status.into_http()).map(Body::new)),
            };
            let taken = Taken::default();
            let request = request.map(|body| limit.messages.limit(body, peer, Arc::clone(&taken)));
            let response = server.call(request).await?;
            Ok(hold_until_sent(response, (call, taken)))
        })
    }
}

// === impl Caller ===

impl From<&Peer> for Caller {
    fn from(peer: &Peer) -> Self {
        match peer.shared_id() {
            Some(id) => Self::Workload(Arc::clone(id)),
            None => Self::Address(peer.address().ip().into()),
        }
    }
}

impl fmt::Display for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Workload(id) => id.fmt(f),
            Self::Address(address) => address.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {

    use http_body_util::{BodyExt, Full};
    use tonic::Code;
    use tower::{ServiceExt, service_fn};

    use super::*;

    /// Makes a call on a new connection from the address `10.0.0.<last>`. The server responds with
    /// one message.
    async fn call(limit: &CallLimit, id: Option<&str>, last: u8) -> Response<Body> {
        call_method(limit, "/Service/Watch", id, last).await
    }

    async fn call_method(
        limit: &CallLimit,
        path: &str,
        id: Option<&str>,
        last: u8,
    ) -> Response<Body> {
        let server = service_fn(async |_: Request<Body>| {
            Ok::<_, !>(Response::new(Body::new(Full::from("message"))))
        });
        let peer = Peer::new(
            ([10, 0, 0, last], 1).into(),
            id.map(|id| id.parse().unwrap()),
        );
        let mut request = Request::post(path).body(Body::empty()).unwrap();
        request.extensions_mut().insert(peer);
        limit.layer(server).oneshot(request).await.unwrap()
    }

    fn rejection(response: &Response<Body>) -> Option<Status> {
        Status::from_header_map(response.headers())
    }

    #[tokio::test]
    async fn limit_applies_across_all_connections_of_an_app() {
        const SHOP: Option<&str> = Some("spiffe://td/ns/default/shop");
        let limit = CallLimit::new(2, Duration::ZERO);
        let in_flight = [call(&limit, SHOP, 1).await, call(&limit, SHOP, 2).await];
        assert!(
            in_flight
                .iter()
                .all(|response| rejection(response).is_none())
        );
        let rejected = rejection(&call(&limit, SHOP, 3).await).unwrap();
        assert_eq!(rejected.code(), Code::ResourceExhausted);
        let expected = "spiffe://td/ns/default/shop has reached its limit of 2 in-flight calls";
        assert!(rejected.message().starts_with(expected), "{rejected}");
        let other = call(&limit, Some("spiffe://td/ns/default/bank"), 1).await;
        assert!(rejection(&other).is_none());
        drop(in_flight);
        assert!(rejection(&call(&limit, SHOP, 3).await).is_none());
    }

    #[tokio::test]
    async fn open_streams_do_not_block_other_methods() {
        let limit = CallLimit::new(1, Duration::ZERO);
        let _stream = call(&limit, None, 1).await;
        assert!(rejection(&call_method(&limit, "/Service/List", None, 1).await).is_none());
    }

    #[tokio::test]
    async fn apps_in_a_namespace_share_the_large_request_limit() {
        let limit = CallLimit::new(10, Duration::ZERO);
        let server = service_fn(async |request: Request<Body>| {
            let read = request.into_body().collect().await;
            read.map(|_| Response::new(Body::new(Full::from("message"))))
        });
        let announce = async |app: &str, mib: u32| {
            let prefix = [&[0][..], &(mib << 20).to_be_bytes()].concat();
            let mut request = Request::new(Body::new(Full::from(prefix)));
            let id = format!("spiffe://td/ns/{app}").parse().ok();
            request
                .extensions_mut()
                .insert(Peer::new(([10, 0, 0, 1], 1).into(), id));
            limit.layer(server).oneshot(request).await
        };
        let first = announce("shop/a", 64).await.unwrap();
        assert_eq!(
            announce("shop/b", 1).await.unwrap_err().code(),
            Code::Unavailable
        );
        announce("shop/b", 0).await.unwrap();
        announce("bank/a", 1).await.unwrap();
        drop(first);
        announce("shop/b", 1).await.unwrap();
    }

    #[tokio::test]
    async fn response_extensions_live_until_the_body_is_sent() {
        let held = Arc::new(());
        let given = Arc::clone(&held);
        let server = service_fn(move |_: Request<Body>| {
            let mut response = Response::new(Body::new(Full::from("message")));
            response.extensions_mut().insert(Arc::clone(&given));
            std::future::ready(Ok::<_, !>(response))
        });
        let mut request = Request::new(Body::empty());
        let peer = Peer::new(([10, 0, 0, 1], 1).into(), None);
        request.extensions_mut().insert(peer);
        let limit = CallLimit::new(1, Duration::ZERO);
        let response = limit.layer(server).oneshot(request).await.unwrap();
        let (_, body) = response.into_parts();
        assert_eq!(Arc::strong_count(&held), 2);
        // The server buffers the message and drops the body, even if the client reads nothing.
        let unread = body.collect().await.unwrap().to_bytes();
        assert_eq!(Arc::strong_count(&held), 2);
        drop(unread);
        assert_eq!(Arc::strong_count(&held), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn limits_by_address_without_certificate_and_waits_for_a_slot() {
        let limit = CallLimit::new(1, Duration::from_secs(10));
        let first = call(&limit, None, 1).await;
        assert!(rejection(&call(&limit, None, 2).await).is_none());
        assert!(rejection(&call(&limit, None, 1).await).is_some());
        let (second, ()) = tokio::join!(call(&limit, None, 1), async {
            tokio::time::sleep(Duration::from_secs(9)).await;
            drop(first);
        });
        assert!(rejection(&second).is_none());
    }
}
