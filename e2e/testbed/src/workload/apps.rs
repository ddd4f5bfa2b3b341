//! The apps that the sidecars call. The apps run inside the test process, so all their observations
//! share one clock and form a single sequence. Injected faults do not affect the test process, so
//! no observation is lost.

use std::net::Ipv4Addr;

use anyhow::{Context, Result};
use axum::{
    Json, Router,
    extract::{Path, State},
    routing::{delete, get, post, put},
};
use bytes::Bytes;
use serde_json::json;
use tokio::net::TcpListener;

use super::history::{Event, History};
use crate::node::Node;

/// The actor type that all sidecars host.
pub(super) const ACTOR_TYPE: &str = "cart";

#[derive(Clone)]
struct App {
    sidecar: Node,
    history: History,
}

/// Serves one app per sidecar. Returns only on an error.
pub(super) async fn serve_apps(history: &History) -> Result<()> {
    let apps = Node::SIDECARS.map(async |sidecar| {
        let history = history.clone();
        let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, sidecar.app_port())).await?;
        axum::serve(listener, router(App { sidecar, history })).await
    });
    let served = futures::future::try_join_all(apps).await;
    served.map(drop).context("failed to serve the apps")
}

fn router(app: App) -> Router {
    let actor = format!("/actors/{ACTOR_TYPE}/{{id}}");
    Router::new()
        .route("/healthz", get(()))
        .route("/dapr/config", get(Json(json!({"entities": [ACTOR_TYPE]}))))
        .route("/job/{name}", post(deliver))
        .route(&format!("{actor}/method/visit"), put(call))
        .route(&format!("{actor}/method/remind/{{name}}"), put(remind))
        .route(&actor, delete(deactivate))
        .with_state(app)
}

// The handlers read the body. Otherwise the server closes the connection, and daprd loses the next
// request that it sends on it.

async fn deliver(State(app): State<App>, Path(job): Path<String>, _body: Bytes) {
    let sidecar = app.sidecar;
    app.history.record(Event::Delivered { job, sidecar });
}

async fn remind(State(app): State<App>, Path((actor, job)): Path<(String, String)>, _body: Bytes) {
    let sidecar = app.sidecar;
    app.history.record(Event::Called { actor, sidecar });
    app.history.record(Event::Delivered { job, sidecar });
}

async fn call(State(app): State<App>, Path(actor): Path<String>, _body: Bytes) {
    let sidecar = app.sidecar;
    app.history.record(Event::Called { actor, sidecar });
}

async fn deactivate(State(app): State<App>, Path(actor): Path<String>, _body: Bytes) {
    let sidecar = app.sidecar;
    app.history.record(Event::Deactivated { actor, sidecar });
}
