//! Compares the chart's rendered manifests and error messages with expected files in the
//! repository. Also checks that rendering is deterministic.

use std::{
    fs,
    path::{Path, PathBuf},
};

use crate::chart::{render, workspace};

fn cases(file: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(workspace().join("charts/tests")).unwrap();
    let cases: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    let found: Vec<_> = cases
        .into_iter()
        .filter(|case| case.join(file).exists())
        .collect();
    assert!(!found.is_empty(), "no test case has a {file}");
    found
}

fn rendered(case: &Path) -> anyhow::Result<String> {
    render(&["--values", case.join("values.yaml").to_str().unwrap()])
}

/// Checks that the chart's output matches the committed `rendered.yaml` files. Set
/// `UPDATE_EXPECT=1` to regenerate these files.
#[test]
fn output_matches_committed_renderings() {
    for case in cases("rendered.yaml") {
        let file = case.join("rendered.yaml");
        let rendered = rendered(&case).unwrap();
        if std::env::var_os("UPDATE_EXPECT").is_some() {
            fs::write(&file, &rendered).unwrap();
        }
        let committed = fs::read_to_string(&file).unwrap();
        assert!(rendered == committed, "{} is stale", file.display());
    }
}

#[test]
fn errors_match_committed_messages() {
    for case in cases("error.txt") {
        let expected = fs::read_to_string(case.join("error.txt")).unwrap();
        let error = rendered(&case)
            .expect_err("rendering should fail")
            .to_string();
        assert!(
            error.contains(expected.trim()),
            "{}: {error}",
            case.display()
        );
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

#[test]
fn renders_the_same_bytes_twice() {
    for case in cases("rendered.yaml") {
        assert!(
            rendered(&case).unwrap() == rendered(&case).unwrap(),
            "two renderings of {} differ",
            case.display()
        );
    }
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
