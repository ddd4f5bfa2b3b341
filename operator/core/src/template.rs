//! Finds problems in the pod template of a workload, so that they can be reported to the workload's
//! author.
//!
//! Without these reports, the author would not see the problems. The injector's warnings reach only
//! the controller that creates the pods. If daprd fails to start, its error message does not
//! mention the workload.

mod secret_key;

use std::collections::BTreeMap;

use serde_json::Value;
use trilby_diagnostics::Reason;
use trilby_model::shared::INSTANCE;
use trilby_sidecar::{
    Defaults, Denial, Injection, InjectionInputs, InjectionPlan, SidecarConfig, Warning, misplaced,
    misspelt, preview, workload::pod_of,
};

use crate::pods::{CONFIG, first_field};
use crate::status::Presence;
use crate::tokens::TokenSecret;
use secret_key::{SecretKey, find_secrets};

/// Maximum number of problems reported for one template.
const MAX_PROBLEMS: usize = 8;

/// A Dapr-related pod template, reduced to the data needed to find its problems.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Template {
    /// Problems in the template itself, independent of cluster state.
    warnings: Vec<Warning>,
    /// Name of the Configuration that the sidecars request.
    configuration: Option<Box<str>>,
    secrets: Vec<SecretKey>,
    tokens: Vec<TokenSecret>,
}

/// A problem in a pod template.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TemplateProblem {
    /// The reason, used in Events and findings.
    pub reason: Reason,
    /// A message that describes the problem, its effect and the remedy.
    pub text: String,
    /// True if the problem prevents pods or their sidecars from starting.
    pub is_fatal: bool,
}

// === impl Template ===

impl Template {
    /// Parses the pod template of a workload, or a bare pod. `kind` is a separate argument, because
    /// the items of a list response have none.
    ///
    /// Returns the default `Template` if there is nothing to check. That is the case if the pod
    /// template has no problems and references nothing that could be deleted later.
    pub fn new(kind: &str, mut workload: Value) -> Self {
        if let Some(fields) = workload.as_object_mut() {
            fields.insert("kind".to_owned(), kind.into());
        }
        Self::read(&workload).unwrap_or_default()
    }

    fn read(workload: &Value) -> Option<Self> {
        let owner = &workload["metadata"]["ownerReferences"][0]["kind"];
        let pod = pod_of(workload, "")?;
        let labels = &pod["metadata"]["labels"];
        let annotations = &pod["metadata"]["annotations"];
        // Problems of a Job that a CronJob owns are reported on the CronJob.
        if !labels[INSTANCE].is_null() || owner == "CronJob" || is_finished_job(workload) {
            return None;
        }
        if let Some(warning) = misplaced(workload, &pod) {
            return Some(Self::warned(vec![warning]));
        }
        let mut template = Self::of_pod(&pod, annotations)?;
        template.warnings.extend(misspelt(annotations));
        // The template stays in memory, and one annotation can cause thousands of warnings.
        template.warnings.truncate(MAX_PROBLEMS);
        template.warnings.shrink_to_fit();
        Some(template)
    }

    /// Previews injection for a pod created from the template. Returns `None` if the preview fails.
    fn of_pod(pod: &Value, annotations: &Value) -> Option<Self> {
        let config = SidecarConfig::placeholder()?;
        let plan = preview(pod, &config, &Defaults::default()).ok()?.plan;
        Some(match plan {
            InjectionPlan::Skip(_, warnings) => Self::warned(warnings),
            InjectionPlan::Amend(injection) => Self::warned(injection.warnings),
            // The controller of shared instances reports this, and knows the defaults and Components.
            InjectionPlan::Deny(Denial::Unfit(_)) => Self::default(),
            InjectionPlan::Deny(denial) => {
                let message = format!("the injector rejects the workload's pods: {denial}");
                Self::warned(vec![Warning::new(message).fatal()])
            }
            // Missing dependencies of a shared instance are reported on the SharedInstance.
            InjectionPlan::Bind(binding) => Self {
                tokens: TokenSecret::named_by(|key| annotations[key].as_str()),
                ..Self::warned(binding.bind(&config).ok()?.warnings)
            },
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
        let configuration = annotations[CONFIG].as_str().and_then(first_field);
        let mut secrets = Vec::new();
        let patch = serde_json::to_value(&injection.patch).unwrap_or_default();
        find_secrets(&patch, annotations, &mut secrets);
        Self {
            configuration: configuration.map(Box::from),
            secrets,
            tokens: TokenSecret::named_by(|key| annotations[key].as_str()),
            ..Self::warned(injection.warnings)
        }
    }

    fn warned(warnings: Vec<Warning>) -> Self {
        Self {
            warnings,
            ..Self::default()
        }
    }

    /// Returns the name of the Configuration that the sidecars request.
    pub fn configuration(&self) -> Option<&str> {
        self.configuration.as_deref()
    }

    /// Returns the names of the Secrets that the sidecars need.
    pub fn secrets(&self) -> impl Iterator<Item = &str> {
        self.secrets.iter().map(|key| &*key.secret)
    }

    /// Returns the Secrets of the API token and the app token.
    pub fn token_secrets(&self) -> &[TokenSecret] {
        &self.tokens
    }

    /// Returns the problems of the template. These include a Configuration or Secret that is
    /// missing from the workload's namespace.
    pub fn problems(
        &self,
        namespace: &str,
        has_configuration: bool,
        secrets: &BTreeMap<Box<str>, Presence>,
    ) -> Vec<TemplateProblem> {
        let warnings = self.warnings.iter().map(|warning| TemplateProblem {
            reason: warning.reason(),
            text: warning.to_string(),
            is_fatal: warning.is_fatal(),
        });
        let absent = if has_configuration {
            None
        } else {
            self.configuration()
        };
        let configuration = absent.map(|name| {
            let text = format!(
                "{CONFIG}: there is no Configuration {namespace}/{name}, and daprd does not start \
                 without it; create it, or correct the annotation"
            );
            (Reason::ConfigurationNotFound, text)
        });
        let secrets = self
            .secrets
            .iter()
            .filter_map(|key| key.missing(namespace, secrets));
        let missing = configuration.into_iter().chain(secrets);
        let missing = missing.map(|(reason, text)| TemplateProblem {
            reason,
            text,
            is_fatal: true,
        });
        warnings.chain(missing).take(MAX_PROBLEMS).collect()
    }
}

/// Returns true for a Job that creates no more pods.
pub fn is_finished_job(workload: &Value) -> bool {
    let conditions = workload["status"]["conditions"].as_array();
    let is_final = |condition: &Value| {
        matches!(condition["type"].as_str(), Some("Complete" | "Failed"))
            && condition["status"] == "True"
    };
    workload["kind"] == "Job" && conditions.into_iter().flatten().any(is_final)
}

#[cfg(test)]
mod tests;
