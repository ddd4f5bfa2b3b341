//! Fuzzes the parser for the Prometheus text format. The console and the CLI read metrics from pods
//! in this format.
//!
//! The input is used in two ways: as a whole response, and as a label value. Tenants choose some
//! label values, such as actor types.

use std::collections::BTreeMap;

use trilby_diagnostics::prometheus::{samples, series};

pub(crate) fn check(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    for line in text.lines().filter(|line| line.starts_with('#')) {
        assert_eq!(samples(line).next(), None, "a comment is not a sample");
    }
    assert!(samples(&text).count() <= text.lines().count());
    check_label_value(&text);
}

/// Checks that a label value is unchanged after it is escaped and parsed. The value must not affect
/// other labels or the sample.
fn check_label_value(value: &str) {
    let value = value
        .replace('\\', r"\\")
        .replace('"', "\\\"")
        .replace('\n', r"\n");
    let text = format!("jobs{{first=\"{value}\",namespace=\"shop\",last=\"{value}\"}} 7\n");
    let labels = BTreeMap::from([("first", &*value), ("namespace", "shop"), ("last", &*value)]);
    assert_eq!(series(&text, "jobs").collect::<Vec<_>>(), [(labels, 7)]);
}
