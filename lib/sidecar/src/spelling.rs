//! Annotations that nobody reads, since they are misspelt, or in the wrong place.

use std::sync::LazyLock;

use serde_json::{Value, json};
use trilby_config::truthy;
use trilby_model::{APP_ID, ENABLED};

use crate::{Defaults, InjectionPlan, SidecarConfig, Warning, preview};

const PREFIX: &str = "dapr.io/";

/// What others than the injector read.
const OTHERS: [&str; 4] = [
    ENABLED,
    APP_ID,
    "dapr.io/sidecar-svc-annotations",
    "dapr.io/control-plane",
];

/// All that the injector reads, as it tells itself.
static READ: LazyLock<Vec<String>> = LazyLock::new(|| read().unwrap_or_default());

fn read() -> Option<Vec<String>> {
    let annotations = json!({ENABLED: "true", APP_ID: "app"});
    let pod = json!({"metadata": {"annotations": annotations}, "spec": {"containers": [{"name": "app"}]}});
    let (config, none) = (SidecarConfig::placeholder()?, Defaults::default());
    let InjectionPlan::Inject(candidate) = preview(&pod, &config, &none).ok()?.plan else {
        return None;
    };
    let settings = candidate.settings(&config, &none).into_iter();
    Some(settings.map(|setting| setting.annotation).collect())
}

/// A warning for each annotation that is spelt much like one that is read. Others may be of a newer
/// Dapr.
pub fn misspelt(annotations: &Value) -> Vec<Warning> {
    let known = || OTHERS.into_iter().chain(READ.iter().map(String::as_str));
    let names = annotations.as_object().into_iter().flatten();
    let names = names.map(|(name, _)| name.as_str());
    let unknown = names.filter(|name| name.starts_with(PREFIX) && known().all(|it| it != *name));
    let misspelt = unknown.filter_map(|name| {
        let meant = trilby_diagnostics::lint::nearest(name, known())?;
        let text = format!("{name} has no effect; did you mean {meant}?");
        Some(Warning::new(text))
    });
    misspelt.collect()
}

/// A warning if a workload itself asks for a sidecar and its pod does not, which is easily overlooked.
pub fn misplaced(workload: &Value, pod: &Value) -> Option<Warning> {
    let [enabled, of_pod] = [workload, pod].map(|it| &it["metadata"]["annotations"][ENABLED]);
    let text = format!(
        "{ENABLED} has no effect on the workload itself, so its pods get no sidecar; move the \
         annotations to spec.template.metadata.annotations"
    );
    let is_misplaced = of_pod.is_null() && enabled.as_str().is_some_and(truthy);
    is_misplaced.then(|| Warning::new(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn annotations_that_are_spelt_much_like_others_are_told() {
        let annotations = json!({
            "dapr.io/app-port": "80", "dapr.io/app-prot": "80", "dapr.io/of-a-newer-release": "x",
            "dapr.io/sidecar-svc-annotations": "a=b", "example.com/app-prot": "80",
        });
        let text = "dapr.io/app-prot has no effect; did you mean dapr.io/app-port?";
        assert_eq!(misspelt(&annotations), [Warning::new(text)]);
    }
}
