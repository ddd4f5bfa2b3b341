//! The Upgrade page: the sidecar versions in use, and the findings that affect an upgrade.

use std::collections::BTreeMap;

use trilby_diagnostics::Reason::{
    DrainBlocked, KubernetesTooOld, MutableImageTag, SidecarOutdated, SidecarTooNew,
    SidecarWillLoseFeature, VersionsMixed,
};
use trilby_model::Release;

use super::common::findings_part;
use crate::View;
use crate::content::{Cell, Content, Part, Table, Tone};

/// The command that runs the upgrade checks that the console cannot run. These checks need the Helm
/// values, which the console does not have.
const COMMAND: &str = "trilby check --to VERSION --values values.yaml";

pub(crate) fn upgrade(view: View<'_>) -> Content {
    let reasons = [
        VersionsMixed,
        MutableImageTag,
        DrainBlocked,
        KubernetesTooOld,
        SidecarWillLoseFeature,
        SidecarTooNew,
        SidecarOutdated,
    ];
    let findings = view
        .findings()
        .filter(|finding| reasons.contains(&finding.reason));
    let mut parts: Vec<Part> = findings_part(view, findings).into_iter().collect();
    parts.push(Part::Table(versions(view)));
    let text =
        "Some upgrade checks depend on your Helm values. To run them, use the following command.";
    parts.push(Part::Note(Tone::Plain, text.to_owned()));
    parts.push(Part::Text("Command", COMMAND.to_owned()));
    Content::new("Upgrade", parts)
}

fn versions(view: View<'_>) -> Table {
    let mut versions = BTreeMap::<Release, usize>::new();
    for release in view.apps().flat_map(|app| &app.releases) {
        *versions.entry(*release).or_default() += 1;
    }
    let rows = versions.into_iter().rev().map(|(release, apps)| {
        let link = format!("apps?daprVersion={release}");
        vec![Cell::of(release).link(link), Cell::number(apps)]
    });
    Table::new(
        "Sidecars in use",
        &["Version", "Apps"],
        "No sidecars found.",
        rows,
    )
}
