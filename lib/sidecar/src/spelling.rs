//! Detects annotations that have no effect because they are misspelled or on the wrong object.

use std::{collections::BTreeSet, sync::LazyLock};

use serde_json::Value;
use trilby_config::truthy;
use trilby_diagnostics::lint::nearest;
use trilby_model::{APP_ID, ENABLED, shared::MODE};

use crate::{SidecarConfig, Warning, options::Options};

/// Valid annotations that are not sidecar settings. [`SETTING_KEYS`] does not include them.
const OTHER_KEYS: [&str; 5] = [
    ENABLED,
    APP_ID,
    MODE,
    "dapr.io/sidecar-svc-annotations",
    "dapr.io/control-plane",
];

/// All annotations that the injector reads as sidecar settings.
static SETTING_KEYS: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    let config = SidecarConfig::placeholder();
    config.as_ref().map_or_default(Options::keys)
});

/// Returns the names of all annotations that users set on a pod template.
pub(crate) fn known() -> impl Iterator<Item = &'static str> {
    let settings = SETTING_KEYS.iter().map(String::as_str);
    OTHER_KEYS.into_iter().chain(settings)
}

/// Returns a warning for each unknown annotation that closely resembles a known one. Other unknown
/// annotations are not reported, because they may belong to a newer release.
pub fn misspelt(annotations: &Value) -> Vec<Warning> {
    let names = annotations.as_object().into_iter().flatten();
    let misspelt = names.filter_map(|(name, _)| {
        let meant = meant(name)?;
        let text = format!("{name} has no effect; did you mean {meant}?");
        Some(Warning::new(text))
    });
    misspelt.collect()
}

/// Returns the known annotation that `name` misspells, or that has the other project's prefix.
fn meant(name: &str) -> Option<&'static str> {
    let lowercase = name.to_lowercase();
    let (prefix, setting) = lowercase.split_once('/')?;
    let is_ours = prefix == "dapr.io"
        || prefix.starts_with("trilby.")
        || nearest(prefix, ["trilby.dev"].into_iter()).is_some();
    if !is_ours || known().any(|key| key == name) {
        return None;
    }
    let has_setting = |key: &&str| key.split_once('/').is_some_and(|(_, own)| own == setting);
    known()
        .find(has_setting)
        .or_else(|| nearest(&lowercase, known()))
}

/// Returns a warning if `dapr.io/enabled` is set on the workload's own metadata but not on its pod
/// template.
pub fn misplaced(workload: &Value, pod: &Value) -> Option<Warning> {
    let [enabled, on_pod] =
        [workload, pod].map(|object| &object["metadata"]["annotations"][ENABLED]);
    let text = format!(
        "{ENABLED} has no effect on the workload itself, so its pods get no sidecar; move the \
         annotations to spec.template.metadata.annotations"
    );
    let is_misplaced = on_pod.is_null() && enabled.as_str().is_some_and(truthy);
    is_misplaced.then(|| Warning::new(text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn warns_about_annotations_that_resemble_known_ones() {
        let annotations = json!({
            "dapr.io/app-port": "80", "dapr.io/app-prot": "80", "dapr.io/of-a-newer-release": "x",
            "dapr.io/sidecar-svc-annotations": "a=b", "example.com/app-prot": "80",
        });
        let text = "dapr.io/app-prot has no effect; did you mean dapr.io/app-port?";
        assert_eq!(misspelt(&annotations), [Warning::new(text)]);
    }

    #[rstest::rstest]
    #[case("trilby.dev/realy", Some("trilby.dev/relay"))]
    #[case("trilby.dev/Mode", Some(MODE))]
    #[case("dapr.io/mode", Some(MODE))]
    #[case("trilby.io/mode", Some(MODE))]
    #[case("tribly.dev/mode", Some(MODE))]
    #[case("trilby.dev/app-port", Some("dapr.io/app-port"))]
    #[case("trilby.dev/ignore", None)]
    #[case("example.dev/mode", None)]
    fn suggests_annotation(#[case] name: &str, #[case] expected: Option<&str>) {
        assert_eq!(meant(name), expected);
    }
}
