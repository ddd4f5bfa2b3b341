//! The types and adapters from which a listener's stack is built.

use std::sync::Arc;

use http::{Request, Response};
use hyper::body::Incoming;
use tower::{Layer, layer::layer_fn, service_fn, util::BoxCloneSyncService};
use trilby_model::shared::key::TokenDigest;

use super::{rejected::Rejected, state::Hosted};
use crate::{body::Body, request_protocol::RequestProtocol};

/// The response of daprd, or the proxy's reason for not asking daprd.
pub(super) type Outcome = Result<Response<Body>, Rejected>;

/// A service with all layers below it. A layer can pass on a more specific type of request.
pub(super) type Stack<R> = BoxCloneSyncService<R, Response<Body>, Rejected>;

/// A request that has not been authenticated yet.
pub(super) struct ClientRequest {
    pub(super) http: Request<Incoming>,
    pub(super) protocol: RequestProtocol,
    /// The token that the connection's preface named.
    pub(super) preface_token: Option<TokenDigest>,
}

impl ClientRequest {
    pub(super) fn asks_for_tunnel(&self) -> bool {
        self.http.uri().path() == trilby_tunnel::PATH
    }
}

/// Turns a function that may call the rest of a stack into a layer.
pub(super) fn layer<Outer, Inner: 'static, F>(
    hosted: &Arc<Hosted>,
    handle: fn(Arc<Hosted>, Outer, Stack<Inner>) -> F,
) -> impl Layer<Stack<Inner>, Service = Stack<Outer>>
where
    Outer: 'static,
    F: Future<Output = Outcome> + Send + 'static,
{
    layer_fn(move |inner: Stack<Inner>| {
        service(hosted, move |hosted, request| {
            handle(hosted, request, inner.clone())
        })
    })
}

/// Turns a function into the innermost service of a stack.
pub(super) fn service<R, F>(
    hosted: &Arc<Hosted>,
    handle: impl Fn(Arc<Hosted>, R) -> F + Send + Sync + 'static,
) -> Stack<R>
where
    F: Future<Output = Outcome> + Send + 'static,
{
    // Every request clones the service, which must not copy the layers below it.
    let shared = Arc::new((hosted.clone(), handle));
    Stack::new(service_fn(move |request| {
        let (hosted, handle) = &*shared;
        handle(hosted.clone(), request)
    }))
}
