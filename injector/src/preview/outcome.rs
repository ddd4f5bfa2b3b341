//! Formats the preview of one pod.

use serde_json::Value;
use trilby_sidecar::{Injection, Setting, Warning, misspelt};

use super::error::PreviewError;

/// The result of previewing injection for one pod.
pub(super) struct Outcome {
    pod: Value,
    headline: String,
    settings: Vec<Setting>,
    pub(super) warnings: Vec<Warning>,
    pub(super) rejected: bool,
}

/// Formats an object as `Kind namespace/name`.
pub(super) fn subject(object: &Value, namespace: &str) -> String {
    let kind = object["kind"].as_str().unwrap_or("?");
    let name = object["metadata"]["name"].as_str().unwrap_or("?");
    format!("{kind} {namespace}/{name}")
}

// === impl Outcome ===

impl Outcome {
    /// Returns the outcome for a pod that is not modified.
    pub(super) fn unchanged(pod: Value, headline: String, mut warnings: Vec<Warning>) -> Self {
        warnings.extend(misspelt(&pod["metadata"]["annotations"]));
        Self {
            pod,
            headline,
            settings: Vec::new(),
            warnings,
            rejected: false,
        }
    }

    /// Returns the outcome for a pod that no injector webhook selects.
    pub(super) fn unserved(object: &Value, pod: Value, namespace: &str) -> Self {
        let subject = subject(object, namespace);
        let reason = "no injector webhook selects this pod; check the labels of its namespace and the \
             selectors of the MutatingWebhookConfiguration";
        Self::unchanged(pod, format!("{subject}: no sidecar: {reason}"), Vec::new())
    }

    pub(super) fn rejected(pod: Value, headline: String) -> Self {
        Self {
            rejected: true,
            ..Self::unchanged(pod, headline, Vec::new())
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
            ..Self::unchanged(pod, headline, injection.warnings)
        })
    }

    /// Renders the outcome as a YAML document. The headline, warnings and settings come first, as
    /// comments. The pod follows.
    pub(super) fn text(&self) -> Result<String, PreviewError> {
        let mut pod = self.pod.clone();
        // The owner reference is incomplete: only its kind and name are known.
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
