//! An in-memory API server with scripted responses, for tests.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

use std::sync::Arc;

use http::{Request, Response};
use http_body_util::BodyExt;
use kube::Client;
use kube::client::Body;
use parking_lot::Mutex;
use serde_json::Value;

type Responder = dyn Fn(&str, &str) -> (u16, Value) + Send + Sync;

/// An in-memory API server that responds based on method and path, and records the requests.
#[derive(Clone)]
pub struct Script {
    respond: Arc<Responder>,
    requests: Arc<Mutex<Vec<(String, Value)>>>,
}

/// Creates an in-memory API server. `respond` maps the method and path of each request to a status
/// code and a JSON body.
pub fn scripted_api(
    respond: impl Fn(&str, &str) -> (u16, Value) + Send + Sync + 'static,
) -> Script {
    Script {
        respond: Arc::new(respond),
        requests: Arc::default(),
    }
}

// === impl Script ===

impl Script {
    /// Returns a client that sends its requests to this server.
    pub fn client(&self) -> Client {
        let script = self.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let script = script.clone();
            async move { Ok::<_, !>(script.handle(request).await) }
        });
        Client::new(service, "default")
    }

    /// Returns a summary of each request so far. A summary consists of the method, the content type
    /// (for PATCH only) and the field manager, separated by spaces.
    pub fn calls(&self) -> Vec<String> {
        self.requests
            .lock()
            .iter()
            .map(|(call, _)| call.clone())
            .collect()
    }

    /// Returns the JSON body of each request so far.
    pub fn bodies(&self) -> Vec<Value> {
        self.requests
            .lock()
            .iter()
            .map(|(_, body)| body.clone())
            .collect()
    }

    async fn handle(&self, request: Request<Body>) -> Response<Body> {
        let (parts, body) = request.into_parts();
        let query = parts.uri.query().unwrap_or_default();
        let manager = query
            .split('&')
            .find_map(|pair| pair.strip_prefix("fieldManager="));
        let kind = match parts.headers.get("content-type") {
            Some(kind) if parts.method == "PATCH" => kind.to_str().ok(),
            _ => None,
        };
        let words = [Some(parts.method.as_str()), kind, manager];
        let call = words.into_iter().flatten().collect::<Vec<_>>().join(" ");
        let body = body.collect().await.unwrap().to_bytes();
        self.requests
            .lock()
            .push((call, serde_json::from_slice(&body).unwrap_or_default()));
        let (code, response) = (self.respond)(parts.method.as_str(), parts.uri.path());
        let body = Body::from(response.to_string().into_bytes());
        Response::builder().status(code).body(body).unwrap()
    }
}
