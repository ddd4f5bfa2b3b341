//! The built-in app of `trilby listen`, which prints each call and acknowledges it.

use std::{
    io::{self, Write},
    net::Ipv4Addr,
    sync::Arc,
};

use anyhow::{Context, Result, ensure};
use axum::{
    Json, Router,
    body::Bytes,
    extract::{DefaultBodyLimit, State},
    response::{IntoResponse, Response},
};
use http::{HeaderMap, Method, StatusCode, Uri};
use serde_json::{Value, json};
use tokio::{net::TcpListener, sync::Notify};
use trilby_tunnel::{Hello, Welcome};

use crate::{flags::ListenFlags, local_app::LocalApp};

/// Maximum size of a printed call, in bytes. daprd's default limit is 4 MiB.
const MAX_BODY_BYTES: usize = 64 << 20;

struct Printer {
    token: String,
    /// The response to `/dapr/subscribe`.
    subscriptions: Value,
    output_closed: Notify,
}

/// Starts the app on a free loopback port. The returned future serves it until standard output is
/// closed.
pub(crate) async fn printer(
    flags: &ListenFlags,
) -> Result<(LocalApp, impl Future<Output = Result<()>>)> {
    let subscriptions = flags
        .subscribe
        .iter()
        .map(|(pubsub, topic)| json!({"pubsubname": pubsub, "topic": topic, "route": "/events"}));
    let printer = Arc::new(Printer {
        token: crate::random_id(),
        subscriptions: subscriptions.collect(),
        output_closed: Notify::new(),
    });
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
    let listener = listener.context("failed to open a local port")?;
    let app = LocalApp::new(listener.local_addr()?.port(), Some(&printer.token))?;
    let router = Router::new().fallback(respond).with_state(printer.clone());
    let router = router.layer(DefaultBodyLimit::max(MAX_BODY_BYTES));
    let serving = axum::serve(listener, router).into_future();
    Ok((app, async move {
        tokio::select! {
            result = serving => result.context("failed to serve the local port"),
            () = printer.output_closed.notified() => Ok(()),
        }
    }))
}

/// Checks that printing the app's calls is possible, and takes nothing from its pods by accident.
pub(crate) fn check(hello: &Hello, welcome: &Welcome) -> Result<()> {
    ensure!(
        welcome.protocol != "grpc",
        "the app's protocol is gRPC, and `trilby listen` prints only HTTP calls; use `trilby connect`"
    );
    ensure!(
        hello.replace || !welcome.app_has_pods,
        "the app has pods, which would never receive the events that are printed here. To watch a \
         topic, listen as another app ID. To take all events from the pods, add --replace"
    );
    Ok(())
}

async fn respond(
    State(printer): State<Arc<Printer>>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    if headers
        .get("dapr-api-token")
        .is_none_or(|token| *token != printer.token)
    {
        return StatusCode::UNAUTHORIZED.into_response();
    }
    match (method.as_str(), uri.path()) {
        ("GET", "/dapr/subscribe") => Json(printer.subscriptions.clone()).into_response(),
        ("GET", "/dapr/config") => Json(json!({})).into_response(),
        // daprd asks with this method whether the app wants the events of an input binding.
        ("OPTIONS", _) => StatusCode::OK.into_response(),
        _ if print(&method, &uri, &body).is_ok() => StatusCode::OK.into_response(),
        // An event that was not printed must be delivered again.
        _ => {
            printer.output_closed.notify_one();
            StatusCode::SERVICE_UNAVAILABLE.into_response()
        }
    }
}

/// Prints a call as one line of JSON.
fn print(method: &Method, uri: &Uri, body: &[u8]) -> io::Result<()> {
    let parsed = serde_json::from_slice::<Value>(body);
    let line = json!({
        "time": format!("{:.3}", trilby_runtime::now()),
        "method": method.as_str(),
        "path": uri.path_and_query().map(ToString::to_string),
        "body": parsed.unwrap_or_else(|_| String::from_utf8_lossy(body).into()),
    });
    writeln!(io::stdout(), "{line}")
}
