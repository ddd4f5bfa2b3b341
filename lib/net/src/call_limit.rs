//! What each caller of a gRPC server may have under way.

use std::{
    fmt,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use axum::http::{Request, Response};
use futures::future::BoxFuture;
use http_body_util::BodyExt;
use tokio::time::timeout;
use tonic::{Status, body::Body};
use tower::{Layer, Service};
use trilby_identity_core::SpiffeId;

use crate::{Call, Quota, Share, Source};
use crate::{
    Peer,
    message_limit::{MessageLimit, Taken},
};

/// Bounds the calls under way of each caller, over all its connections. A caller is a SPIFFE ID, or
/// a source address where clients show no certificate. Also bounds the large requests of each namespace.
#[derive(Clone, Debug)]
pub struct CallLimit {
    each: usize,
    wait: Duration,
    calls: Quota<Caller>,
    messages: MessageLimit,
}

/// A server within a [`CallLimit`].
#[derive(Clone, Debug)]
pub struct LimitedCalls<S> {
    server: S,
    limit: CallLimit,
}

#[derive(Clone, Debug, Eq, Hash, PartialEq)]
enum Caller {
    Workload(Arc<SpiffeId>),
    Source(Source),
}

/// A response that holds something, such as a share of a quota, until a server within a [`CallLimit`] has
/// sent it.
pub fn holding<T>(message: T, held: impl Send + Sync + 'static) -> tonic::Response<T> {
    let mut response = tonic::Response::new(message);
    response.extensions_mut().insert(Arc::new(held));
    response
}

// === impl CallLimit ===

impl CallLimit {
    /// Up to `each` calls under way for every caller; one more waits so long for another to end,
    /// and is then refused as `RESOURCE_EXHAUSTED`.
    pub fn new(each: usize, wait: Duration) -> Self {
        Self {
            each,
            wait,
            calls: Quota::new(each),
            messages: MessageLimit::new(),
        }
    }

    async fn begin(&self, peer: &Peer) -> Result<(Share<Caller>, Option<Call>), Status> {
        let caller = Caller::from(peer);
        let share = timeout(self.wait, self.calls.take(caller.clone())).await;
        let share = share.map_err(|_| {
            Status::resource_exhausted(format!(
                "{caller} has {} calls under way over all its connections, which is the most; end \
                 some, or try again later",
                self.each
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
        // The one that said it is ready, as tower asks for.
        let next = self.server.clone();
        let mut server = std::mem::replace(&mut self.server, next);
        let limit = self.limit.clone();
        Box::pin(async move {
            let Some(peer) = request.extensions().get::<Peer>().cloned() else {
                return server.call(request).await;
            };
            let call = match limit.begin(&peer).await {
                Ok(call) => call,
                Err(status) => return Ok(status.into_http()),
            };
            let taken = Taken::default();
            let request = request.map(|body| limit.messages.limit(body, peer, Arc::clone(&taken)));
            let response = server.call(request).await?;
            // The call goes on until the last frame is sent, and so does what its handler gave the
            // response as an extension.
            let held = (call, taken, response.extensions().clone());
            let within_call = |body: Body| {
                Body::new(body.map_frame(move |frame| {
                    let _ = &held;
                    frame
                }))
            };
            Ok(response.map(within_call))
        })
    }
}

// === impl Caller ===

impl From<&Peer> for Caller {
    fn from(peer: &Peer) -> Self {
        match peer.shared_id() {
            Some(id) => Self::Workload(Arc::clone(id)),
            None => Self::Source(peer.address().ip().into()),
        }
    }
}

impl fmt::Display for Caller {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Workload(id) => id.fmt(to),
            Self::Source(source) => source.fmt(to),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http_body_util::Full;
    use tonic::Code;
    use tower::{ServiceExt, service_fn};

    use super::*;

    /// A call from a connection of its own, answered with a message.
    async fn call(limit: &CallLimit, id: Option<&str>, last: u8) -> Response<Body> {
        let server = service_fn(async |_: Request<Body>| {
            Ok::<_, Infallible>(Response::new(Body::new(Full::from("message"))))
        });
        let peer = Peer::new(
            ([10, 0, 0, last], 1).into(),
            id.map(|id| id.parse().unwrap()),
        );
        let mut request = Request::new(Body::empty());
        request.extensions_mut().insert(peer);
        limit.layer(server).oneshot(request).await.unwrap()
    }

    fn refusal(response: &Response<Body>) -> Option<Status> {
        Status::from_header_map(response.headers())
    }

    #[tokio::test]
    async fn an_app_has_its_calls_over_all_connections() {
        const SHOP: Option<&str> = Some("spiffe://td/ns/default/shop");
        let limit = CallLimit::new(2, Duration::ZERO);
        let under_way = [call(&limit, SHOP, 1).await, call(&limit, SHOP, 2).await];
        assert!(under_way.iter().all(|response| refusal(response).is_none()));
        let refused = refusal(&call(&limit, SHOP, 3).await).unwrap();
        assert_eq!(refused.code(), Code::ResourceExhausted);
        let who = "spiffe://td/ns/default/shop has 2 calls under way";
        assert!(refused.message().starts_with(who), "{refused}");
        let other = call(&limit, Some("spiffe://td/ns/default/bank"), 1).await;
        assert!(refusal(&other).is_none());
        drop(under_way);
        assert!(refusal(&call(&limit, SHOP, 3).await).is_none());
    }

    #[tokio::test]
    async fn the_apps_of_a_namespace_share_the_memory_for_large_requests() {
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
    async fn what_a_handler_holds_for_a_response_is_held_until_it_is_sent() {
        let held = Arc::new(());
        let given = Arc::clone(&held);
        let server = service_fn(move |_: Request<Body>| {
            let mut response = Response::new(Body::new(Full::from("message")));
            response.extensions_mut().insert(Arc::clone(&given));
            std::future::ready(Ok::<_, Infallible>(response))
        });
        let mut request = Request::new(Body::empty());
        let peer = Peer::new(([10, 0, 0, 1], 1).into(), None);
        request.extensions_mut().insert(peer);
        let limit = CallLimit::new(1, Duration::ZERO);
        let response = limit.layer(server).oneshot(request).await.unwrap();
        let (_, body) = response.into_parts();
        assert_eq!(Arc::strong_count(&held), 2);
        drop(body);
        assert_eq!(Arc::strong_count(&held), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn without_certificates_an_address_has_them_and_waits() {
        let limit = CallLimit::new(1, Duration::from_secs(10));
        let first = call(&limit, None, 1).await;
        assert!(refusal(&call(&limit, None, 2).await).is_none());
        assert!(refusal(&call(&limit, None, 1).await).is_some());
        let (second, ()) = tokio::join!(call(&limit, None, 1), async {
            tokio::time::sleep(Duration::from_secs(9)).await;
            drop(first);
        });
        assert!(refusal(&second).is_none());
    }
}
