//! `/placement/state` shows the tables of the leader.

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

use crate::{election::Role, namespaces::Namespaces};

#[derive(Clone)]
struct Source {
    role: watch::Receiver<Role>,
    namespaces: Namespaces,
    trusted: Trusted,
}

/// Which callers may see the state of more than one namespace.
#[derive(Clone, Debug)]
pub struct Trusted {
    /// Callers with the bearer token in this file.
    pub token: Option<PathBuf>,
    /// Callers on this machine. Not for pods: behind a service mesh all calls come from the
    /// loopback address.
    pub loopback: bool,
}

/// The endpoint, for the health port.
pub fn routes(role: watch::Receiver<Role>, namespaces: Namespaces, trusted: Trusted) -> Router {
    Router::new()
        .route("/placement/state", any(state))
        .with_state(Source {
            role,
            namespaces,
            trusted,
        })
}

/// A replica that does not lead has no state, and returns `null` as Dapr's does.
async fn state(State(source): State<Source>, request: Request) -> Response {
    if !source.leads() {
        return Json(None::<StateTables>).into_response();
    }
    let (caller, _) = request.into_parts();
    let state = source.namespaces.state().await;
    if state.tables.len() < 2 || source.trusted.includes(&caller).await {
        return Json(state).into_response();
    }
    let why = "the state of several namespaces is shown by the bearer token in \
               --metadata-token-file, outside of Kubernetes also to callers on this machine\n";
    (StatusCode::FORBIDDEN, why).into_response()
}

fn calls_from_loopback(caller: &Parts) -> bool {
    let peer = caller.extensions.get::<ConnectInfo<SocketAddr>>();
    peer.is_some_and(|ConnectInfo(address)| address.ip().to_canonical().is_loopback())
}

// === impl Source ===

impl Source {
    fn leads(&self) -> bool {
        *self.role.borrow() == Role::Leader && self.namespaces.config().lease.is_valid()
    }
}

// === impl Trusted ===

impl Trusted {
    async fn includes(&self, caller: &Parts) -> bool {
        (self.loopback && calls_from_loopback(caller)) || self.has_token(caller).await
    }

    /// The file is read each time, so that the token can be changed.
    async fn has_token(&self, caller: &Parts) -> bool {
        let given = caller.headers.get(AUTHORIZATION);
        let given = given.and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
        let (Some(given), Some(file)) = (given, &self.token) else {
            return false;
        };
        let token = tokio::fs::read(file).await.unwrap_or_default();
        let token = token.trim_ascii();
        !token.is_empty() && verify_slices_are_equal(given, token).is_ok()
    }
}
