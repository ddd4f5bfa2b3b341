//! The scenario's own requests to the API server. The audit log does not record them.

use std::{collections::HashSet, pin::pin};

use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt, stream};
use http::{Method, Request, header::CONTENT_TYPE};
use kube::{
    Api, Client, ResourceExt,
    api::{ApiResource, DynamicObject},
    runtime::{WatchStreamExt, watcher},
};
use serde_json::{Value, json};
use trilby_test_tools::ApiServer;

use crate::service::{NAMESPACE, TRUST_DOMAIN};

/// Number of concurrent requests. It is enough to keep the API server busy.
const CONCURRENCY: usize = 32;

/// A client with the rights of an administrator.
pub(super) struct Admin(Client);

/// Calls `request` for all `items` concurrently, and returns the results in the order of `items`.
pub(super) async fn for_each<T, R>(
    items: impl Iterator<Item = T>,
    request: impl AsyncFn(T) -> Result<R>,
) -> Result<Vec<R>> {
    let requests = stream::iter(items).map(|item| request(item));
    requests.buffered(CONCURRENCY).try_collect().await
}

/// Returns the audience of the tokens that sentry accepts.
pub(super) fn sentry_audience() -> String {
    format!("spiffe://{TRUST_DOMAIN}/ns/{NAMESPACE}/dapr-sentry")
}

// === impl Admin ===

impl Admin {
    pub(super) async fn connect(server: &ApiServer) -> Result<Self> {
        Ok(Self(trilby_k8s::client(Some(server.kubeconfig())).await?))
    }

    pub(super) fn client(&self) -> Client {
        self.0.clone()
    }

    /// Creates an object, and then writes its status if it has one.
    pub(super) async fn create(&self, object: &Value) -> Result<()> {
        self.send(Method::POST, &collection(object), object).await?;
        if let Some(status) = object.get("status") {
            let path = format!("{}/status", path(object));
            let body = json!({"status": status});
            self.send(Method::PATCH, &path, &body).await?;
        }
        Ok(())
    }

    /// Merges `object` into the existing object of the same name.
    pub(super) async fn update(&self, object: &Value) -> Result<()> {
        let response = self.send(Method::PATCH, &path(object), object).await;
        response.map(drop)
    }

    /// Returns a token of a service account that is bound to a pod. Without an `audience`, the
    /// token is for the API server.
    pub(super) async fn token(
        &self,
        namespace: &str,
        account: &str,
        pod: &str,
        audience: Option<&str>,
    ) -> Result<String> {
        let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token");
        let request = json!({"spec": {"audiences": audience.as_slice(),
            "boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": pod}}});
        let response = self.send(Method::POST, &path, &request).await?;
        let response: Value = serde_json::from_str(&response)?;
        let token = response["status"]["token"].as_str();
        Ok(token.context("the response has no token")?.to_owned())
    }

    pub(super) async fn is_ready(&self) -> Result<bool> {
        let request = Request::get("/readyz").body(Vec::new())?;
        Ok(self.0.request_text(request).await.is_ok())
    }

    /// Waits until `count` objects in the cluster match both `selection` and `condition`. Uses a
    /// watch, because repeated lists would slow down the API server. Callers must set a deadline.
    pub(super) async fn await_objects(
        &self,
        resource: &ApiResource,
        selection: watcher::Config,
        count: usize,
        condition: impl Fn(&DynamicObject) -> bool,
    ) {
        let api = Api::all_with(self.client(), resource);
        let mut objects = pin!(watcher(api, selection).default_backoff().applied_objects());
        let mut matching = HashSet::new();
        while matching.len() < count {
            // The watcher retries after an error.
            if let Some(Ok(object)) = objects.next().await
                && condition(&object)
            {
                matching.insert(object.uid());
            }
        }
    }

    async fn send(&self, method: Method, path: &str, body: &Value) -> Result<String> {
        let content_type = match method {
            Method::PATCH => "application/merge-patch+json",
            _ => "application/json",
        };
        let request = Request::builder().method(&method).uri(path);
        let request = request.header(CONTENT_TYPE, content_type);
        let response = self
            .0
            .request_text(request.body(serde_json::to_vec(body)?)?);
        (response.await).with_context(|| format!("failed to {method} {path}"))
    }
}

/// Returns the URL path of the collection that contains `object`.
fn collection(object: &Value) -> String {
    let version = object["apiVersion"].as_str().unwrap_or_default();
    let root = if version == "v1" { "api" } else { "apis" };
    let kind = object["kind"].as_str().unwrap_or_default().to_lowercase();
    match object["metadata"]["namespace"].as_str() {
        Some(namespace) => format!("/{root}/{version}/namespaces/{namespace}/{kind}s"),
        None => format!("/{root}/{version}/{kind}s"),
    }
}

fn path(object: &Value) -> String {
    let name = object["metadata"]["name"].as_str().unwrap_or_default();
    format!("{}/{name}", collection(object))
}
