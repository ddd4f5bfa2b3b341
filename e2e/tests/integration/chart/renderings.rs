//! Compares the chart's rendered manifests and error messages with expected files in the
//! repository. Also checks that rendering is deterministic.

use std::{
    fs,
    path::{Path, PathBuf},
};

use rstest::rstest;
use serde::Deserialize;
use serde_json::Value;

use crate::chart::{render, render_file, workspace};

/// An entry of `charts/tests/rejected.yaml`.
#[derive(Deserialize)]
struct Rejection {
    values: Value,
    /// A part of Helm's error message.
    error: String,
}

/// Set `UPDATE_EXPECT=1` to regenerate the file.
#[test]
#[ignore = "needs Helm"]
fn default_rendering_is_up_to_date() {
    let file = workspace().join("charts/tests/default/rendered.yaml");
    expect_test::expect_file![file].assert_eq(&render(&[]).unwrap());
}

#[test]
#[ignore = "needs Helm"]
fn invalid_values_are_rejected_with_their_message() {
    let text = fs::read_to_string(workspace().join("charts/tests/rejected.yaml")).unwrap();
    let cases: Vec<Rejection> = trilby_config::yaml::from_str(&text).unwrap();
    assert!(!cases.is_empty());
    let file = tempfile::NamedTempFile::new().unwrap();
    for Rejection { values, error } in cases {
        fs::write(&file, values.to_string()).unwrap();
        let Err(printed) = render_file(file.path()) else {
            panic!("the chart accepts {values}");
        };
        assert!(printed.to_string().contains(&error), "{values}: {printed}");
    }
}

/// Template functions and fields that make the output nondeterministic or require a cluster.
const NONDETERMINISTIC: [&str; 11] = [
    "lookup",
    "genCA",
    "genSelfSignedCert",
    "genSignedCert",
    "genPrivateKey",
    "randAlpha",
    "randNumeric",
    "randAscii",
    "uuidv4",
    "now",
    "Release.IsUpgrade",
];

/// The templates that may use `lookup`, and nothing else from the list above. The first two only
/// refuse upgrades. The third keeps a Role that Helm would delete while Dapr's scheduler needs it.
/// The last keeps fields that Kubernetes does not allow to change.
const WITH_LOOKUP: [&str; 4] = [
    "dapr/templates/checks.yaml",
    "dapr/templates/_sidecar_version.tpl",
    "dapr_rbac/templates/_dapr_scheduler.tpl",
    "dapr/templates/_immutable.tpl",
];

#[test]
#[ignore = "needs Helm"]
fn templates_use_no_lookup_time_or_randomness() {
    let files = templates(&workspace().join("charts/dapr"));
    for file in files {
        let may_look_up = WITH_LOOKUP.iter().any(|path| file.ends_with(path));
        let text = fs::read_to_string(&file).unwrap();
        for action in text.split("{{").skip(1) {
            let action = action.split("}}").next().unwrap_or_default();
            let tokens = action.split(|c: char| !c.is_alphanumeric() && c != '.');
            let mut tokens = tokens.filter(|word| !may_look_up || *word != "lookup");
            let found =
                tokens.find(|word| NONDETERMINISTIC.contains(&word.trim_start_matches('.')));
            let is_comment = action.trim_start_matches('-').trim().starts_with("/*");
            assert!(
                found.is_none() || is_comment,
                "{}: {found:?}",
                file.display()
            );
        }
    }
}

#[rstest]
#[ignore = "needs Helm"]
fn renders_the_same_bytes_twice(
    #[values(
        "full",
        "ha",
        "minimal",
        "namespaced",
        "openshift",
        "shared-instances",
        "supplied-bundle",
        "switched-over"
    )]
    name: &str,
) {
    let values = workspace().join(format!("charts/tests/accepted/{name}.yaml"));
    assert!(
        render_file(&values).unwrap() == render_file(&values).unwrap(),
        "two renderings differ"
    );
}

/// Returns the files in all `templates` folders under `folder`.
pub(crate) fn templates(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap();
    let entries = entries.map(|entry| entry.unwrap().path());
    let (folders, files): (Vec<_>, Vec<_>) = entries.partition(|path| path.is_dir());
    let nested = folders.iter().flat_map(|folder| templates(folder));
    if folder.ends_with("templates") {
        files.into_iter().chain(nested).collect()
    } else {
        nested.collect()
    }
}
