//! Composes the handling of a request from tower layers, each of which has one concern.

use std::sync::Arc;

use http::{Request, Response};
use tower::{Layer, ServiceBuilder, layer::layer_fn, service_fn, util::BoxCloneSyncService};

use super::{
    Authorization, Hosted,
    authenticate::{authenticate, require_preface_token},
    authorize::authorize,
    dispatch::{dispatch_key, dispatch_port_forward},
    limit::{end_on_revocation, limit},
    observe::{count_key_usage, count_requests},
    rejected::Rejected,
};
use crate::body::Body;

/// The response of daprd, or the proxy's reason for not asking daprd.
pub(super) type Outcome = Result<Response<Body>, Rejected>;

/// A service with all layers below it. A layer can pass on a more specific type of request.
pub(super) type Stack<R> = BoxCloneSyncService<R, Response<Body>, Rejected>;

/// Returns the stack of a listener. A request passes through the layers from top to bottom.
pub(super) fn build(hosted: &Arc<Hosted>, authorization: Authorization) -> Stack<Request<Body>> {
    let counted = ServiceBuilder::new().layer(layer(hosted, count_requests));
    match authorization {
        Authorization::Key => counted
            .layer(layer(hosted, authenticate))
            .layer(layer(hosted, count_key_usage))
            .layer(layer(hosted, limit))
            .layer(layer(hosted, end_on_revocation))
            .layer(layer(hosted, authorize))
            .service(service(hosted, dispatch_key)),
        Authorization::PortForward => counted
            .layer(layer(hosted, require_preface_token))
            .service(service(hosted, dispatch_port_forward)),
    }
}

/// Turns a function that may call the rest of a stack into a layer.
fn layer<Outer, Inner: 'static, F>(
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

fn service<R, F>(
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
