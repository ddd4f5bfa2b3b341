//! What the author of a workload should hear of its pod template: the injector's warnings reach
//! only the controller that makes the pods, and a daprd that doesn't start names nobody.

mod secret_key;

use std::collections::BTreeMap;

use serde_json::Value;
use trilby_diagnostics::Reason;
use trilby_model::shared::INSTANCE;
use trilby_sidecar::{
    Defaults, Injection, InjectionInputs, InjectionPlan, SidecarConfig, Warning, misplaced,
    misspelt, preview, workload::pod_of,
};

use crate::configuration_refs::CONFIG;
use crate::status::Presence;
use secret_key::{SecretKey, find_secrets};

/// More problems in one template are not told.
const MOST: usize = 8;

/// A pod template that has to do with Dapr, reduced to what can be wrong with it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Template {
    /// What is wrong by itself.
    warnings: Vec<Warning>,
    /// The Configuration that its sidecars ask for.
    configuration: Option<Box<str>>,
    secrets: Vec<SecretKey>,
}

/// Something that is wrong with a template.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TemplateProblem {
    /// What it is called.
    pub reason: Reason,
    /// What is wrong, its effect and the remedy.
    pub text: String,
    /// Whether pods or their sidecars don't start for it.
    pub is_fatal: bool,
}

// === impl Template ===

/// Reads the template of a workload. It is the default if there is nothing to tell of it, now or
/// later.
impl From<Value> for Template {
    fn from(workload: Value) -> Self {
        Self::read(workload).unwrap_or_default()
    }
}

impl Template {
    fn read(mut workload: Value) -> Option<Self> {
        // Which kind it is makes no difference here.
        if let Some(fields) = workload.as_object_mut() {
            fields.insert("kind".to_owned(), "Deployment".into());
        }
        let owner = &workload["metadata"]["ownerReferences"][0]["kind"];
        let pod = pod_of(&workload, "")?;
        let (labels, annotations) = (&pod["metadata"]["labels"], &pod["metadata"]["annotations"]);
        // What is wrong with a Job of a CronJob is told of that.
        if !labels[INSTANCE].is_null() || owner == "CronJob" {
            return None;
        }
        if let Some(warning) = misplaced(&workload, &pod) {
            return Some(Self::warned(vec![warning]));
        }
        let mut template = Self::of_pod(&pod, annotations)?;
        template.warnings.extend(misspelt(annotations));
        Some(template)
    }

    /// Reads a pod as its template makes it. None if that can't be told.
    fn of_pod(pod: &Value, annotations: &Value) -> Option<Self> {
        let config = SidecarConfig::placeholder()?;
        let plan = preview(pod, &config, &Defaults::default()).ok()?.plan;
        Some(match plan {
            InjectionPlan::Skip(_, warnings) => Self::warned(warnings),
            InjectionPlan::Deny(denial) => {
                let refusal = format!("its pods are refused: {denial}");
                Self::warned(vec![Warning::new(refusal).fatal()])
            }
            // What its instance needs is told of the SharedInstance.
            InjectionPlan::Bind(binding) => Self::warned(binding.bind(&config).ok()?.warnings),
            InjectionPlan::Inject(candidate) => {
                let inputs = InjectionInputs {
                    trust_anchors: String::new(),
                    mtls: true,
                    identity_token: false,
                };
                Self::injected(candidate.inject(&config, &inputs, &[]).ok()?, annotations)
            }
        })
    }

    fn injected(injection: Injection, annotations: &Value) -> Self {
        let configuration = annotations[CONFIG].as_str().filter(|name| !name.is_empty());
        let mut secrets = Vec::new();
        let patch = serde_json::to_value(&injection.patch).unwrap_or_default();
        find_secrets(&patch, annotations, &mut secrets);
        Self {
            configuration: configuration.map(Box::from),
            secrets,
            ..Self::warned(injection.warnings)
        }
    }

    fn warned(warnings: Vec<Warning>) -> Self {
        Self {
            warnings,
            ..Self::default()
        }
    }

    /// The Configuration that its sidecars ask for.
    pub fn configuration(&self) -> Option<&str> {
        self.configuration.as_deref()
    }

    /// The Secrets that its sidecars need.
    pub fn secrets(&self) -> impl Iterator<Item = &str> {
        self.secrets.iter().map(|it| &*it.secret)
    }

    /// What is wrong, by itself or because something is missing in its namespace.
    pub fn problems(
        &self,
        namespace: &str,
        has_configuration: bool,
        secrets: &BTreeMap<Box<str>, Presence>,
    ) -> Vec<TemplateProblem> {
        let warnings = self.warnings.iter().map(|warning| TemplateProblem {
            reason: Reason::InvalidAnnotation,
            text: warning.to_string(),
            is_fatal: warning.is_fatal(),
        });
        let configuration = self.configuration().filter(|_| !has_configuration).map(|name| {
            let text = format!(
                "{CONFIG}: there is no Configuration {namespace}/{name}, and daprd does not start \
                 without it; create it, or correct the annotation"
            );
            (Reason::ConfigurationNotFound, text)
        });
        let secrets = self
            .secrets
            .iter()
            .filter_map(|it| it.missing(namespace, secrets));
        let missing = configuration.into_iter().chain(secrets);
        let missing = missing.map(|(reason, text)| TemplateProblem {
            reason,
            text,
            is_fatal: true,
        });
        warnings.chain(missing).take(MOST).collect()
    }
}

#[cfg(test)]
mod tests;
