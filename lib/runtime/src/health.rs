//! Readiness and liveness of a process, served on `/healthz` and `/livez`.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    Router,
    extract::State,
    http::{StatusCode, Uri},
    routing::any,
};
use parking_lot::RwLock;

use crate::LoopMonitor;

/// The readiness conditions and the monitored loops of a process.
///
/// A process is healthy when it has at least one condition, all conditions are met and no loop is
/// stalled.
#[derive(Clone, Debug, Default)]
pub struct Health {
    targets: Arc<RwLock<BTreeMap<&'static str, bool>>>,
    loops: Arc<RwLock<BTreeMap<&'static str, LoopMonitor>>>,
}

/// A named readiness condition. It starts out unmet.
#[derive(Clone, Debug)]
pub struct Target {
    name: &'static str,
    health: Health,
}

// === impl Health ===

impl Health {
    /// Returns the readiness condition called `name`. The first call registers the condition as
    /// unmet.
    pub fn target(&self, name: &'static str) -> Target {
        self.targets.write().entry(name).or_insert(false);
        Target {
            name,
            health: self.clone(),
        }
    }

    /// Returns the stall monitor of the main loop called `name`. The first call registers the
    /// monitor.
    ///
    /// Both `/livez` and `/healthz` fail while the loop is stalled.
    pub fn monitor(&self, name: &'static str) -> LoopMonitor {
        self.loops.write().entry(name).or_default().clone()
    }

    /// Returns the names of the loops that are stalled.
    pub fn stalled(&self) -> Vec<&'static str> {
        let loops = self.loops.read();
        let stalled = loops.iter().filter(|(_, monitor)| monitor.is_stalled());
        stalled.map(|(name, _)| *name).collect()
    }

    /// Returns true if no monitored loop is stalled. If this method returns false, the process must
    /// not renew any lease.
    pub fn is_live(&self) -> bool {
        self.stalled().is_empty()
    }

    /// Returns true if no loop is stalled, at least one readiness condition is registered, and all
    /// conditions are met.
    pub fn is_healthy(&self) -> bool {
        let targets = self.targets.read();
        !targets.is_empty() && targets.values().all(|ready| *ready) && self.is_live()
    }

    /// Returns the names of the readiness conditions that are not met.
    pub fn waiting_for(&self) -> Vec<&'static str> {
        let targets = self.targets.read();
        targets
            .iter()
            .filter(|(_, ready)| !**ready)
            .map(|(name, _)| *name)
            .collect()
    }

    /// Returns the routes of the health port.
    ///
    /// `/healthz` responds to any method with 200 or 503 and an empty body, as Dapr's services do.
    /// With `?verbose`, the body lists the unmet conditions and the stalled loops. `/livez` responds
    /// with 503 and the names of the stalled loops, or with 200 if there are none.
    pub(crate) fn router(self) -> Router {
        Router::new()
            .route("/healthz", any(healthz))
            .route("/livez", any(livez))
            .with_state(self)
    }
}

async fn healthz(State(health): State<Health>, uri: Uri) -> (StatusCode, String) {
    if health.is_healthy() {
        return (StatusCode::OK, String::new());
    }
    let causes = || [health.waiting_for(), health.stalled()].concat().join(", ");
    let body = (uri.query() == Some("verbose")).then(causes);
    (StatusCode::SERVICE_UNAVAILABLE, body.unwrap_or_default())
}

async fn livez(State(health): State<Health>) -> (StatusCode, String) {
    let stalled = health.stalled().join(", ");
    if stalled.is_empty() {
        return (StatusCode::OK, String::new());
    }
    tracing::error!(loops = stalled, "failing liveness: main loop is stalled");
    let body = format!("stalled: {stalled}");
    (StatusCode::SERVICE_UNAVAILABLE, body)
}

// === impl Target ===

impl Target {
    /// Marks the condition as met.
    pub fn ready(&self) {
        self.set(true);
    }

    /// Marks the condition as not met.
    pub fn unready(&self) {
        self.set(false);
    }

    /// Marks the condition as met if `ready` is true, and as not met otherwise.
    pub fn set(&self, ready: bool) {
        let before = self.health.targets.write().insert(self.name, ready);
        if before != Some(ready) {
            tracing::debug!(target_name = self.name, ready, "health condition changed");
        }
    }
}

#[cfg(test)]
mod tests {
    use axum::{body::Body, http::Request};
    use tower::ServiceExt;

    use super::*;

    #[test]
    fn healthy_only_when_conditions_exist_and_all_are_met() {
        let health = Health::default();
        assert!(!health.is_healthy());
        let first = health.target("first");
        let second = health.target("second");
        first.ready();
        assert_eq!(health.waiting_for(), ["second"]);
        second.ready();
        assert!(health.is_healthy());
        first.unready();
        assert!(!health.is_healthy());
    }

    #[test]
    fn registering_a_condition_again_keeps_its_state() {
        let health = Health::default();
        health.target("one").ready();
        health.target("one");
        assert!(health.is_healthy());
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_loop_fails_liveness_and_readiness() {
        let health = Health::default();
        health.target("started").ready();
        let statuses = async || {
            let mut statuses = Vec::new();
            for path in ["/livez", "/healthz"] {
                let request = Request::get(path).body(Body::empty()).unwrap();
                let response = health.clone().router().oneshot(request).await;
                statuses.push(response.unwrap().status().as_u16());
            }
            statuses
        };
        let iteration = health.monitor("dispatcher").iteration();
        assert_eq!(statuses().await, [200, 200]);
        tokio::time::advance(LoopMonitor::STALL_TIMEOUT).await;
        assert_eq!(statuses().await, [503, 503]);
        assert_eq!(health.stalled(), ["dispatcher"]);
        drop(iteration);
        assert_eq!(statuses().await, [200, 200]);
    }

    #[tokio::test]
    async fn serves_any_method_but_only_health_paths() {
        let health = Health::default();
        let status = async |method: &str, path: &str| {
            let request = Request::builder()
                .method(method)
                .uri(path)
                .body(Body::empty());
            let response = health.clone().router().oneshot(request.unwrap()).await;
            response.unwrap().status()
        };
        assert_eq!(
            status("GET", "/healthz").await,
            StatusCode::SERVICE_UNAVAILABLE
        );
        assert_eq!(status("GET", "/livez").await, StatusCode::OK);
        health.target("one").ready();
        assert_eq!(status("GET", "/healthz").await, StatusCode::OK);
        assert_eq!(status("POST", "/healthz").await, StatusCode::OK);
        assert_eq!(status("GET", "/").await, StatusCode::NOT_FOUND);
    }
}
