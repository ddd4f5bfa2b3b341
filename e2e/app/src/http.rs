use crate::actor;
use crate::app::App;
use crate::load::{self, Load, Outcome};
use anyhow::Context;
use axum::body::to_bytes;
use axum::extract::{Path, RawQuery, Request, State};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, delete, get, post, put};
use axum::{Json, Router};
use bytes::Bytes;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::{conn::auto::Builder, graceful::GracefulShutdown};
use hyper_util::service::TowerToHyperService;
use serde_json::{Value, json};
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use tokio::net::{TcpListener, TcpStream, lookup_host};
use tokio::task::JoinSet;

type Shared = State<Arc<App>>;

/// Maximum size of a request body, in bytes. Larger than any body that a test sends.
const MAX_BODY_BYTES: usize = 64 << 20;
/// Idle timeout for connections. It is longer than daprd's 90 s timeout, so that daprd closes idle
/// connections first. A call fails if the app closes a connection just as daprd reuses it.
const IDLE_TIMEOUT: Duration = Duration::from_mins(2);
const DIAL_TIMEOUT: Duration = Duration::from_secs(1);

/// Serves HTTP until `stopped` resolves.
pub(crate) async fn serve(
    app: Arc<App>,
    address: SocketAddr,
    stopped: impl Future<Output = ()> + Send + 'static,
) -> anyhow::Result<()> {
    let listener = TcpListener::bind(address)
        .await
        .with_context(|| format!("failed to listen on {address}"))?;
    println!("HTTP on {address}");
    let router = router(app);
    let mut http = Builder::new(TokioExecutor::new());
    let http1 = &mut http.http1();
    http1
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE_TIMEOUT);
    let mut connections = JoinSet::new();
    let graceful = GracefulShutdown::new();
    let mut stopped = pin!(stopped);
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let (stream, _) = accepted.context("failed to accept a connection")?;
                let service = TowerToHyperService::new(router.clone());
                let connection = http.serve_connection(TokioIo::new(stream), service);
                connections.spawn(graceful.watch(connection.into_owned()));
            }
            Some(_) = connections.join_next() => {}
            () = &mut stopped => break,
        }
    }
    graceful.shutdown().await;
    Ok(())
}

fn router(app: Arc<App>) -> Router {
    Router::new()
        .merge(control_routes())
        .merge(callback_routes())
        .layer(from_fn(read_first))
        .with_state(app)
}

/// Middleware that reads the whole request body before calling the handler. Responding before the
/// body is read would close the connection. daprd's next call on that connection would then fail.
async fn read_first(request: Request, next: Next) -> Result<Response, StatusCode> {
    let (parts, body) = request.into_parts();
    let body = to_bytes(body, MAX_BODY_BYTES).await;
    let body = body.map_err(|_| StatusCode::PAYLOAD_TOO_LARGE)?;
    Ok(next.run(Request::from_parts(parts, body.into())).await)
}

/// Returns the routes that users and tests call.
fn control_routes() -> Router<Arc<App>> {
    Router::new()
        .route("/healthz", get(StatusCode::NO_CONTENT))
        .route("/hello", any(hello))
        .route("/headers", any(headers))
        .route(
            "/state/{key}",
            get(get_state).put(put_state).post(put_state),
        )
        .route("/call/{app}/{*method}", any(call))
        .route("/publish/{topic}", post(publish).put(publish))
        .route("/received", get(received))
        .route("/received/count", get(received_count))
        .route("/received/data", get(received_data))
        .route("/count/{id}", any(count))
        .route("/binding/{name}/{*path}", get(binding))
        .route("/metadata", get(metadata))
        .route("/api/{*path}", any(api))
        .route("/sleep/{millis}", any(sleep))
        .route("/load", post(load))
        .route("/dial/{address}", get(dial))
        .route("/resolve/{host}", get(resolve))
}

/// Returns the routes that the sidecar calls.
fn callback_routes() -> Router<Arc<App>> {
    Router::new()
        .route("/dapr/subscribe", get(subscriptions))
        .route("/events", post(event))
        .route("/ticks", post(tick))
        .route("/dapr/config", get(actor_config))
        .route("/actors/{type}/{id}", delete(deactivate))
        .route("/actors/{type}/{id}/method/{method}", put(act))
        .route("/actors/{type}/{id}/method/remind/{name}", put(reminded))
        .route("/actors/{type}/{id}/method/timer/{name}", put(timer))
        .route("/configuration/{store}/{key}", post(configured))
        .route("/job/{name}", post(job))
}

async fn hello(State(app): Shared) -> String {
    app.name.clone()
}

/// Returns the request's headers as `name=value` lines.
async fn headers(headers: HeaderMap) -> String {
    let lines = headers
        .iter()
        .map(|(name, value)| format!("{name}={}", value.to_str().unwrap_or_default()));
    lines.collect::<Vec<_>>().join("\n")
}

/// Responds like `/hello` after a delay, to keep a request in flight.
async fn sleep(State(app): Shared, Path(millis): Path<u64>) -> String {
    tokio::time::sleep(Duration::from_millis(millis)).await;
    app.name.clone()
}

/// Forwards a request to a path under `/v1.0/` of daprd's API.
async fn api(
    State(app): Shared,
    Path(path): Path<String>,
    RawQuery(query): RawQuery,
    verb: Method,
    body: Bytes,
) -> Response {
    let path = query.map_or_else(|| path.clone(), |query| format!("{path}?{query}"));
    app.sidecar.call(verb, &path, body).await
}

async fn get_state(State(app): Shared, Path(key): Path<String>) -> Response {
    let path = format!("state/{}/{key}", app.state_store);
    app.sidecar.call(Method::GET, &path, Bytes::new()).await
}

/// Saves the request body as the value of `key`: as JSON if it parses, otherwise as a string.
async fn put_state(State(app): Shared, Path(key): Path<String>, body: Bytes) -> Response {
    let text = || Value::from(String::from_utf8_lossy(&body).into_owned());
    let value = serde_json::from_slice(&body).unwrap_or_else(|_| text());
    let items = json!([{"key": key, "value": value}]).to_string();
    app.sidecar
        .call(
            Method::POST,
            &format!("state/{}", app.state_store),
            items.into(),
        )
        .await
}

async fn call(
    State(app): Shared,
    Path((target, method)): Path<(String, String)>,
    verb: Method,
    body: Bytes,
) -> Response {
    app.sidecar
        .call(verb, &format!("invoke/{target}/method/{method}"), body)
        .await
}

async fn publish(State(app): Shared, Path(topic): Path<String>, body: Bytes) -> Response {
    app.sidecar
        .call(
            Method::POST,
            &format!("publish/{}/{topic}", app.pubsub),
            body,
        )
        .await
}

async fn received(State(app): Shared) -> Json<Vec<Value>> {
    Json(app.received())
}

async fn received_count(State(app): Shared) -> Json<usize> {
    Json(app.received_count())
}

/// Returns the payloads of the received pub/sub events. The envelope that brokers and daprd add is
/// removed.
async fn received_data(State(app): Shared) -> Json<Vec<Value>> {
    let events = app.received().into_iter();
    Json(events.map(|mut event| event["data"].take()).collect())
}

async fn count(State(app): Shared, Path(id): Path<String>) -> Response {
    let path = format!("actors/{}/{id}/method/increment", app.actor_type);
    app.sidecar.call(Method::PUT, &path, Bytes::new()).await
}

/// Invokes the `get` operation of the output binding `name`. Passes `path` in the metadata, where
/// `bindings.http` expects it.
async fn binding(State(app): Shared, Path((name, path)): Path<(String, String)>) -> Response {
    let request = json!({"operation": "get", "metadata": {"path": format!("/{path}")}});
    app.sidecar
        .call(
            Method::POST,
            &format!("bindings/{name}"),
            request.to_string().into(),
        )
        .await
}

async fn metadata(State(app): Shared) -> Response {
    app.sidecar
        .call(Method::GET, "metadata", Bytes::new())
        .await
}

/// Runs a load test. Ignores the request's content type, because requests that come through the
/// Kubernetes API server's proxy have none.
async fn load(State(app): Shared, body: Bytes) -> Result<Json<Outcome>, (StatusCode, String)> {
    let load: Load = serde_json::from_slice(&body)
        .map_err(|error| (StatusCode::BAD_REQUEST, error.to_string()))?;
    Ok(Json(load::run(&app.sidecar, load).await))
}

/// Returns true if a TCP connection to `address` can be established.
async fn dial(Path(address): Path<SocketAddr>) -> Json<bool> {
    let connected = tokio::time::timeout(DIAL_TIMEOUT, TcpStream::connect(address)).await;
    Json(matches!(connected, Ok(Ok(_))))
}

/// Returns the addresses that the pod's DNS servers have for `host`, or none if the lookup fails.
async fn resolve(Path(host): Path<String>) -> Json<Vec<IpAddr>> {
    let addresses = lookup_host((host, 0)).await.into_iter().flatten();
    Json(addresses.map(|address| address.ip()).collect())
}

async fn subscriptions(State(app): Shared) -> Json<Vec<Value>> {
    let subscribe = |topic| json!({"pubsubname": app.pubsub, "topic": topic, "route": "/events"});
    Json(app.topics.iter().map(subscribe).collect())
}

/// Records a pub/sub event. Returns `RETRY` if the event cannot be recorded. Without an inbound
/// retry policy, `pubsub.redis` then discards the event.
async fn event(State(app): Shared, Json(event): Json<Value>) -> Json<Value> {
    let status = match app.record(event).await {
        Ok(()) => "SUCCESS",
        Err(_) => "RETRY",
    };
    Json(json!({"status": status}))
}

/// Records a `bindings.cron` trigger. The trigger's only content is a header with the time.
async fn tick(State(app): Shared, headers: HeaderMap) -> StatusCode {
    let time = headers
        .get("readtimeutc")
        .and_then(|time| time.to_str().ok());
    record(&app, json!({"data": time})).await
}

async fn actor_config(State(app): Shared) -> Json<Value> {
    Json(app.actor_config())
}

async fn deactivate(State(app): Shared, Path((_, id)): Path<(String, String)>) -> StatusCode {
    app.deactivate(&id);
    StatusCode::OK
}

async fn act(
    State(app): Shared,
    Path((_, id, method)): Path<(String, String, String)>,
) -> Response {
    match method.as_str() {
        "increment" => Json(app.increment(&id)).into_response(),
        "get" => Json(app.count(&id)).into_response(),
        "visit" => visit(&app, &id).into_response(),
        "save" => actor::save(&app, &id).await.into_response(),
        "start-timer" => actor::start_timer(&app, &id).await.into_response(),
        "stop-timer" => actor::stop_timer(&app, &id).await.into_response(),
        other => (StatusCode::NOT_FOUND, format!("no actor method {other:?}")).into_response(),
    }
}

/// Returns the actor's host, the actor's counter, and the current time in microseconds. Tests use
/// the time to sort concurrent calls to an actor.
fn visit(app: &App, id: &str) -> String {
    let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_micros();
    format!("{} {} {now}", app.name, app.increment(id))
}

async fn reminded(
    State(app): Shared,
    Path((_, id, name)): Path<(String, String, String)>,
) -> StatusCode {
    record(&app, json!({"actor": id, "reminder": name})).await
}

/// Records a timer with its callback, by which an SDK finds the method to call.
async fn timer(
    State(app): Shared,
    Path((_, id, _)): Path<(String, String, String)>,
    Json(timer): Json<Value>,
) -> StatusCode {
    let data = json!({"actor": id, "callback": timer["callback"]});
    record(&app, json!({"data": data})).await
}

/// Records an update of a configuration store, with the name of the pod that has received it.
async fn configured(State(app): Shared, Json(update): Json<Value>) -> StatusCode {
    record(&app, json!({"data": {"pod": app.name, "update": update}})).await
}

async fn job(State(app): Shared, Path(name): Path<String>) -> StatusCode {
    record(&app, json!({"job": name})).await
}

/// Records an event. Returns 500 if that fails, so that daprd retries.
async fn record(app: &App, event: Value) -> StatusCode {
    match app.record(event).await {
        Ok(()) => StatusCode::OK,
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

#[cfg(test)]
mod tests;
