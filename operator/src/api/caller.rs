//! Who calls, by certificate alone.

use std::net::SocketAddr;

use tonic::{Request, Status};
use trilby_identity_core::Workload;
use trilby_net::Peer;

/// An app that calls, and from where.
pub(super) struct Caller {
    pub(super) app: Workload,
    /// Each connection has its own.
    pub(super) address: SocketAddr,
    pub(super) peer: Peer,
}

/// The caller, if the request is for its own namespace. Its trust domain may be any that the
/// trust anchors vouch for.
pub(super) fn authorize<T>(
    request: &Request<T>,
    namespace: impl FnOnce(&T) -> &str,
) -> Result<Caller, Status> {
    let peer = request.extensions().get::<Peer>();
    let caller = peer.and_then(identify).ok_or_else(|| {
        Status::permission_denied("the identity of the caller could not be determined")
    })?;
    let (own, requested) = (&caller.app.namespace, namespace(request.get_ref()));
    if own != requested {
        // Clients look for this phrase.
        let text = "identity does not match requested namespace";
        let text = format!("{text} exp={requested} got={own}");
        return Err(Status::permission_denied(text));
    }
    Ok(caller)
}

fn identify(peer: &Peer) -> Option<Caller> {
    let app = Workload::try_from(peer.spiffe_id()?).ok()?;
    let is_named = !app.namespace.is_empty() && !app.app_id.is_empty();
    is_named.then(|| Caller {
        app,
        address: peer.address(),
        peer: peer.clone(),
    })
}
