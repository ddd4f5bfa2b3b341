//! A client for an injector's admission webhook. Like the API server, the client keeps its
//! connection open.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use http::{
    Request,
    header::{CONTENT_TYPE, HOST},
};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::dialer::Dialer;

/// One connection to an injector's webhook.
pub(crate) struct Webhook {
    sender: http1::SendRequest<Full<Bytes>>,
    /// The task that drives the connection. Dropping this field closes the connection.
    _connection: JoinSet<hyper::Result<()>>,
}

// === impl Webhook ===

impl Webhook {
    pub(crate) async fn connect(dialer: &Dialer) -> Result<Self> {
        let stream = dialer
            .dial()
            .await
            .context("failed to connect to the injector")?;
        let (sender, connection) = http1::handshake(stream).await?;
        let mut task = JoinSet::new();
        task.spawn(connection);
        Ok(Self {
            sender,
            _connection: task,
        })
    }

    /// Sends an admission review and returns the response body. Fails unless the HTTP status is
    /// 2xx.
    pub(crate) async fn review(&mut self, review: Bytes) -> Result<Bytes> {
        let request = Request::post("/mutate?timeout=10s")
            .header(HOST, "dapr-sidecar-injector.dapr-system.svc")
            .header(CONTENT_TYPE, "application/json")
            .body(Full::new(review))?;
        let response = self.sender.send_request(request).await;
        let response = response.context("failed to send the admission review")?;
        let status = response.status();
        let body = response.into_body().collect().await?.to_bytes();
        ensure!(
            status.is_success(),
            "the injector responded with {status}: {}",
            String::from_utf8_lossy(&body)
        );
        Ok(body)
    }
}

/// Builds the admission review that the API server sends when `user` creates `pod`.
pub(crate) fn review(pod: &Value, namespace: &str, user: &Value) -> Bytes {
    let review = json!({
        "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
        "request": {
            "uid": "705ab4f5-6393-11e8-b7cc-42010a800002",
            "kind": {"group": "", "version": "v1", "kind": "Pod"},
            "resource": {"group": "", "version": "v1", "resource": "pods"},
            "namespace": namespace, "operation": "CREATE",
            "userInfo": user,
            "object": pod, "oldObject": null, "dryRun": false,
        },
    });
    review.to_string().into()
}
