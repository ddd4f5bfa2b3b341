//! Runs one injector and parses its responses to admission reviews.

use anyhow::{Context, Result};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use json_patch::{Patch, PatchOperation};
use serde::Deserialize;
use serde_json::Value;
use trilby_test_process::Process;

use super::cases::{Case, Settings};
use crate::{
    dialer::Dialer,
    service::{Implementation, Service},
    stage::Stage,
    webhook::{Webhook, review},
};

/// Environment variables for both injectors, in addition to the variables that [`Stage`] sets.
///
/// Features that only Trilby has are disabled. With their default settings, the two injectors would
/// patch every pod differently. docs/concepts/injection.md explains those defaults.
const ENVIRONMENT: [(&str, &str); 7] = [
    ("KUBE_CLUSTER_DOMAIN", "cluster.local"),
    (
        "IGNORE_ENTRYPOINT_TOLERATIONS",
        r#"[{"key":"virtual","operator":"Exists","effect":"NoSchedule"},
            {"key":"timed","operator":"Exists","effect":"NoExecute","tolerationSeconds":60}]"#,
    ),
    ("ALLOWED_SERVICE_ACCOUNTS", "team-?:deploy*"),
    ("NATIVE_SIDECAR_IN_JOBS", "false"),
    ("SHUTDOWN_DELAY_SECONDS", "0"),
    ("SIDECAR_DROP_ALL_CAPABILITIES", "false"),
    ("SIDECAR_SECCOMP_RUNTIME_DEFAULT", "false"),
];

/// A running injector.
pub(super) struct Injector {
    _running: Process,
    dialer: Dialer,
}

/// An injector's response to the admission review of a pod.
#[derive(Debug)]
pub(super) enum ReviewResult {
    /// The pod was allowed with a patch. `pod` is the patched pod. `order` lists the type and path
    /// of each patch operation.
    Patched { pod: Value, order: Vec<String> },
    /// The pod was allowed without a patch.
    Unpatched,
    /// The pod was denied with this message.
    Denied(String),
    /// The connection was closed without a response.
    NoResponse,
}

#[derive(Deserialize)]
struct AdmissionReview {
    response: Response,
}

#[derive(Deserialize)]
struct Response {
    allowed: bool,
    #[serde(default)]
    status: Status,
    patch: Option<String>,
}

#[derive(Default, Deserialize)]
struct Status {
    #[serde(default)]
    message: String,
}

// === impl Injector ===

impl Injector {
    pub(super) async fn start(
        stage: &Stage,
        implementation: Implementation,
        settings: &Settings,
    ) -> Result<Self> {
        let (mut launch, site) = stage.launch(Service::Injector, implementation)?;
        let common = ENVIRONMENT.map(|(name, value)| (name.to_owned(), value.to_owned()));
        launch.environment.extend(common);
        launch.environment.extend(settings.environment.clone());
        launch.arguments.extend(settings.arguments.clone());
        let (running, _) = launch.start_healthy(site.healthz).await?;
        Ok(Self {
            _running: running,
            dialer: Dialer::new(&stage.anchors(), "dapr-injector", site.port)?,
        })
    }

    /// Sends an admission review for `pod`. The namespace and the user come from `case`.
    ///
    /// Each review uses a new connection, so that a broken connection does not affect the next pod.
    pub(super) async fn send_review(&self, case: &Case, pod: &Value) -> Result<ReviewResult> {
        let mut webhook = Webhook::connect(&self.dialer).await?;
        let review = review(pod, &case.namespace, &case.user);
        match webhook.review(review).await {
            Ok(body) => ReviewResult::read(&body, pod).with_context(|| {
                format!(
                    "failed to parse the response {}",
                    String::from_utf8_lossy(&body)
                )
            }),
            Err(error) if error.is::<hyper::Error>() => Ok(ReviewResult::NoResponse),
            Err(error) => Err(error),
        }
    }
}

// === impl ReviewResult ===

impl ReviewResult {
    fn read(body: &[u8], pod: &Value) -> Result<Self> {
        let AdmissionReview { response } = serde_json::from_slice(body)?;
        match response.patch {
            _ if !response.allowed => Ok(Self::Denied(response.status.message)),
            None => Ok(Self::Unpatched),
            Some(patch) => Self::patched(&STANDARD.decode(patch)?, pod),
        }
    }

    fn patched(patch: &[u8], pod: &Value) -> Result<Self> {
        let patch: Patch = serde_json::from_slice(patch)?;
        let mut pod = pod.clone();
        json_patch::patch(&mut pod, &patch).context("failed to apply the patch")?;
        let order = patch.0.iter().map(describe_operation).collect();
        Ok(Self::Patched { pod, order })
    }

    /// Returns a short description of the response, for messages.
    pub(super) fn describe(&self) -> String {
        match self {
            Self::Patched { .. } => "patched".into(),
            Self::Unpatched => "allowed without a patch".into(),
            Self::Denied(message) => format!("denied: {message}"),
            Self::NoResponse => "no response".into(),
        }
    }

    /// Returns the patched pod, or `None` if the response has no patch.
    pub(super) const fn pod(&self) -> Option<&Value> {
        match self {
            Self::Patched { pod, .. } => Some(pod),
            _ => None,
        }
    }

    /// Returns the patch operations in order.
    pub(super) fn order(&self) -> &[String] {
        match self {
            Self::Patched { order, .. } => order,
            _ => &[],
        }
    }
}

fn describe_operation(operation: &PatchOperation) -> String {
    let kind = match operation {
        PatchOperation::Add(_) => "add",
        PatchOperation::Remove(_) => "remove",
        PatchOperation::Replace(_) => "replace",
        PatchOperation::Move(_) => "move",
        PatchOperation::Copy(_) => "copy",
        PatchOperation::Test(_) => "test",
    };
    format!("{kind} {}", operation.path())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(response: &Value) -> ReviewResult {
        let review = json!({"response": response}).to_string();
        ReviewResult::read(review.as_bytes(), &json!({"spec": {}})).unwrap()
    }

    #[test]
    fn parses_responses() {
        assert!(matches!(
            read(&json!({"allowed": true})),
            ReviewResult::Unpatched
        ));
        let denied = read(&json!({"allowed": false, "status": {"message": "no"}}));
        assert!(matches!(denied, ReviewResult::Denied(message) if message == "no"));
        let patch = json!([{"op": "add", "path": "/spec/a", "value": 1}]).to_string();
        let patched = read(&json!({"allowed": true, "patch": STANDARD.encode(patch)}));
        assert_eq!(patched.pod(), Some(&json!({"spec": {"a": 1}})));
        assert_eq!(patched.order(), ["add /spec/a"]);
    }
}
