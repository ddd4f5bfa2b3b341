//! Which certificate ends when, and who trusts what?

use std::collections::BTreeMap;

use trilby_diagnostics::Reason::{
    CaExpiring, MutualTlsDisabled, RotationDisabled, TrustAnchorsExpiring,
};

use super::found;
use crate::View;
use crate::content::{Cell, Content, Part, Table};

pub(crate) fn trust(view: View<'_>) -> Content {
    let reasons = [
        CaExpiring,
        TrustAnchorsExpiring,
        RotationDisabled,
        MutualTlsDisabled,
    ];
    let findings = view.findings().filter(|it| reasons.contains(&it.reason));
    let mut parts: Vec<Part> = found(view, findings).into_iter().collect();
    parts.extend([roots(view), sidecars(view)].map(Part::Table));
    Content::new("Trust", parts)
}

fn roots(view: View<'_>) -> Table {
    let bundles: Vec<_> = view.roots().collect();
    let rows = bundles.iter().flat_map(|(key, roots)| {
        let roots = roots.iter();
        roots.map(|(fingerprint, begins, ends)| {
            vec![
                Cell::code(fingerprint),
                Cell::of(&key.namespace),
                Cell::time(Some(begins), view.now()),
                Cell::time(Some(ends), view.now()),
            ]
        })
    });
    Table::new(
        "Root certificates",
        &["Fingerprint", "Control plane", "Begins", "Ends"],
        "There is no trust bundle that you may see.",
        rows,
    )
}

/// Sidecars learn of roots only when they start.
fn sidecars(view: View<'_>) -> Table {
    let mut known = BTreeMap::<String, (usize, Cell)>::new();
    for (_, pod) in view.pods() {
        if let Some(roots) = &pod.roots {
            let name = roots.last_fingerprint().map(ToString::to_string);
            let end = || Cell::time(roots.end(), view.now());
            known
                .entry(name.unwrap_or_default())
                .or_insert_with(|| (0, end()))
                .0 += 1;
        }
    }
    let rows = known
        .into_iter()
        .map(|(fingerprint, (pods, end))| vec![Cell::code(fingerprint), end, Cell::number(pods)]);
    Table::new(
        "Sidecars by the last root that they know",
        &["Last root", "Ends", "Pods"],
        "No sidecar knows a root certificate.",
        rows,
    )
}
