//! Determines whether a pod or pod template opts in to Dapr.

use std::collections::BTreeMap;

use crate::{
    ENABLED, enables_sidecar,
    shared::{
        MODE, Mode,
        function::{self, Function},
    },
};

/// Describes how a pod opts in to Dapr.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OptIn<'a> {
    /// The mode that the pod requests, not yet validated. If `None`, the first available default
    /// applies: the namespace's mode, then the cluster's mode, then [`Mode::Sidecar`].
    pub mode: Option<&'a str>,
    /// True if the pod runs an `OpenFunction` function. The app ID can then be derived from the
    /// function's name. See [`function_app_id`](crate::shared::function_app_id).
    pub is_function: bool,
}

/// Determines from a pod's annotations and labels how the pod opts in to Dapr. Returns `None` if
/// the pod does not opt in.
///
/// `dapr.io/enabled` turns Dapr on, and `trilby.dev/mode` selects the mode. If either is not set,
/// the pod's `OpenFunction` annotations are used instead.
pub fn opt_in(
    annotations: &BTreeMap<String, String>,
    has_label: impl Fn(&str) -> bool + Copy,
) -> Option<OptIn<'_>> {
    let enabled = annotations.get(ENABLED).map(|value| enables_sidecar(value));
    let pod_mode = annotations.get(MODE).map(String::as_str);
    if function::is_proxy(has_label) {
        return (enabled == Some(true)).then_some(OptIn {
            mode: Some(Mode::Sidecar.as_str()),
            is_function: false,
        });
    }
    let function = Function::read(annotations);
    let mode = match (pod_mode, function) {
        (None, Some(function)) => Some(function.mode?.as_str()),
        (pod_mode, _) => pod_mode,
    };
    let is_function_pod = function::is_function_pod(has_label);
    let opts_in = match enabled {
        Some(true) => true,
        None => function.is_some_and(|function| function.mode.is_some()),
        // OpenFunction sets `dapr.io/enabled` to "false" to mean "no sidecar", not "no Dapr".
        Some(false) if is_function_pod => pod_mode.is_some_and(is_shared_or_unknown),
        Some(false) => {
            function.is_some_and(|function| function.enabled)
                && mode.is_some_and(is_shared_or_unknown)
        }
    };
    opts_in.then_some(OptIn {
        mode,
        is_function: is_function_pod || function.is_some(),
    })
}

/// Returns true if `mode` is a shared mode or is unknown. Treating an unknown mode as shared
/// ensures that the pod's author gets an error about the mode.
fn is_shared_or_unknown(mode: &str) -> bool {
    mode.parse().is_ok_and(Mode::is_shared) || mode.parse::<Mode>().is_err()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;
    use crate::shared::function_app_id;

    const ENABLE: &str = "openfunction.io/enable-dapr";
    const SERVICE: &str = "openfunction.io/dapr-service-mode";
    const SERVING: &str = "openfunction.io/serving";
    const PROXY: &str = "openfunction.io/proxy";

    /// Returns the mode that the pod requests, or "-" if the pod sets no mode. Returns `None` if
    /// the pod does not opt in to Dapr.
    fn mode_of(annotations: &[(&str, &str)], labels: &[&str]) -> Option<String> {
        let pairs = annotations.iter();
        let annotations = pairs
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect();
        let opt_in = opt_in(&annotations, |label| labels.contains(&label));
        opt_in.map(|opt_in| opt_in.mode.unwrap_or("-").to_owned())
    }

    #[rstest]
    #[case::nothing(&[], None)]
    #[case::enabled(&[(ENABLED, "true")], Some("-"))]
    #[case::any_case(&[(ENABLED, "True")], Some("-"))]
    #[case::mode(&[(ENABLED, "true"), (MODE, "shared-daemonset")], Some("shared-daemonset"))]
    #[case::unknown(&[(ENABLED, "true"), (MODE, "x")], Some("x"))]
    #[case::not_enabled(&[(MODE, "shared-daemonset")], None)]
    #[case::disabled(&[(ENABLED, "false"), (MODE, "shared-daemonset")], None)]
    fn enabled_annotation_opts_in_and_mode_annotation_selects_the_mode(
        #[case] annotations: &[(&str, &str)],
        #[case] expected: Option<&str>,
    ) {
        assert_eq!(mode_of(annotations, &[]).as_deref(), expected);
    }

    #[rstest]
    #[case::on(&[(ENABLE, "true")], Some("shared-deployment"))]
    #[case::any_word(&[(ENABLE, "")], Some("shared-deployment"))]
    #[case::standalone(&[(ENABLE, "yes"), (SERVICE, "standalone")], Some("shared-deployment"))]
    #[case::service_alone(&[(SERVICE, "standalone")], Some("shared-deployment"))]
    #[case::sidecar(&[(ENABLE, "true"), (SERVICE, "sidecar")], Some("sidecar"))]
    #[case::another_text(&[(ENABLE, "true"), (SERVICE, "Sidecar")], None)]
    #[case::off(&[(ENABLE, "false"), (SERVICE, "sidecar")], None)]
    #[case::off_in_other_words(&[(ENABLE, "False")], Some("shared-deployment"))]
    #[case::off_wins(&[(ENABLED, "true"), (ENABLE, "false")], None)]
    #[case::with_dapr(&[(ENABLED, "true"), (ENABLE, "true")], Some("shared-deployment"))]
    #[case::no_sidecar(&[(ENABLED, "false"), (ENABLE, "true")], Some("shared-deployment"))]
    #[case::no_sidecar_at_all(&[(ENABLED, "false"), (ENABLE, "true"), (SERVICE, "sidecar")], None)]
    #[case::disabled(&[(ENABLED, "false"), (SERVICE, "standalone")], None)]
    #[case::mode_wins(&[(ENABLE, "true"), (SERVICE, "sidecar"), (MODE, "shared-daemonset")], Some("shared-daemonset"))]
    #[case::mode_wins_over_off(&[(ENABLED, "true"), (ENABLE, "false"), (MODE, "sidecar")], Some("sidecar"))]
    fn openfunction_annotations_opt_in_and_select_the_mode(
        #[case] annotations: &[(&str, &str)],
        #[case] expected: Option<&str>,
    ) {
        assert_eq!(mode_of(annotations, &[]).as_deref(), expected);
    }

    #[rstest]
    #[case::has_a_proxy(&[(ENABLED, "false"), (ENABLE, "true")], &[SERVING], None)]
    #[case::taken_over(&[(ENABLED, "false"), (SERVICE, "none"), (MODE, "shared-deployment")], &[SERVING], Some("shared-deployment"))]
    #[case::unknown_mode(&[(ENABLED, "false"), (MODE, "shared")], &[SERVING], Some("shared"))]
    #[case::no_sidecar(&[(ENABLED, "false"), (MODE, "sidecar")], &[SERVING], None)]
    #[case::with_sidecar(&[(ENABLED, "true"), (SERVICE, "sidecar")], &[SERVING], Some("sidecar"))]
    #[case::proxy(&[(ENABLED, "true"), (SERVICE, "standalone"), (MODE, "shared-deployment")], &[PROXY], Some("sidecar"))]
    #[case::proxy_without(&[(ENABLE, "true")], &[PROXY], None)]
    fn pods_created_by_openfunction_keep_their_proxy(
        #[case] annotations: &[(&str, &str)],
        #[case] labels: &[&str],
        #[case] expected: Option<&str>,
    ) {
        assert_eq!(mode_of(annotations, labels).as_deref(), expected);
    }

    #[rstest]
    #[case(
        r#"{"name": "sink", "version": "v1", "inputs": {}}"#,
        Some("sink-shop")
    )]
    #[case(r#"{"name": ""}"#, None)]
    #[case(r#"{"version": "v1"}"#, None)]
    #[case("sink", None)]
    fn derives_app_id_from_function_context(#[case] context: &str, #[case] expected: Option<&str>) {
        assert_eq!(function_app_id(context, "shop").as_deref(), expected);
    }
}
