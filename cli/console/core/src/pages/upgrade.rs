//! Who is behind, and can I upgrade?

use std::collections::BTreeMap;

use trilby_diagnostics::Reason::{
    DrainBlocked, KubernetesTooOld, MutableImageTag, SidecarOutdated, SidecarTooNew, VersionsMixed,
};
use trilby_model::Release;

use super::found;
use crate::View;
use crate::content::{Cell, Content, Part, Table, Tone};

/// What can be asked only with the values of the upgrade.
const COMMAND: &str = "trilby check --to VERSION --values values.yaml";

pub(crate) fn upgrade(view: View<'_>) -> Content {
    let reasons = [
        VersionsMixed,
        MutableImageTag,
        DrainBlocked,
        KubernetesTooOld,
        SidecarTooNew,
        SidecarOutdated,
    ];
    let findings = view.findings().filter(|it| reasons.contains(&it.reason));
    let mut parts: Vec<Part> = found(view, findings).into_iter().collect();
    parts.push(Part::Table(versions(view)));
    let text = "What an upgrade would meet depends on its values. This says it:";
    parts.push(Part::Note(Tone::Plain, text.to_owned()));
    parts.push(Part::Text("Command", COMMAND.to_owned()));
    Content::new("Upgrade", parts)
}

fn versions(view: View<'_>) -> Table {
    let mut versions = BTreeMap::<Release, usize>::new();
    for release in view.apps().flat_map(|it| &it.releases) {
        *versions.entry(*release).or_default() += 1;
    }
    let rows = versions.into_iter().rev().map(|(release, apps)| {
        let link = format!("apps?sidecar={release}");
        vec![Cell::of(release).link(link), Cell::number(apps)]
    });
    Table::new(
        "Sidecars in use",
        &["Version", "Apps"],
        "No sidecar runs.",
        rows,
    )
}
