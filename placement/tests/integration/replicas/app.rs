//! The app of a real sidecar. Its actors count their calls since their activation.

use std::{collections::HashMap, net::TcpListener, sync::Arc};

use axum::{
    Json, Router,
    extract::{Path, State},
    routing::{delete, get, put},
};
use bytes::Bytes;
use parking_lot::Mutex;
use serde_json::json;
use tokio::task::JoinSet;

#[derive(Clone)]
struct App {
    name: &'static str,
    counters: Arc<Mutex<HashMap<String, u64>>>,
}

/// Serves an app on a loopback port until `tasks` is dropped. Returns the port.
pub(crate) fn start(name: &'static str, hosts_actors: bool, tasks: &mut JoinSet<()>) -> u16 {
    let entities: &[&str] = if hosts_actors { &["counter"] } else { &[] };
    let counters = Arc::default();
    let router = Router::new()
        .route("/healthz", get(()))
        .route("/dapr/config", get(Json(json!({"entities": entities}))))
        .route("/actors/counter/{id}", delete(deactivate))
        .route("/actors/counter/{id}/method/visit", put(visit))
        .with_state(App { name, counters });
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    listener.set_nonblocking(true).unwrap();
    let listener = tokio::net::TcpListener::from_std(listener).unwrap();
    tasks.spawn(async { axum::serve(listener, router).await.unwrap() });
    port
}

// The handlers read the body. Otherwise the server closes the connection, and daprd loses the next
// request that it sends on it.

/// Returns the app's name and the actor's counter.
async fn visit(State(app): State<App>, Path(id): Path<String>, _body: Bytes) -> String {
    let mut counters = app.counters.lock();
    let counter = counters.entry(id).or_default();
    *counter += 1;
    format!("{} {counter}", app.name)
}

async fn deactivate(State(app): State<App>, Path(id): Path<String>, _body: Bytes) {
    app.counters.lock().remove(&id);
}
