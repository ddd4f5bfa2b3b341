//! Tests that the CRDs in the chart match the Rust types. `cargo xtask generate` updates them.

use std::fs;
use std::path::{Path, PathBuf};

use expect_test::expect_file;

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../charts/dapr/crds")
}

fn expected() -> Vec<(PathBuf, String)> {
    trilby_crds::definitions(trilby_crds::CONVERSION_NAMESPACE)
        .unwrap()
        .into_iter()
        .map(|definition| {
            let file = format!("{}.yaml", definition.spec.names.plural);
            (
                folder().join(file),
                serde_yaml::to_string(&definition).unwrap(),
            )
        })
        .collect()
}

#[test]
fn definitions_are_up_to_date() {
    for (path, text) in expected() {
        expect_file![path].assert_eq(&text);
    }
}

#[test]
fn no_other_files_are_committed() {
    let expected: Vec<PathBuf> = expected().into_iter().map(|(path, _)| path).collect();
    for entry in fs::read_dir(folder()).unwrap() {
        let path = entry.unwrap().path();
        assert!(
            expected.contains(&path),
            "{} does not correspond to any CRD",
            path.display()
        );
    }
}

#[test]
fn subscriptions_are_stored_in_the_newer_version() {
    let definitions = trilby_crds::definitions(trilby_crds::CONVERSION_NAMESPACE).unwrap();
    let subscriptions = definitions
        .iter()
        .find(|definition| definition.spec.names.kind == "Subscription")
        .unwrap();
    let versions: Vec<(&str, bool)> = subscriptions
        .spec
        .versions
        .iter()
        .map(|version| (version.name.as_str(), version.storage))
        .collect();
    assert_eq!(versions, [("v1alpha1", false), ("v2alpha1", true)]);
}

#[test]
fn names_match_definitions() {
    let definitions = trilby_crds::definitions(trilby_crds::CONVERSION_NAMESPACE).unwrap();
    let named = definitions
        .into_iter()
        .map(|definition| definition.metadata.name.unwrap());
    assert_eq!(named.collect::<Vec<_>>(), trilby_crds::names());
}
