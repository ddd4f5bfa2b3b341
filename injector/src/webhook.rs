//! The `/mutate` handler, which responds to admission reviews (Dapr:
//! `pkg/injector/service/handler.go`).

use std::sync::Arc;

use axum::{
    Json, Router,
    body::Bytes,
    extract::{DefaultBodyLimit, State, rejection::BytesRejection},
    http::{
        HeaderMap, StatusCode,
        header::{CONNECTION, CONTENT_TYPE},
    },
    response::{IntoResponse, Response},
    routing::{any, get},
};
use serde_json::{Value, value::RawValue};
use tokio::sync::watch;
use tracing::{Instrument, Level, Span, field::Empty};
use trilby_identity::TrustAnchors;
use trilby_injector_core::{Callers, PodSummary, Request, Review, admit};
use trilby_k8s::ConfigMapData;
use trilby_model::shared::MODE;
use trilby_sidecar::{
    Candidate, Defaults, Denial, Destination, Injection, InjectionInputs, InjectionPlan,
    SidecarConfig, Skip, Warning,
    shared::{Binding, ComponentProfile, ResourceRules, take_over},
};

use crate::{
    Components, Metrics, Rollouts, kubernetes::PROBE_PATH, metrics::Reason, namespaces::Namespaces,
    profiles::Profiles,
};

/// Kind of the `OpenFunction` resource. The webhook mutates only Pods and objects of this kind.
const FUNCTION: &str = "Function";
/// Maximum size of a request body, in bytes. The API server accepts objects of up to 3 MiB, and a
/// review is only slightly larger than its object. Dapr's injector has the same limit.
const MAX_BODY_BYTES: usize = 7 * 1024 * 1024;
/// Maximum size of a body that the server reads, in bytes. A client that slightly exceeds
/// [`MAX_BODY_BYTES`] can then finish sending, and gets status 413 instead of a broken connection.
pub(crate) const MAX_READ_BYTES: usize = MAX_BODY_BYTES + 1024 * 1024;
/// Maximum memory usage of a parsed review, in bytes. The review of a pod with 100 containers uses
/// less than a third of this limit.
const MAX_PARSED_BYTES: usize = 3 * MAX_BODY_BYTES;
/// Maximum length of an untrusted value in the log, in bytes. Kubernetes names are never longer.
const MAX_LOGGED_LEN: usize = 253;
/// Maximum number of warnings logged per pod. The admission response may contain more.
const MAX_LOGGED_WARNINGS: usize = 20;

/// The state that the webhook needs to handle admission reviews.
pub struct Webhook {
    /// Configuration of the injected sidecars.
    pub config: SidecarConfig,
    /// The images of the current sidecar rollout. `None` if sidecar rollouts are disabled.
    pub rollout_images: Option<ConfigMapData>,
    /// Users and service accounts that may request sidecar injection.
    pub callers: Callers,
    /// Root certificates that are passed to sidecars.
    pub anchors: TrustAnchors,
    /// True if sidecars use mTLS with each other.
    pub mtls: watch::Receiver<bool>,
    /// True if sidecars authenticate to sentry with a projected service account token.
    pub identity_token: bool,
    /// Sidecar defaults from namespace annotations.
    pub namespaces: Namespaces,
    /// Source of the Components that define pluggable component containers.
    pub components: Components,
    /// The Components that keep apps from using a shared instance.
    pub profiles: Profiles<ComponentProfile>,
    /// The bounds for the resources of relays.
    pub limit_ranges: Profiles<ResourceRules>,
    /// Source of facts about the Deployment of a pod that requests a shared instance.
    pub rollouts: Rollouts,
    /// Counters of injection requests and their results.
    pub metrics: Metrics,
}

/// Returns the HTTP router that serves `/mutate`.
pub fn router(webhook: Webhook) -> Router {
    Router::new()
        .route("/mutate", any(mutate))
        .route(PROBE_PATH, get(probe))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .with_state(Arc::new(webhook))
}

/// Closes the connection, because a `NetworkPolicy` may block only new connections.
async fn probe() -> impl IntoResponse {
    [(CONNECTION, "close")]
}

async fn mutate(
    State(webhook): State<Arc<Webhook>>,
    headers: HeaderMap,
    body: Result<Bytes, BytesRejection>,
) -> Response {
    webhook.metrics.requested();
    match json_body(&headers, body) {
        Ok(body) => webhook.handle(&body).await,
        Err(rejection) => rejection,
    }
}

fn json_body(headers: &HeaderMap, body: Result<Bytes, BytesRejection>) -> Result<Bytes, Response> {
    let body = body.map_err(IntoResponse::into_response)?;
    if body.is_empty() {
        return Err((StatusCode::BAD_REQUEST, "the request body is empty").into_response());
    }
    if trilby_net::tree_exceeds(&body, MAX_PARSED_BYTES) {
        let text = "the admission review has too many fields";
        return Err((StatusCode::PAYLOAD_TOO_LARGE, text).into_response());
    }
    if headers
        .get(CONTENT_TYPE)
        .is_none_or(|kind| kind != "application/json")
    {
        let text = "the Content-Type must be application/json";
        return Err((StatusCode::UNSUPPORTED_MEDIA_TYPE, text).into_response());
    }
    Ok(body)
}

// === impl Webhook ===

impl Webhook {
    async fn handle(&self, body: &[u8]) -> Response {
        match Review::read(body) {
            Ok(review) => {
                let namespace = truncate(&review.request.namespace);
                let span = tracing::info_span!("admission", namespace, app_id = Empty, pod = Empty);
                self.decide(review).instrument(span).await
            }
            Err(error) => {
                tracing::error!(
                    error = trilby_runtime::chain(&error),
                    "failed to parse admission review"
                );
                self.metrics.failed(String::new(), Reason::Patch);
                Json(trilby_injector_core::Response::unreadable(&error)).into_response()
            }
        }
    }

    async fn decide(&self, review: Review<'_>) -> Response {
        if review.request.kind.kind == FUNCTION {
            return self.take_over(review);
        }
        let defaults = self.namespaces.defaults(&review.request.namespace);
        let images = self
            .rollout_images
            .as_ref()
            .and_then(|data| data.borrow().clone());
        let config = self.config.with_rollout_images(images);
        let anchors = self.anchors.ready().await;
        let destination = Destination {
            namespace: &review.request.namespace,
            config: &config,
            trust_anchors: anchors.pem(),
        };
        let profiles = self.profiles.of(&review.request.namespace);
        let admission = admit(
            &review.request,
            &self.callers,
            &config,
            &defaults,
            &profiles,
        )
        .refresh(review.request.object, destination);
        let app_id = admission.app_id;
        Span::current().record("app_id", &app_id);
        log_request(&review.request, &defaults);
        let namespace = &review.request.namespace;
        let plan = match admission.fallback {
            Some(sidecar)
                if !self
                    .rollouts
                    .can_reject(namespace, sidecar.controller())
                    .await =>
            {
                InjectionPlan::Inject(sidecar)
            }
            _ => admission.plan,
        };
        match plan {
            InjectionPlan::Skip(skip, warnings) => self.skip(review, app_id, skip, &warnings),
            InjectionPlan::Deny(denial) => self.deny(review, app_id, &denial),
            InjectionPlan::Inject(candidate) => match self.inject(*candidate).await {
                Ok(injection) => self.patch(review, app_id, &injection, |app_id| {
                    tracing::debug!("injected sidecar");
                    self.metrics.succeeded(app_id);
                }),
                Err(denial) => self.deny(review, app_id, &denial),
            },
            InjectionPlan::Amend(injection) => self.patch(review, app_id, &injection, |_| {
                tracing::debug!("amended pod that already has a sidecar");
            }),
            InjectionPlan::Bind(binding) => self.bind(review, *binding).await,
        }
    }

    async fn inject(&self, candidate: Candidate) -> Result<Injection, Denial> {
        let components = self.components.for_pod(&candidate).await?;
        let inputs = InjectionInputs {
            trust_anchors: self.anchors.ready().await.pem().to_owned(),
            mtls: *self.mtls.borrow(),
            identity_token: self.identity_token,
        };
        candidate
            .inject(&self.config, &inputs, &components)
            .map_err(Denial::Patch)
    }

    /// Patches an `OpenFunction` Function to use a shared instance. If the Function cannot be
    /// parsed, the webhook admits it unchanged. `OpenFunction` is responsible for rejecting invalid
    /// Functions.
    fn take_over(&self, review: Review<'_>) -> Response {
        let function = review.request.object.map_or_default(RawValue::get);
        let function: Value = serde_json::from_str(function).unwrap_or_else(|error| {
            tracing::debug!(%error, "failed to parse Function; admitting it unchanged");
            Value::Null
        });
        match take_over(&function) {
            Ok(injection) => self.patch(review, String::new(), &injection, drop),
            Err(error) => self.serialization_error(String::new(), &error),
        }
    }

    async fn bind(&self, review: Review<'_>, mut binding: Binding) -> Response {
        let namespace = &review.request.namespace;
        let controller = binding.controller_to_inspect();
        if self.rollouts.replaces_in_place(namespace, controller).await {
            binding.set_replaced_in_place();
        }
        binding.set_resource_rules(ResourceRules::all(self.limit_ranges.of(namespace).iter()));
        let app_id = binding.names().app_id().to_owned();
        let mode = binding.mode();
        match binding.bind(&self.config) {
            Ok(injection) => {
                // The patch is empty if an earlier review already bound the pod.
                let is_new = !injection.patch.is_empty();
                self.patch(review, app_id, &injection, |_| {
                    tracing::debug!(%mode, "bound pod to a shared instance instead of a sidecar");
                    if is_new {
                        self.metrics.bound(mode);
                    }
                })
            }
            Err(error) => self.deny(review, app_id, &Denial::Patch(error)),
        }
    }

    fn skip(
        &self,
        review: Review<'_>,
        app_id: String,
        skip: Skip,
        warnings: &[Warning],
    ) -> Response {
        if matches!(skip, Skip::NotAPod | Skip::Unauthorized) {
            let user = truncate(&review.request.user_info.username);
            tracing::error!(user, "skipped sidecar injection: {skip}");
            self.metrics.failed(app_id, Reason::PodPatch);
        } else {
            tracing::debug!(reason = %skip, "skipped sidecar injection");
        }
        log_warnings(warnings);
        Json(review.allow(warnings)).into_response()
    }

    fn deny(&self, review: Review<'_>, app_id: String, denial: &Denial) -> Response {
        tracing::error!("rejected pod: {denial}");
        self.metrics.failed(app_id, Reason::Patch);
        Json(review.deny(denial)).into_response()
    }

    fn patch(
        &self,
        review: Review<'_>,
        app_id: String,
        injection: &Injection,
        count: impl FnOnce(String),
    ) -> Response {
        log_warnings(&injection.warnings);
        match review.patch(injection) {
            Ok(response) => {
                count(app_id);
                Json(response).into_response()
            }
            Err(error) => self.serialization_error(app_id, &error),
        }
    }

    fn serialization_error(&self, app_id: String, error: &serde_json::Error) -> Response {
        tracing::error!(%error, "failed to serialize patch");
        self.metrics.failed(app_id, Reason::Response);
        (
            StatusCode::INTERNAL_SERVER_ERROR,
            "failed to serialize the patch",
        )
            .into_response()
    }
}

/// Logs the inputs of the decision about a pod, and adds the pod's name to the current span. Does
/// nothing unless debug logs are enabled, because the name requires parsing the pod again.
fn log_request(request: &Request<'_>, defaults: &Defaults) {
    if !tracing::enabled!(Level::DEBUG) {
        return;
    }
    let pod = PodSummary::of(request);
    Span::current().record("pod", pod.name.as_deref().map(truncate));
    tracing::debug!(
        user = truncate(&request.user_info.username),
        enabled = pod.enabled.as_deref().map(truncate),
        mode = pod.mode.as_deref().map(truncate),
        namespace_mode = defaults.get(MODE),
        "reviewing pod"
    );
}

/// Truncates untrusted text for logging.
fn truncate(text: &str) -> &str {
    &text[..text.floor_char_boundary(MAX_LOGGED_LEN)]
}

/// Logs the warnings of an admission review. Users rarely see the warnings in the admission
/// response, because most pods are created by controllers.
fn log_warnings(warnings: &[Warning]) {
    for warning in warnings.iter().take(MAX_LOGGED_WARNINGS) {
        tracing::warn!("{warning}");
    }
}
