//! Decides whether the pod is ready: its app must listen, and its instance must respond.

use std::sync::Arc;

use axum::{Router, routing::get};
use http::StatusCode;
use parking_lot::Mutex;

use super::{Inbound, Outbound};

/// The checks behind the relay's readiness probe.
#[derive(Debug)]
pub(super) struct Readiness {
    inbound: Arc<Inbound>,
    outbound: Arc<Outbound>,
    /// The reason why the pod was not ready at the last probe. It is logged when it changes.
    reason: Mutex<Option<String>>,
}

impl Readiness {
    pub(super) fn new(inbound: Arc<Inbound>, outbound: Arc<Outbound>) -> Self {
        Self {
            inbound,
            outbound,
            reason: Mutex::default(),
        }
    }

    /// Returns the routes for the health port, which are those of a sidecar's public port.
    pub(super) fn routes(self) -> Router {
        let pod = Arc::new(self);
        let instance = pod.clone();
        Router::new()
            .route(
                "/v1.0/healthz",
                get(async move || status(pod.problem().await)),
            )
            .route(
                "/v1.0/healthz/outbound",
                get(async move || status(instance.instance_problem().await)),
            )
    }

    async fn problem(&self) -> Option<String> {
        let problem = match self.inbound.closed_port().await {
            Some(address) => Some(format!(
                "the app does not listen on {address}; if it has started, check dapr.io/app-port"
            )),
            None => self.instance_problem().await,
        };
        let mut reason = self.reason.lock();
        if *reason != problem {
            if let Some(problem) = &problem {
                tracing::info!(reason = problem, "the pod is not ready");
            } else {
                tracing::info!("the pod is ready");
            }
            reason.clone_from(&problem);
        }
        problem
    }

    async fn instance_problem(&self) -> Option<String> {
        (!self.outbound.instance_responds().await).then(|| {
            let instance = self.outbound.instance();
            format!("the instance at {instance} does not respond; see `kubectl describe shared`")
        })
    }
}

fn status(problem: Option<String>) -> Result<StatusCode, (StatusCode, String)> {
    problem.map_or(Ok(StatusCode::NO_CONTENT), |problem| {
        Err((StatusCode::SERVICE_UNAVAILABLE, problem))
    })
}
