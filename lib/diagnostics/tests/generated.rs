//! Checks that `findings.md` and `events.md` in `docs/reference` match the catalog of reasons. Run
//! `cargo xtask generate` to regenerate the pages.

use expect_test::expect_file;
use trilby_diagnostics::{Reason, Severity};

const HEADER: &str = "\
<!-- Generated from lib/diagnostics by `cargo xtask generate`. Do not edit. -->
<!-- markdownlint-disable line-length -->

";
/// The Events and conditions by their source, with a placeholder `{NAME}` for each reason.
const EVENTS: &str = include_str!("events.md.in");
const INTRODUCTION: &str = "\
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
    let page = [HEADER, INTRODUCTION, FINDINGS, &findings, OTHERS, &others].concat();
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

#[test]
fn events_page_is_up_to_date() {
    let placeholder = |reason: &Reason| format!("{{{reason}}}");
    let is_missing = |reason: &&Reason| !EVENTS.contains(&placeholder(reason));
    let missing: Vec<_> = Reason::OTHERS.iter().filter(is_missing).collect();
    assert!(missing.is_empty(), "not in events.md.in: {missing:?}");

    let mut page = [HEADER, EVENTS].concat();
    for reason in Reason::FINDINGS.iter().chain(Reason::OTHERS) {
        let link = format!("[`{reason}`](findings.md#{})", reason.name().to_lowercase());
        page = page.replace(&placeholder(reason), &link);
    }
    let unknown = page.lines().find(|line| line.contains('{'));
    assert_eq!(unknown, None, "a placeholder names no reason");
    expect_file!["../../../docs/reference/events.md"].assert_eq(&page);
}
