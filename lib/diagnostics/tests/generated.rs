//! `docs/guides/troubleshooting.md` has the list as it is; `cargo xtask generate` writes it anew.

#![expect(
    clippy::disallowed_methods,
    reason = "the test reads and writes the docs"
)]

use std::{env, fs};

use trilby_diagnostics::Reason;

const FILE: &str = "../../docs/guides/troubleshooting.md";
const HEAD: &str = "\n## What `trilby check` finds\n";
const INTRODUCTION: &str = "\nWritten from the program; [check](check.md) says how to use it. Conditions and Events \
                            have the same names.\n\n| Name | Severity | Means | Do |\n|---|---|---|---|\n";

fn row(reason: Reason) -> String {
    let severity = reason.severity().name();
    let (name, meaning, remedy) = (reason.name(), reason.meaning(), reason.remedy());
    format!("| `{name}` | {severity} | {meaning} | {remedy} |\n")
}

#[test]
fn the_list_in_the_docs_is_fresh() {
    let committed = fs::read_to_string(FILE).unwrap();
    let (before, _) = committed.split_once(HEAD).unwrap();
    let rows: String = Reason::ALL.iter().copied().map(row).collect();
    let fresh = [before, HEAD, INTRODUCTION, &rows].concat();
    if env::var_os("UPDATE_GENERATED").is_some() {
        return fs::write(FILE, fresh).unwrap();
    }
    assert!(committed == fresh, "run `cargo xtask generate`");
}
