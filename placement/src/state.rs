//! The `/placement/state` endpoint, which returns the leader's tables.

use std::{net::SocketAddr, path::PathBuf};

use aws_lc_rs::constant_time::verify_slices_are_equal;
use axum::{
    Json, Router,
    extract::{ConnectInfo, Request, State},
    http::{StatusCode, header::AUTHORIZATION, request::Parts},
    response::{IntoResponse, Response},
    routing::any,
};
use tokio::sync::watch;
use trilby_placement_core::StateTables;

use crate::{namespaces::Namespaces, role::Role};

#[derive(Clone)]
struct StateEndpoint {
    role: watch::Receiver<Role>,
    namespaces: Namespaces,
    trusted: TrustedCallers,
}

/// The callers that may read the state when there is more than one namespace.
#[derive(Clone, Debug)]
pub struct TrustedCallers {
    /// The file with the bearer token that grants access.
    pub token: Option<PathBuf>,
    /// True if callers on the loopback address need no token. This must be false in a pod, because
    /// behind a service mesh all requests come from the loopback address.
    pub loopback: bool,
}

/// Returns the router for `/placement/state`, which is served on the health port.
pub fn routes(
    role: watch::Receiver<Role>,
    namespaces: Namespaces,
    trusted: TrustedCallers,
) -> Router {
    Router::new()
        .route("/placement/state", any(state))
        .with_state(StateEndpoint {
            role,
            namespaces,
            trusted,
        })
}

/// Handles a state request. As in Dapr, a replica that is not the leader returns `null`.
async fn state(State(endpoint): State<StateEndpoint>, request: Request) -> Response {
    if !endpoint.leads() {
        return Json(None::<StateTables>).into_response();
    }
    let (caller, _) = request.into_parts();
    let state = endpoint.namespaces.state().await;
    if state.tables.len() < 2 || endpoint.trusted.includes(&caller).await {
        return Json(state).into_response();
    }
    let message = "reading the state of multiple namespaces requires the bearer token from \
         --metadata-token-file or, outside Kubernetes, a request from the same host\n";
    (StatusCode::FORBIDDEN, message).into_response()
}

fn calls_from_loopback(caller: &Parts) -> bool {
    let peer = caller.extensions.get::<ConnectInfo<SocketAddr>>();
    peer.is_some_and(|ConnectInfo(address)| address.ip().to_canonical().is_loopback())
}

// === impl Source ===

impl StateEndpoint {
    fn leads(&self) -> bool {
        *self.role.borrow() == Role::Leader && self.namespaces.config().lease.is_valid()
    }
}

// === impl Trusted ===

impl TrustedCallers {
    async fn includes(&self, caller: &Parts) -> bool {
        (self.loopback && calls_from_loopback(caller)) || self.has_token(caller).await
    }

    /// Returns true if the request has the bearer token. The file is read for each request, so that
    /// the token can be rotated.
    async fn has_token(&self, caller: &Parts) -> bool {
        let given = caller.headers.get(AUTHORIZATION);
        let given = given.and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
        let (Some(given), Some(file)) = (given, &self.token) else {
            return false;
        };
        let token = trilby_files::read_value(file)
            .await
            .unwrap_or_else(|error| {
                tracing::debug!(file = %file.display(), %error, "failed to read the token file");
                String::new()
            });
        !token.is_empty() && verify_slices_are_equal(given, token.as_bytes()).is_ok()
    }
}
