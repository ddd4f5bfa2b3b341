use super::router;
use crate::app::App;
use crate::flags::Flags;
use axum::body::Body;
use axum::http::{Request, StatusCode};
use axum::{Json, Router, routing::any};
use clap::Parser;
use http_body_util::BodyExt;
use serde_json::{Value, json};
use std::sync::Arc;
use tower::ServiceExt;

fn app(flags: &[&str]) -> Router {
    let line = ["testapp", "--hostname=pod-1"].iter().chain(flags);
    router(Arc::new(App::new(&Flags::parse_from(line))))
}

async fn send(app: &Router, method: &str, path: &str, body: &str) -> (StatusCode, Value) {
    let request = Request::builder().method(method).uri(path);
    let request = request
        .header("content-type", "application/json")
        .body(Body::from(body.to_owned()));
    let response = app.clone().oneshot(request.unwrap()).await.unwrap();
    let status = response.status();
    let bytes = response.into_body().collect().await.unwrap().to_bytes();
    let text = || Value::from(String::from_utf8(bytes.to_vec()).unwrap());
    (
        status,
        serde_json::from_slice(&bytes).unwrap_or_else(|_| text()),
    )
}

#[tokio::test]
async fn actor_counts_until_deactivated() {
    let app = app(&[]);
    for expected in 1..=3 {
        let (_, count) = send(&app, "PUT", "/actors/counter/a/method/increment", "").await;
        assert_eq!(count, expected);
    }
    assert_eq!(
        send(&app, "PUT", "/actors/counter/b/method/get", "")
            .await
            .1,
        0
    );
    send(&app, "DELETE", "/actors/counter/a", "").await;
    assert_eq!(
        send(&app, "PUT", "/actors/counter/a/method/get", "")
            .await
            .1,
        0
    );
    let (status, _) = send(&app, "PUT", "/actors/counter/a/method/other", "").await;
    assert_eq!(status, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn records_jobs_and_reminders() {
    let app = app(&[]);
    send(&app, "POST", "/job/once", "{}").await;
    let path = "/actors/counter/a/method/remind/tick";
    let (status, _) = send(&app, "PUT", path, "{}").await;
    assert_eq!(status, StatusCode::OK);
    let (_, received) = send(&app, "GET", "/received", "").await;
    let expected = json!([{"job": "once"}, {"actor": "a", "reminder": "tick"}]);
    assert_eq!(received, expected);
}

/// Checks that the app acknowledges an event only after the ledger app has recorded the event.
#[tokio::test]
async fn records_event_in_ledger_before_acknowledging() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("--ledger=http://{}", listener.local_addr().unwrap());
    let ledger = app(&[]);
    let server = axum::serve(listener, ledger.clone()).into_future();
    let app = app(&[&url]);
    let event = r#"{"data": 7}"#;
    let (_, response) = tokio::select! {
        response = send(&app, "POST", "/events", event) => response,
        exited = server => unreachable!("{exited:?}"),
    };
    assert_eq!(response, json!({"status": "SUCCESS"}));
    let (_, data) = send(&ledger, "GET", "/received/data", "").await;
    assert_eq!(data, json!([7]));
    // The ledger's server was dropped when `select!` finished.
    let (_, response) = send(&app, "POST", "/events", event).await;
    assert_eq!(response, json!({"status": "RETRY"}));
}

#[tokio::test]
async fn hosts_actors_by_default() {
    assert_eq!(
        send(&app(&[]), "GET", "/dapr/config", "").await.1,
        json!({"entities": ["counter"]})
    );
    let without = app(&["--host-actors=false"]);
    assert_eq!(
        send(&without, "GET", "/dapr/config", "").await.1,
        json!({"entities": []})
    );
}

#[tokio::test]
async fn records_events_of_subscribed_topics() {
    let app = app(&["--topics=orders,news"]);
    let (_, subscriptions) = send(&app, "GET", "/dapr/subscribe", "").await;
    assert_eq!(subscriptions[1]["topic"], "news");
    let route = subscriptions[0]["route"].as_str().unwrap();
    let (_, response) = send(&app, "POST", route, r#"{"id":"1"}"#).await;
    assert_eq!(response, json!({"status": "SUCCESS"}));
    assert_eq!(
        send(&app, "GET", "/received", "").await.1,
        json!([{"id": "1"}])
    );
}

#[tokio::test]
async fn resolves_host_names() {
    let (_, addresses) = send(&app(&[]), "GET", "/resolve/localhost", "").await;
    let addresses = addresses.as_array().unwrap();
    assert!(addresses.contains(&json!("127.0.0.1")), "{addresses:?}");
}

#[tokio::test]
async fn returns_bad_gateway_without_sidecar() {
    let (status, _) = send(&app(&["--dapr-http-port=1"]), "GET", "/metadata", "").await;
    assert_eq!(status, StatusCode::BAD_GATEWAY);
}

#[tokio::test]
async fn load_counts_calls_and_reports_failures() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let server = axum::serve(listener, app(&[])).into_future();
    let load = json!({"urls": [format!("{url}/hello"), format!("{url}/nowhere")], "rate": 100,
        "seconds": 1});
    let app = app(&[]);
    let load = load.to_string();
    let (_, outcome) = tokio::select! {
        outcome = send(&app, "POST", "/load", &load) => outcome,
        exited = server => unreachable!("{exited:?}"),
    };
    assert_eq!(
        (&outcome["calls"], &outcome["failed"]),
        (&json!(100), &json!(50))
    );
    assert!(
        outcome["failures"][0]
            .as_str()
            .unwrap()
            .contains("/nowhere: 404")
    );
}

/// Fake sidecar handler that returns the request's method, path and body.
async fn echo(method: axum::http::Method, uri: axum::http::Uri, body: String) -> Json<Value> {
    Json(json!([method.as_str(), uri.path(), body]))
}

#[tokio::test]
async fn forwards_calls_to_sidecar_api() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let sidecar = axum::serve(listener, Router::new().fallback(any(echo))).into_future();
    let app = app(&[&format!("--dapr-http-port={port}")]);
    let calls = async {
        for (method, path, body, expected) in [
            (
                "GET",
                "/state/k",
                "",
                json!(["GET", "/v1.0/state/statestore/k", ""]),
            ),
            (
                "PUT",
                "/state/k",
                "7",
                json!([
                    "POST",
                    "/v1.0/state/statestore",
                    r#"[{"key":"k","value":7}]"#
                ]),
            ),
            (
                "GET",
                "/call/b/hello",
                "",
                json!(["GET", "/v1.0/invoke/b/method/hello", ""]),
            ),
            (
                "POST",
                "/publish/t",
                "{}",
                json!(["POST", "/v1.0/publish/pubsub/t", "{}"]),
            ),
            (
                "GET",
                "/count/a",
                "",
                json!(["PUT", "/v1.0/actors/counter/a/method/increment", ""]),
            ),
            (
                "GET",
                "/binding/b/hello",
                "",
                json!([
                    "POST",
                    "/v1.0/bindings/b",
                    r#"{"metadata":{"path":"/hello"},"operation":"get"}"#
                ]),
            ),
            ("GET", "/metadata", "", json!(["GET", "/v1.0/metadata", ""])),
        ] {
            assert_eq!(
                send(&app, method, path, body).await,
                (StatusCode::OK, expected)
            );
        }
    };
    tokio::select! { () = calls => {}, exited = sidecar => exited.unwrap() }
}
