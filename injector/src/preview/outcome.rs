//! What becomes of one pod, as it is printed.

use serde_json::Value;
use trilby_sidecar::{Injection, Setting, Warning, misspelt};

use super::PreviewError;

/// What becomes of one pod.
pub(super) struct Outcome {
    pod: Value,
    headline: String,
    settings: Vec<Setting>,
    pub(super) warnings: Vec<Warning>,
    pub(super) refused: bool,
}

/// Kind, namespace and name of the object in which a pod is described.
pub(super) fn subject(object: &Value, namespace: &str) -> String {
    let kind = object["kind"].as_str().unwrap_or("?");
    let name = object["metadata"]["name"].as_str().unwrap_or("?");
    format!("{kind} {namespace}/{name}")
}

// === impl Outcome ===

impl Outcome {
    /// A pod that stays as it is.
    pub(super) fn bare(pod: Value, headline: String, mut warnings: Vec<Warning>) -> Self {
        warnings.extend(misspelt(&pod["metadata"]["annotations"]));
        Self {
            pod,
            headline,
            settings: Vec::new(),
            warnings,
            refused: false,
        }
    }

    /// A pod about which no injector is asked.
    pub(super) fn unserved(object: &Value, pod: Value, namespace: &str) -> Self {
        let subject = subject(object, namespace);
        let reason = "no injector is asked about this pod; see the labels of its namespace and the \
                      selectors of the MutatingWebhookConfiguration";
        Self::bare(pod, format!("{subject}: no sidecar: {reason}"), Vec::new())
    }

    pub(super) fn refused(pod: Value, headline: String) -> Self {
        Self {
            refused: true,
            ..Self::bare(pod, headline, Vec::new())
        }
    }

    pub(super) fn patched(
        mut pod: Value,
        headline: String,
        settings: Vec<Setting>,
        injection: Injection,
    ) -> Result<Self, PreviewError> {
        json_patch::patch(&mut pod, &injection.patch)?;
        Ok(Self {
            settings,
            ..Self::bare(pod, headline, injection.warnings)
        })
    }

    /// A YAML document: what is said about the pod as comment, then the pod.
    pub(super) fn text(&self) -> Result<String, PreviewError> {
        let mut pod = self.pod.clone();
        // The owner is known by kind and name alone.
        if let Some(metadata) = pod["metadata"].as_object_mut() {
            metadata.remove("ownerReferences");
        }
        let mut lines = vec!["---".to_owned(), format!("# {}", self.headline)];
        lines.extend(
            self.warnings
                .iter()
                .map(|warning| format!("# warning: {warning}")),
        );
        lines.extend(self.settings.iter().map(|setting| {
            let value = setting
                .value
                .as_ref()
                .map_or_else(|| "-".to_owned(), |value| format!("{value:?}"));
            format!(
                "# {:<48} {:<9}  {value}",
                setting.annotation,
                setting.source.as_str()
            )
        }));
        lines.push(trilby_config::yaml::to_string(&pod)?);
        Ok(lines.join("\n"))
    }
}
