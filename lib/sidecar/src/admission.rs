//! The order in which a review is decided (Dapr: `pkg/injector/service/handler.go`,
//! `pod_patch.go`).

mod annotations;

use serde_json::{
    Value,
    value::{RawValue, to_raw_value},
};
use trilby_model::{
    APP_ID, AppIdError,
    app_id::check,
    shared::{Mode, ModeError, Names},
};

use self::annotations::{addition, lacking, mode};
use crate::{
    Defaults, Setting, SidecarConfig, Source, Warning,
    defaults::SettingSources,
    options::Options,
    pod::{Head, Metadata, Pod},
    shared::Binding,
};

pub use self::annotations::almost_enabled;

/// A label of 63 characters less the `-dapr` of the app's service.
const LONGEST_APP_ID: usize = 58;

/// A decided review.
#[derive(Debug)]
pub struct Admission {
    /// The app-id as annotated, else the pod's name; for logs and metrics, empty if neither can be
    /// one.
    pub app_id: String,
    /// What to do with the pod.
    pub plan: InjectionPlan,
}

/// What to do with a pod.
#[derive(Debug)]
pub enum InjectionPlan {
    /// Allow it as it is.
    Skip(Skip, Vec<Warning>),
    /// Refuse it.
    Deny(Denial),
    /// Give it a sidecar.
    Inject(Box<Candidate>),
    /// Tell it where its shared instance is.
    Bind(Box<Binding>),
}

/// Why a pod is left as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Skip {
    /// The object is no pod.
    #[error("the object is not a Pod")]
    NotAPod,
    /// The pod doesn't ask for a sidecar.
    #[error("the pod does not ask for a sidecar")]
    NotEnabled,
    /// The caller may not ask for one.
    #[error("the caller is not allowed to have pods injected")]
    Unauthorized,
    /// The pod has its sidecar.
    #[error("the pod has its sidecar already")]
    Injected,
}

/// Why a pod is refused. The text is shown to the user.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Denial {
    /// The object can't be read.
    #[error("the pod could not be unmarshalled: {0}")]
    Object(serde_json::Error),
    /// The app-id can't be used.
    #[error(transparent)]
    AppId(#[from] AppIdError),
    /// Nobody knows the mode: a sidecar beside a shared instance would be a second life of the app.
    #[error("{error}{}", addition(*.place))]
    Mode {
        /// What is wrong with it.
        error: ModeError,
        /// Where it is.
        place: Source,
    },
    /// Nobody would make the instance that the pod asks for.
    #[error(
        "trilby.dev/mode: shared instances are off in this cluster{}; write \"sidecar\", or switch them \
         on by the chart's value global.sharedInstances.enabled",
        addition(*.0)
    )]
    SharedInstancesOff(Source),
    /// The Components of the pod's namespace can't be listed.
    #[error("the components to be injected could not be listed: {0}")]
    Components(String),
    /// The patch can't be made.
    #[error("the pod can't be patched for Dapr: {0}")]
    Patch(serde_json::Error),
}

/// A pod that gets its sidecar.
#[derive(Debug)]
pub struct Candidate {
    pub(crate) pod: Pod,
    pub(crate) namespace: String,
    pub(crate) app_id: String,
    /// Annotations that the pod lacks, for those who read them there.
    pub(crate) annotations: Vec<(&'static str, String)>,
    source: Source,
    pub(crate) options: Options,
    pub(crate) warnings: Vec<Warning>,
}

/// Decides whether a pod in `namespace` gets a sidecar, a shared instance or neither.
///
/// `authorize` is called only for a pod that opts in to Dapr. If it fails, the pod is admitted
/// unchanged with the returned warning. `defaults` are those of the namespace.
pub fn plan(
    object: Option<&RawValue>,
    namespace: &str,
    authorize: impl FnOnce() -> Result<(), Warning>,
    config: &SidecarConfig,
    defaults: &Defaults,
) -> Admission {
    let head = Head::read(object);
    let app_id = head.as_ref().map(|head| app_id(&head.metadata));
    let app_id = app_id.filter(|app_id| check(app_id, LONGEST_APP_ID).is_ok());
    let app_id = app_id.unwrap_or_default().to_owned();
    // An object that can't be read passes on: whoever may ask for a sidecar is told the reason.
    if let Some(head) = head.filter(|head| head.metadata.opt_in().is_none()) {
        return Admission::skip(app_id, Skip::NotEnabled, almost_enabled(&head.metadata));
    }
    if let Err(warning) = authorize() {
        return Admission::skip(app_id, Skip::Unauthorized, vec![warning]);
    }
    let plan = plan_authorized(object, namespace, config, defaults);
    Admission { app_id, plan }
}

/// What would become of a pod that a controller of the cluster creates.
///
/// # Errors
/// If the pod is no object.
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
    let pod = match Pod::read(object) {
        Ok(pod) => pod,
        Err(error) => return InjectionPlan::Deny(Denial::Object(error)),
    };
    if pod.is_injected() {
        return InjectionPlan::Skip(Skip::Injected, Vec::new());
    }
    with_dapr(pod, namespace, config, defaults).unwrap_or_else(InjectionPlan::Deny)
}

/// The plan for a pod that is to have Dapr.
fn with_dapr(
    pod: Pod,
    namespace: &str,
    config: &SidecarConfig,
    defaults: &Defaults,
) -> Result<InjectionPlan, Denial> {
    let opt_in = pod.metadata.opt_in();
    let is_function = opt_in.is_some_and(|it| it.is_function);
    let mode = mode(opt_in.and_then(|it| it.mode), config, defaults)?;
    let annotated = pod.metadata.annotations.get(APP_ID).map(String::as_str);
    let annotated = annotated.filter(|id| !id.is_empty());
    let function = || pod.function_app_id(namespace).filter(|_| is_function);
    let derived = annotated.map_or_else(function, |_| None);
    if mode.0.is_shared() {
        if !config.shared_instances {
            return Err(Denial::SharedInstancesOff(mode.1));
        }
        let names = Names::of(derived.as_deref().or(annotated).unwrap_or_default())?;
        let binding = Binding::new(pod, namespace, names, mode, config, defaults);
        return Ok(InjectionPlan::Bind(Box::new(binding)));
    }
    let candidate = Candidate::new(pod, derived, mode.1, namespace, config, defaults)?;
    Ok(InjectionPlan::Inject(Box::new(candidate)))
}

/// The annotation, or the pod's name where that is absent or empty.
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
    /// `derived` is the app-id of a pod that has none of its own, `source` says who wants the
    /// sidecar.
    fn new(
        pod: Pod,
        derived: Option<String>,
        source: Source,
        namespace: &str,
        config: &SidecarConfig,
        defaults: &Defaults,
    ) -> Result<Self, Denial> {
        let app_id = derived.as_deref().unwrap_or(app_id(&pod.metadata));
        check(app_id, LONGEST_APP_ID)?;
        let app_id = app_id.to_owned();
        let sources = SettingSources {
            pod: &pod.metadata,
            namespace: defaults,
            cluster: &config.defaults,
        };
        let (options, warnings) = Options::read(sources, config);
        Ok(Self {
            annotations: lacking(&pod.metadata, derived),
            source,
            pod,
            namespace: namespace.to_owned(),
            app_id,
            options,
            warnings,
        })
    }

    /// All settings of the sidecar, and where each comes from. `namespace` as in [`plan`].
    pub fn settings(&self, config: &SidecarConfig, namespace: &Defaults) -> Vec<Setting> {
        let sources = SettingSources {
            pod: &self.pod.metadata,
            namespace,
            cluster: &config.defaults,
        };
        Options::settings(sources, config, (Mode::Sidecar, self.source))
    }

    /// Whether the Components of the pod's namespace are needed to inject it.
    pub fn wants_components(&self) -> bool {
        self.options.components.inject
    }

    /// Namespace of the pod.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }
}

#[cfg(test)]
mod tests;
