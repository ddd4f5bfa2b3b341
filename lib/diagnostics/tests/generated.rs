//! Checks that `docs/reference/findings.md` matches the code. Run `cargo xtask generate` to
//! regenerate the file.

#![expect(
    clippy::disallowed_methods,
    reason = "the test reads and writes the docs"
)]

use std::{env, fs};

use trilby_diagnostics::Reason;

const FILE: &str = "../../docs/reference/findings.md";
const INTRODUCTION: &str = "\
<!-- Generated from lib/diagnostics/src/reason.rs by `cargo xtask generate`. Do not edit. -->
<!-- markdownlint-disable line-length -->

# Findings

This page lists every problem that [`trilby check`](../guides/check.md) and the
[console](../guides/console.md) report. Conditions and Events use the same names for the same
problems. The severity shown is the default; an individual finding can have another one.

| Severity | Meaning |
|---|---|
| critical | Calls fail or pods do not start, now or within days. |
| warning | Apps work now, but a restart, an upgrade or the loss of a node can break them. |
| advice | Apps work, but the setup can be improved. |
";

fn section(reason: Reason) -> String {
    let name = reason.name();
    let severity = reason.severity().name();
    let meaning = markdown(reason.meaning());
    let remedy = markdown(reason.remedy());
    format!(
        "\n## {name}\n\n- **Severity:** {severity}\n- **Problem:** {meaning}\n- **Fix:** {remedy}\n"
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
    let sections: String = Reason::ALL.iter().copied().map(section).collect();
    let generated = [INTRODUCTION, &sections].concat();
    if env::var_os("UPDATE_GENERATED").is_some() {
        return fs::write(FILE, generated).unwrap();
    }
    let committed = fs::read_to_string(FILE).unwrap();
    assert!(committed == generated, "run `cargo xtask generate`");
}

#[test]
fn each_reason_links_to_its_section() {
    let url = Reason::CaExpiring.documentation_url();
    assert!(
        url.ends_with("/reference/findings.html#caexpiring"),
        "{url}"
    );
    assert!(section(Reason::CaExpiring).starts_with("\n## CaExpiring\n"));
}
