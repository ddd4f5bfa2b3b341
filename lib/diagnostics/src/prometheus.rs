//! A parser for the Prometheus text exposition format.

use std::collections::BTreeMap;

/// The metric name, labels and value of one sample.
pub type Sample<'a> = (&'a str, BTreeMap<&'a str, &'a str>, f64);

/// Parses the samples in `text` and skips all other lines. Escape sequences in label values are not
/// decoded.
pub fn samples(text: &str) -> impl Iterator<Item = Sample<'_>> {
    text.lines().filter_map(sample)
}

fn sample(line: &str) -> Option<Sample<'_>> {
    let is_in_name = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == ':';
    let (name, rest) = line.split_at(line.find(|c| !is_in_name(c)).filter(|end| *end > 0)?);
    let (labels, rest) = match rest.strip_prefix('{') {
        Some(rest) => labels(rest)?,
        None => (BTreeMap::new(), rest.strip_prefix([' ', '\t'])?),
    };
    Some((name, labels, rest.split_whitespace().next()?.parse().ok()?))
}

/// Parses labels up to the closing brace. Returns the labels and the text after the brace.
fn labels(mut text: &str) -> Option<(BTreeMap<&str, &str>, &str)> {
    let mut labels = BTreeMap::new();
    loop {
        text = text.trim_start_matches([',', ' ']);
        if let Some(rest) = text.strip_prefix('}') {
            return Some((labels, rest));
        }
        let (name, rest) = text.split_once("=\"")?;
        let end = closing_quote(rest)?;
        labels.insert(name, &rest[..end]);
        text = &rest[end + 1..];
    }
}

/// Returns the position of the first quote that is not escaped.
fn closing_quote(text: &str) -> Option<usize> {
    let mut is_escaped = false;
    text.bytes().position(|byte| {
        let is_closing = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_closing
    })
}

/// Returns the labels and value of every sample that belongs to the metric `name`. The metric must
/// have integer values, such as a number of jobs or seconds.
#[expect(clippy::cast_possible_truncation, reason = "the values are integers")]
pub fn series<'a>(
    text: &'a str,
    name: &'a str,
) -> impl Iterator<Item = (BTreeMap<&'a str, &'a str>, i64)> {
    let named = samples(text).filter(move |sample| sample.0 == name);
    named.map(|(_, labels, value)| (labels, value as i64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skips_lines_that_are_not_samples() {
        let text = "# HELP a b\na_total{x=\"1\",y=\"a/b\"} 3 1700000000\nplain 1\na{x=\"\"} NaN?\n";
        let found: Vec<_> = samples(text).collect();
        let labels = BTreeMap::from([("x", "1"), ("y", "a/b")]);
        let expected = [("a_total", labels, 3.0), ("plain", BTreeMap::new(), 1.0)];
        assert_eq!(found, expected);
    }

    #[test]
    fn a_label_value_cannot_alter_other_labels() {
        for value in [r#"a\",namespace="#, r#"\""#, r"a\\", "} 1"] {
            let text = format!("jobs{{namespace=\"shop\",type=\"{value}\"}} 7");
            let labels = BTreeMap::from([("namespace", "shop"), ("type", value)]);
            assert_eq!(samples(&text).collect::<Vec<_>>(), [("jobs", labels, 7.0)]);
        }
    }

    #[test]
    fn a_comment_is_not_a_sample() {
        assert_eq!(samples("# 1\n# HELP a {b} 2").next(), None);
    }
}
