//! The Certificates page: the root certificates, their expiry, and the sidecars that trust them.

use std::collections::BTreeMap;

use trilby_diagnostics::Reason::{
    CaExpiring, MutualTlsDisabled, RotationDisabled, TrustAnchorsExpiring,
};

use super::common::findings_part;
use crate::View;
use crate::content::{Cell, Content, Part, Table};

pub(crate) fn trust(view: View<'_>) -> Content {
    let reasons = [
        CaExpiring,
        TrustAnchorsExpiring,
        RotationDisabled,
        MutualTlsDisabled,
    ];
    let findings = view
        .findings()
        .filter(|finding| reasons.contains(&finding.reason));
    let mut parts: Vec<Part> = findings_part(view, findings).into_iter().collect();
    parts.extend([roots(view), sidecars(view)].map(Part::Table));
    Content::new("Certificates", parts)
}

fn roots(view: View<'_>) -> Table {
    let bundles: Vec<_> = view.roots().collect();
    let rows = bundles.iter().flat_map(|(key, roots)| {
        let roots = roots.iter();
        roots.map(|(fingerprint, not_before, not_after)| {
            vec![
                Cell::code(fingerprint),
                Cell::of(&key.namespace),
                Cell::time(Some(not_before), view.now()),
                Cell::time(Some(not_after), view.now()),
            ]
        })
    });
    Table::new(
        "Root certificates",
        &["Fingerprint", "Control plane", "Valid from", "Expires"],
        "No trust bundle found, or you do not have permission to view it.",
        rows,
    )
}

/// Builds a table that counts sidecars per root certificate. If a sidecar trusts several root
/// certificates, it is counted only for the one that expires last. A sidecar reads its trust
/// anchors only at startup.
fn sidecars(view: View<'_>) -> Table {
    let mut by_root = BTreeMap::<String, (usize, Cell)>::new();
    for (_, pod) in view.pods() {
        if let Some(roots) = &pod.roots {
            let name = roots.last_fingerprint().map(ToString::to_string);
            let expiry = || Cell::time(roots.not_after(), view.now());
            by_root
                .entry(name.unwrap_or_default())
                .or_insert_with(|| (0, expiry()))
                .0 += 1;
        }
    }
    let rows = by_root.into_iter().map(|(fingerprint, (pods, expiry))| {
        vec![Cell::code(fingerprint), expiry, Cell::number(pods)]
    });
    Table::new(
        "Sidecars by root CA",
        &["Latest-expiring root CA", "Expires", "Pods"],
        "No sidecars with root certificates found.",
        rows,
    )
}
