//! The Prometheus text format, which the console and the CLI read from pods.
//!
//! The input is used as a response, and as a label value that a tenant chose, such as an actor type.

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

/// An escaped label value is returned unchanged, and cannot alter other labels or the sample.
fn check_label_value(value: &str) {
    let value = value
        .replace('\\', r"\\")
        .replace('"', "\\\"")
        .replace('\n', r"\n");
    let text = format!("jobs{{first=\"{value}\",namespace=\"shop\",last=\"{value}\"}} 7\n");
    let labels = BTreeMap::from([("first", &*value), ("namespace", "shop"), ("last", &*value)]);
    assert_eq!(series(&text, "jobs").collect::<Vec<_>>(), [(labels, 7)]);
}
