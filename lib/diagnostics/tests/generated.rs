//! Checks that `docs/reference/findings.md` matches the code. Run `cargo xtask generate` to
//! regenerate the file. Also checks the hand-written `docs/reference/events.md`.

use std::collections::BTreeSet;

use expect_test::expect_file;
use trilby_diagnostics::{Reason, Severity};

const INTRODUCTION: &str = "\
<!-- Generated from lib/diagnostics/src/reason.rs by `cargo xtask generate`. Do not edit. -->
<!-- markdownlint-disable line-length -->

# Findings

This page lists every reason that Trilby reports in a finding, a condition or an Event. The severity
shown is the default; an individual finding can have another one.

| Severity | Meaning |
|---|---|
| critical | Calls fail or pods do not start, now or within days. |
| warning | Apps work now, but a restart, an upgrade or the loss of a node can break them. |
| advice | Apps work, but the setup can be improved. |
| info | Nothing is wrong. The reason describes a normal state or change. |
";
const FINDINGS: &str = "
## Reasons of findings

[`trilby check`](../guides/check.md) and the [console](../guides/console.md) report these problems.
Conditions and Events use the same names for the same problems.
";
const OTHERS: &str = "
## Reasons of conditions and Events

These reasons appear only in conditions and Events, which `kubectl describe` shows.
";

fn sections(reasons: &[Reason]) -> String {
    reasons.iter().copied().map(section).collect()
}

fn section(reason: Reason) -> String {
    let name = reason.name();
    let severity = reason.severity().name();
    let meaning = markdown(reason.meaning());
    if reason.severity() == Severity::Info {
        return format!("\n### {name}\n\n- **Severity:** {severity}\n- **Meaning:** {meaning}\n");
    }
    let remedy = markdown(reason.remedy());
    format!(
        "\n### {name}\n\n- **Severity:** {severity}\n- **Problem:** {meaning}\n- **Fix:** {remedy}\n"
    )
}

/// Formats text as a sentence, and turns the paths of documentation pages into links.
fn markdown(text: &str) -> String {
    let link = |word: &str| match word
        .strip_prefix("docs/")
        .and_then(|rest| rest.split_once(".md"))
    {
        Some((page, rest)) => format!("[{page}](../{page}.md){rest}"),
        None => word.to_owned(),
    };
    let mut sentence = text.split(' ').map(link).collect::<Vec<_>>().join(" ");
    if !["daprd", "mTLS"].iter().any(|name| text.starts_with(name)) {
        sentence[..1].make_ascii_uppercase();
    }
    sentence + "."
}

#[test]
fn findings_page_is_up_to_date() {
    let findings = sections(Reason::FINDINGS);
    let others = sections(Reason::OTHERS);
    let page = [INTRODUCTION, FINDINGS, &findings, OTHERS, &others].concat();
    expect_file!["../../../docs/reference/findings.md"].assert_eq(&page);
}

#[test]
fn each_reason_links_to_its_section() {
    let url = Reason::CaExpiring.documentation_url();
    assert!(
        url.ends_with("/reference/findings.html#caexpiring"),
        "{url}"
    );
    assert!(section(Reason::CaExpiring).starts_with("\n### CaExpiring\n"));
}

/// The condition types in `events.md`, which look like reasons.
const CONDITIONS: [&str; 13] = [
    "AppReady",
    "CanReceive",
    "Complete",
    "Conflict",
    "Exposed",
    "Halted",
    "Isolated",
    "Ready",
    "ReferencesResolved",
    "ScopesMatched",
    "SecretsResolved",
    "Stalled",
    "Valid",
];

#[test]
fn events_page_lists_the_reasons_of_the_catalog() {
    let is_reason = |word: &&str| {
        word.starts_with(char::is_uppercase)
            && word.chars().all(char::is_alphanumeric)
            && !CONDITIONS.contains(word)
    };
    let page = include_str!("../../../docs/reference/events.md");
    let quoted = page.split('`').skip(1).step_by(2);
    let listed: BTreeSet<_> = quoted.filter(is_reason).collect();
    let names = |reasons: &[Reason]| reasons.iter().map(|reason| reason.name()).collect();
    let others: BTreeSet<_> = names(Reason::OTHERS);
    let missing: Vec<_> = others.difference(&listed).collect();
    assert!(missing.is_empty(), "not on the page: {missing:?}");
    let all = &others | &names(Reason::FINDINGS);
    let unknown: Vec<_> = listed.difference(&all).collect();
    assert!(unknown.is_empty(), "not in the catalog: {unknown:?}");
}
