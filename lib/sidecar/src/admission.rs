//! Decides whether to skip a pod, reject it, inject a sidecar into it, or bind it to a shared
//! instance. The order of the checks follows Dapr (`pkg/injector/service/handler.go`,
//! `pod_patch.go`).

mod annotations;
mod denial;

use serde_json::{
    Value,
    value::{RawValue, to_raw_value},
};
use trilby_diagnostics::Reason;
use trilby_model::{
    app_id::check,
    shared::{BOUND_TO, Mode, Names},
};

use self::annotations::{missing_annotations, opt_in_warnings};
use crate::{
    Candidate, Defaults, Injection, SettingOrigin, SidecarConfig, Warning,
    amendment::amend,
    defaults::SettingSources,
    options::Options,
    pod::{AdmissionPod, Metadata, PartialPod},
    shared::{Binding, Choice, ComponentProfile, PodProfile, choose, requested_mode},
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
    /// The sidecar for a pod that the plan rejects only because of its mode. The injector uses it where
    /// a rejection would leave a running app without the pod.
    pub fallback: Option<Box<Candidate>>,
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
/// namespace's default annotations, and `components` are the profiles of its Components.
pub fn plan(
    object: Option<&RawValue>,
    namespace: &str,
    authorize: impl FnOnce() -> Result<(), Warning>,
    config: &SidecarConfig,
    defaults: &Defaults,
    components: &[ComponentProfile],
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
    let plan = plan_authorized(object, namespace, config, defaults, components);
    let fallback = match &plan {
        InjectionPlan::Deny(denial) => fallback(denial, object, namespace, config, defaults),
        _ => None,
    };
    Admission {
        app_id,
        plan,
        fallback,
    }
}

/// Returns the sidecar that can replace the `denial`. The creator of a pod without a controller sees
/// the denial, and a sidecar would collide with the relay of a pod that is already bound.
fn fallback(
    denial: &Denial,
    object: Option<&RawValue>,
    namespace: &str,
    config: &SidecarConfig,
    defaults: &Defaults,
) -> Option<Box<Candidate>> {
    if !denial.may_be_caused_by_mode() {
        return None;
    }
    let pod = AdmissionPod::read(object).ok()?;
    if pod.metadata.controller().is_none() || pod.metadata.labels.contains_key(BOUND_TO) {
        return None;
    }
    let mut candidate = Candidate::new(pod, namespace, config, defaults).ok()?;
    candidate.fall_back(format!("the pod gets a sidecar: {denial}"));
    Some(Box::new(candidate))
}

/// Returns the decision that the injector would make if an authorized controller created `pod` in
/// a namespace without Components.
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
    Ok(plan(Some(&object), name, || Ok(()), config, namespace, &[]))
}

fn plan_authorized(
    object: Option<&RawValue>,
    namespace: &str,
    config: &SidecarConfig,
    defaults: &Defaults,
    components: &[ComponentProfile],
) -> InjectionPlan {
    let pod = match AdmissionPod::read(object) {
        Ok(pod) => pod,
        Err(error) => return InjectionPlan::Deny(Denial::Object(error)),
    };
    if pod.is_injected() {
        let unchanged = || InjectionPlan::Skip(Skip::Injected, Vec::new());
        return amend(&pod).map_or_else(unchanged, InjectionPlan::Amend);
    }
    with_dapr(pod, namespace, config, defaults, components).unwrap_or_else(InjectionPlan::Deny)
}

/// Returns the plan for a pod that opts in to Dapr.
fn with_dapr(
    pod: AdmissionPod,
    namespace: &str,
    config: &SidecarConfig,
    defaults: &Defaults,
    components: &[ComponentProfile],
) -> Result<InjectionPlan, Denial> {
    let bytes = pod.metadata.annotation_bytes();
    if bytes > MAX_ANNOTATION_BYTES {
        return Err(Denial::AnnotationSize(bytes));
    }
    defaults.require_security_settings(|key| pod.metadata.annotations.contains_key(key))?;
    let profile = PodProfile::of(&pod, namespace);
    let (requested, origin) = requested_mode(&profile, defaults, &config.defaults);
    if !config.shared_instances && requested.is_ok_and(Mode::is_shared) {
        return Err(Denial::SharedInstancesOff(origin));
    }
    let is_bound = pod
        .metadata
        .labels
        .get(BOUND_TO)
        .is_some_and(|label| label == profile.app_id());
    let sidecar = |pod, fallback: Option<String>| {
        let mut candidate = Candidate::new(pod, namespace, config, defaults)?;
        if let Some(reason) = fallback {
            candidate.fall_back(reason);
        }
        Ok(InjectionPlan::Inject(Box::new(candidate)))
    };
    let mode = match choose(&profile, defaults, &config.defaults, components) {
        Choice::Shared(mode) => mode,
        // An earlier review has bound the pod, and a sidecar would collide with its relay.
        Choice::Fallback(unfit) if is_bound => unfit.mode,
        Choice::Fallback(unfit) => return sidecar(pod, Some(unfit.redacted().to_string())),
        Choice::Sidecar => return sidecar(pod, None),
        Choice::Refused(unfit) => {
            Names::of(profile.app_id())?;
            return Err(Denial::Unfit(unfit.redacted()));
        }
        Choice::Unknown(_) if origin == SettingOrigin::Namespace => {
            return Err(Denial::NamespaceMode);
        }
        Choice::Unknown(error) => return Err(Denial::Mode(error)),
    };
    let names = Names::of(profile.app_id())?;
    let binding = Binding::new(pod, namespace, names, mode, config, defaults);
    Ok(InjectionPlan::Bind(Box::new(binding)))
}

/// Returns the app ID annotation, or the pod name if the annotation is missing or empty.
fn app_id(metadata: &Metadata) -> &str {
    metadata.annotated_app_id().unwrap_or(&metadata.name)
}

// === impl Admission ===

impl Admission {
    /// Returns the decision to admit a pod unchanged.
    pub const fn skip(app_id: String, skip: Skip, warnings: Vec<Warning>) -> Self {
        Self {
            app_id,
            plan: InjectionPlan::Skip(skip, warnings),
            fallback: None,
        }
    }
}

// === impl Candidate ===

impl Candidate {
    fn fall_back(&mut self, reason: String) {
        self.is_fallback = true;
        self.warnings
            .push(Warning::with_reason(Reason::SidecarFallback, reason));
    }

    /// Validates the app ID and reads the pod's options.
    fn new(
        mut pod: AdmissionPod,
        namespace: &str,
        config: &SidecarConfig,
        defaults: &Defaults,
    ) -> Result<Self, Denial> {
        let derived = pod.derived_app_id(namespace);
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
            is_fallback: false,
            options,
            warnings,
        })
    }
}

#[cfg(test)]
mod tests;
