//! The actor methods that call daprd during their turn, as the actors of Dapr's SDKs do.

use axum::http::{Method, StatusCode};
use bytes::Bytes;
use serde_json::json;

use crate::app::App;

/// The status and the text of a method's response.
pub(crate) type Outcome = Result<String, (StatusCode, String)>;

/// Name of the only timer of an actor. The timer's callback has the same name.
const TIMER: &str = "tick";

/// Increments the counter in the actor's state, and returns the new value.
pub(crate) async fn save(app: &App, id: &str) -> Outcome {
    let stored = call(app, id, Method::GET, "state/count", String::new()).await?;
    let count = stored.parse().unwrap_or(0_u64) + 1;
    let write = json!([{"operation": "upsert", "request": {"key": "count", "value": count}}]);
    call(app, id, Method::POST, "state", write.to_string()).await?;
    Ok(count.to_string())
}

/// Starts a timer that fires every second.
pub(crate) async fn start_timer(app: &App, id: &str) -> Outcome {
    let timer = json!({"dueTime": "1s", "period": "1s", "callback": TIMER}).to_string();
    call(app, id, Method::POST, &format!("timers/{TIMER}"), timer).await
}

pub(crate) async fn stop_timer(app: &App, id: &str) -> Outcome {
    let path = format!("timers/{TIMER}");
    call(app, id, Method::DELETE, &path, String::new()).await
}

async fn call(app: &App, id: &str, method: Method, path: &str, body: String) -> Outcome {
    let url = format!("/v1.0/actors/{}/{id}/{path}", app.actor_type);
    let failed = |text| (StatusCode::INTERNAL_SERVER_ERROR, text);
    let response = app.sidecar.fetch(method, &url, Bytes::from(body)).await;
    let (status, body) = response.map_err(failed)?;
    let text = String::from_utf8_lossy(&body).into_owned();
    if status.is_success() {
        Ok(text)
    } else {
        Err(failed(text))
    }
}
