//! Composes the handling of a request from tower layers, each of which has one concern.

use std::sync::Arc;

use tower::ServiceBuilder;

use super::{
    authenticate::{authenticate, require_preface_token},
    authorize::authorize,
    dispatch::{dispatch_key, dispatch_port_forward},
    limit::{end_on_revocation, limit},
    observe::{count_key_usage, count_requests},
    results::queue_results,
    service::{ClientRequest, Stack, layer, service},
    settings::Authorization,
    state::Hosted,
};

/// Returns the stack of a listener. A request passes through the layers from top to bottom.
pub(super) fn build(hosted: &Arc<Hosted>, authorization: Authorization) -> Stack<ClientRequest> {
    let counted = ServiceBuilder::new().layer(layer(hosted, count_requests));
    match authorization {
        Authorization::Key => counted
            .layer(layer(hosted, authenticate))
            .layer(layer(hosted, count_key_usage))
            .layer(layer(hosted, limit))
            .layer(layer(hosted, end_on_revocation))
            .layer(layer(hosted, queue_results))
            .layer(layer(hosted, authorize))
            .service(service(hosted, dispatch_key)),
        Authorization::PortForward => counted
            .layer(layer(hosted, require_preface_token))
            .service(service(hosted, dispatch_port_forward)),
    }
}
