//! Generates `docs/reference/annotations.md`. The descriptions are in `reference.yaml`.

use std::collections::BTreeSet;

use expect_test::expect_file;
use serde::Deserialize;

use crate::{Defaults, spelling};

const INTRODUCTION: &str = "\
<!-- Generated from lib/sidecar/src/reference.yaml by `cargo xtask generate`. Do not edit. -->
<!-- markdownlint-disable line-length -->

# Annotations

This page lists the annotations that you can set on a pod template. The `dapr.io` annotations mean the
same as with Dapr. They also configure a shared instance, with
[a few differences](../concepts/shared-instances.md#differences-from-a-sidecar).

All values are strings, so quote numbers and Booleans. The column *Also on* shows where an annotation
can have a [default](../concepts/injection.md#defaults): on the namespace, or for the cluster in the
Helm value `dapr_sidecar_injector.sidecarDefaults`.
";
const HEADER: &str = "| Annotation | Description | Also on |\n|---|---|---|\n";

#[derive(Deserialize)]
struct Section {
    title: String,
    /// The name and the description of each annotation.
    annotations: Vec<(String, String)>,
}

fn sections() -> Vec<Section> {
    serde_yaml::from_str(include_str!("reference.yaml")).unwrap()
}

fn places_of_default(name: &str) -> &'static str {
    let annotation = || [(name.to_owned(), String::new())];
    let is_accepted = |(_, rejected): (Defaults, Vec<String>)| rejected.is_empty();
    if is_accepted(Defaults::of_namespace(annotation())) {
        "Namespace, cluster"
    } else if is_accepted(Defaults::of_cluster(annotation())) {
        "Cluster"
    } else {
        ""
    }
}

#[test]
fn list_of_annotations_is_up_to_date() {
    let section = |Section { title, annotations }| {
        let row = |(name, text): (String, String)| {
            format!("| `{name}` | {text} | {} |\n", places_of_default(&name))
        };
        let rows: String = annotations.into_iter().map(row).collect();
        format!("\n## {title}\n\n{HEADER}{rows}")
    };
    let sections: String = sections().into_iter().map(section).collect();
    let page = [INTRODUCTION, &sections].concat();
    expect_file!["../../../docs/reference/annotations.md"].assert_eq(&page);
}

#[test]
fn reference_describes_exactly_the_annotations_that_are_read() {
    let described = sections()
        .into_iter()
        .flat_map(|section| section.annotations);
    let described: BTreeSet<_> = described.map(|(name, _)| name).collect();
    // Only the chart sets this annotation.
    let read = spelling::known().filter(|name| *name != "dapr.io/control-plane");
    assert_eq!(described, read.map(str::to_owned).collect());
}
