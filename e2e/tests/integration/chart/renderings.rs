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
fn default_rendering_is_up_to_date() {
    let file = workspace().join("charts/tests/default/rendered.yaml");
    expect_test::expect_file![file].assert_eq(&render(&[]).unwrap());
}

#[test]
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

/// The only template that may use `lookup`. This template renders no objects. Its only purpose is
/// to check what an upgrade would remove.
const CHECKS: &str = "charts/dapr/templates/checks.yaml";

#[test]
fn templates_use_no_lookup_time_or_randomness() {
    let files = templates(&workspace().join("charts/dapr"));
    for file in files.into_iter().filter(|file| !file.ends_with(CHECKS)) {
        let text = fs::read_to_string(&file).unwrap();
        for action in text.split("{{").skip(1) {
            let action = action.split("}}").next().unwrap_or_default();
            let mut tokens = action.split(|c: char| !c.is_alphanumeric() && c != '.');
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
    let here = files.into_iter().filter(|_| folder.ends_with("templates"));
    here.chain(folders.iter().flat_map(|folder| templates(folder)))
        .collect()
}
