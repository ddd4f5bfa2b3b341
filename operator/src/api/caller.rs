//! Identifies and authorizes callers by their client certificate.

use std::net::SocketAddr;

use tonic::{Request, Status, codegen::http};
use trilby_identity_core::Workload;
use trilby_net::Peer;
use trilby_sidecar::shared::ReplicaSize;

/// The app that sent a request, and the connection that it used.
pub(super) struct Caller {
    pub(super) app: Workload,
    /// Remote address, which is unique per connection.
    pub(super) address: SocketAddr,
    pub(super) peer: Peer,
    pub(super) stage: Stage,
    /// The number of sidecars for which the caller stands in.
    pub(super) size: ReplicaSize,
}

/// The stage of its life in which a sidecar requests resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The sidecar starts or restarts its runtime, and exits if the request fails.
    Starting,
    /// The sidecar has loaded its resources, and unloads those that a list omits.
    Running,
}

impl Stage {
    /// daprd sets a deadline only on the requests that it makes while it starts (Dapr:
    /// `pkg/internal/loader/kubernetes`). An open stream would not be a reliable sign, because a
    /// sidecar that reconnects can list before it opens its streams again.
    fn of<T>(request: &Request<T>) -> Self {
        if request.metadata().contains_key("grpc-timeout") {
            Self::Starting
        } else {
            Self::Running
        }
    }
}

/// Records the size that the address in a request announces. The caller can choose any size, which
/// changes only its own limits.
pub(super) fn with_size<B>(mut request: http::Request<B>) -> http::Request<B> {
    let address = request.uri().authority();
    let size = address.map(|address| ReplicaSize::of_address(address.as_str()));
    request.extensions_mut().insert(size.unwrap_or_default());
    request
}

/// Returns the caller if the request is for the caller's own namespace. The caller may be in any
/// trust domain, as long as its certificate validates against the trust anchors.
pub(super) fn authorize<T>(
    request: &Request<T>,
    namespace: impl FnOnce(&T) -> &str,
) -> Result<Caller, Status> {
    let peer = request.extensions().get::<Peer>();
    let size = request.extensions().get().copied().unwrap_or_default();
    let caller = peer.and_then(|peer| identify(peer, Stage::of(request), size));
    let caller = caller.ok_or_else(|| {
        Status::permission_denied("the identity of the caller could not be determined")
    })?;
    let own = &caller.app.namespace;
    let requested = namespace(request.get_ref());
    if own != requested {
        // Clients match this phrase, so it must not change.
        let text = "identity does not match requested namespace";
        let text = format!("{text} exp={requested} got={own}");
        return Err(Status::permission_denied(text));
    }
    Ok(caller)
}

fn identify(peer: &Peer, stage: Stage, size: ReplicaSize) -> Option<Caller> {
    let app = Workload::try_from(peer.spiffe_id()?).ok()?;
    let is_named = !app.namespace.is_empty() && !app.app_id.is_empty();
    is_named.then(|| Caller {
        app,
        address: peer.address(),
        peer: peer.clone(),
        stage,
        size,
    })
}
