//! Decides whether to skip a pod, reject it, inject a sidecar into it, or bind it to a shared
//! instance. The order of the checks follows Dapr (`pkg/injector/service/handler.go`,
//! `pod_patch.go`).

mod annotations;
mod denial;

use serde_json::{
    Value,
    value::{RawValue, to_raw_value},
};
use trilby_model::{APP_ID, app_id::check, shared::Names};

use self::annotations::{missing_annotations, mode, opt_in_warnings};
use crate::{
    Candidate, Defaults, Injection, SidecarConfig, Warning,
    amendment::amend,
    defaults::SettingSources,
    options::Options,
    pod::{AdmissionPod, Metadata, PartialPod},
    shared::Binding,
};

pub use self::denial::{Denial, OwnerError};

/// Maximum length of an app ID. The Service name `<app-id>-dapr` must fit into the 63 characters of
/// a DNS label.
const MAX_APP_ID_LEN: usize = 58;
/// Maximum total size of a pod's annotations. The API server enforces the same limit, but only after
/// the mutating webhooks. Parsed annotations take many times their size in memory.
const MAX_ANNOTATION_BYTES: usize = 256 * 1024;

/// The decision for one admission request.
#[derive(Debug)]
pub struct Admission {
    /// The app ID, for logs and metrics. It comes from the annotation, or from the pod name if the
    /// annotation is not set. The field is empty if the app ID is invalid.
    pub app_id: String,
    /// The action to take for the pod.
    pub plan: InjectionPlan,
}

/// The action that the injector takes for a pod.
#[derive(Debug)]
pub enum InjectionPlan {
    /// Admit the pod unchanged.
    Skip(Skip, Vec<Warning>),
    /// Reject the pod.
    Deny(Denial),
    /// Add a daprd sidecar to the pod.
    Inject(Box<Candidate>),
    /// Adapt a pod that already has a sidecar to the containers that other webhooks have added.
    Amend(Injection),
    /// Configure the pod to use its app's shared instance.
    Bind(Box<Binding>),
}

/// The reason why a pod is admitted unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Skip {
    /// The object is not a pod.
    #[error("the object is not a Pod")]
    NotAPod,
    /// The pod does not opt in to Dapr.
    #[error("the pod does not request a sidecar")]
    NotEnabled,
    /// The caller is not allowed to request sidecar injection.
    #[error("the caller is not allowed to request sidecar injection")]
    Unauthorized,
    /// The pod already has a daprd container.
    #[error("the pod already has a sidecar")]
    Injected,
}

/// Decides whether a pod in `namespace` gets a sidecar, is bound to a shared instance, or neither.
///
/// `authorize` is called only for a pod that opts in to Dapr or cannot be parsed. If `authorize`
/// fails, its error becomes a warning and the pod is admitted unchanged. `defaults` are the
/// namespace's default annotations.
pub fn plan(
    object: Option<&RawValue>,
    namespace: &str,
    authorize: impl FnOnce() -> Result<(), Warning>,
    config: &SidecarConfig,
    defaults: &Defaults,
) -> Admission {
    let partial = PartialPod::read(object);
    let app_id = partial.as_ref().map(|partial| app_id(&partial.metadata));
    let app_id = app_id.filter(|app_id| check(app_id, MAX_APP_ID_LEN).is_ok());
    let app_id = app_id.unwrap_or_default().to_owned();
    // An unparsable object is not skipped here, so that an authorized caller gets the parse error.
    if let Some(partial) = partial.filter(|partial| partial.metadata.opt_in().is_none()) {
        return Admission::skip(app_id, Skip::NotEnabled, opt_in_warnings(&partial.metadata));
    }
    if let Err(warning) = authorize() {
        return Admission::skip(app_id, Skip::Unauthorized, vec![warning]);
    }
    let plan = plan_authorized(object, namespace, config, defaults);
    Admission { app_id, plan }
}

/// Returns the decision that the injector would make if an authorized controller created `pod`.
///
/// # Errors
/// Fails if `pod` cannot be serialized as JSON.
pub fn preview(
    pod: &Value,
    config: &SidecarConfig,
    namespace: &Defaults,
) -> Result<Admission, serde_json::Error> {
    let object = to_raw_value(pod)?;
    let name = pod["metadata"]["namespace"].as_str().unwrap_or_default();
    Ok(plan(Some(&object), name, || Ok(()), config, namespace))
}

fn plan_authorized(
    object: Option<&RawValue>,
    namespace: &str,
    config: &SidecarConfig,
    defaults: &Defaults,
) -> InjectionPlan {
    let pod = match AdmissionPod::read(object) {
        Ok(pod) => pod,
        Err(error) => return InjectionPlan::Deny(Denial::Object(error)),
    };
    if pod.is_injected() {
        let unchanged = || InjectionPlan::Skip(Skip::Injected, Vec::new());
        return amend(&pod).map_or_else(unchanged, InjectionPlan::Amend);
    }
    with_dapr(pod, namespace, config, defaults).unwrap_or_else(InjectionPlan::Deny)
}

/// Returns the plan for a pod that opts in to Dapr.
fn with_dapr(
    pod: AdmissionPod,
    namespace: &str,
    config: &SidecarConfig,
    defaults: &Defaults,
) -> Result<InjectionPlan, Denial> {
    let bytes = pod.metadata.annotation_bytes();
    if bytes > MAX_ANNOTATION_BYTES {
        return Err(Denial::AnnotationSize(bytes));
    }
    let opt_in = pod.metadata.opt_in();
    let is_function = opt_in.is_some_and(|opt_in| opt_in.is_function);
    let (mode, origin) = mode(opt_in.and_then(|opt_in| opt_in.mode), config, defaults)?;
    let annotated = pod.metadata.annotations.get(APP_ID).map(String::as_str);
    let annotated = annotated.filter(|id| !id.is_empty());
    let derived = if is_function && annotated.is_none() {
        pod.function_app_id(namespace)
    } else {
        None
    };
    if mode.is_shared() {
        if !config.shared_instances {
            return Err(Denial::SharedInstancesOff(origin));
        }
        let names = Names::of(derived.as_deref().or(annotated).unwrap_or_default())?;
        let binding = Binding::new(pod, namespace, names, mode, config, defaults);
        if binding.has_relay_with_tls() {
            return Err(Denial::RelayWithTls);
        }
        return Ok(InjectionPlan::Bind(Box::new(binding)));
    }
    let candidate = Candidate::new(pod, derived, namespace, config, defaults)?;
    Ok(InjectionPlan::Inject(Box::new(candidate)))
}

/// Returns the app ID annotation, or the pod name if the annotation is missing or empty.
fn app_id(metadata: &Metadata) -> &str {
    let annotated = metadata.annotations.get(APP_ID).filter(|id| !id.is_empty());
    annotated.unwrap_or(&metadata.name)
}

// === impl Admission ===

impl Admission {
    /// Returns the decision to admit a pod unchanged.
    pub const fn skip(app_id: String, skip: Skip, warnings: Vec<Warning>) -> Self {
        Self {
            app_id,
            plan: InjectionPlan::Skip(skip, warnings),
        }
    }
}

// === impl Candidate ===

impl Candidate {
    /// Validates the app ID and reads the pod's options. `derived` is the fallback app ID for an
    /// `OpenFunction` function that has no app ID annotation.
    fn new(
        mut pod: AdmissionPod,
        derived: Option<String>,
        namespace: &str,
        config: &SidecarConfig,
        defaults: &Defaults,
    ) -> Result<Self, Denial> {
        let app_id = derived.as_deref().unwrap_or(app_id(&pod.metadata));
        check(app_id, MAX_APP_ID_LEN)?;
        let app_id = app_id.to_owned();
        let annotations = missing_annotations(&pod.metadata, derived);
        let added = annotations
            .iter()
            .map(|(key, value)| ((*key).to_owned(), value.clone()));
        pod.metadata.annotations.extend(added);
        namespace.clone_into(&mut pod.metadata.namespace);
        let sources = SettingSources {
            pod: &pod.metadata,
            namespace: defaults,
            cluster: &config.defaults,
        };
        let (options, warnings) = Options::read(sources, &config.for_pod(&pod));
        Ok(Self {
            annotations,
            pod,
            namespace: namespace.to_owned(),
            app_id,
            options,
            warnings,
        })
    }
}

#[cfg(test)]
mod tests;
