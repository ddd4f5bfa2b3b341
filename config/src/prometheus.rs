//! Metrics of other processes, in Prometheus' text format.

use std::collections::BTreeMap;

/// A line of it: name, labels and value.
pub type Sample<'a> = (&'a str, BTreeMap<&'a str, &'a str>, f64);

/// The samples of a text; what is none is passed over. Escapes in the values of labels stay as they are.
pub fn samples(text: &str) -> impl Iterator<Item = Sample<'_>> {
    text.lines().filter_map(|line| {
        let end = line.rfind('}').map(|at| at + 1);
        let (series, value) = line.split_at(end.or_else(|| line.find(' '))?);
        let (name, labels) = series.split_once('{').unwrap_or((series, ""));
        let labels = labels.trim_end_matches('}').split("\",");
        let labels = labels.filter_map(|it| it.split_once("=\""));
        let labels = labels.map(|(name, value)| (name, value.trim_end_matches('"')));
        let value = value.split_whitespace().next()?.parse().ok()?;
        Some((name, labels.collect(), value))
    })
}

/// The labels and values of one metric that counts whole things, such as jobs or seconds.
#[expect(clippy::cast_possible_truncation, reason = "the values are whole")]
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
    fn reads_samples_alone() {
        let text = "# HELP a b\na_total{x=\"1\",y=\"a/b\"} 3 1700000000\nplain 1\na{x=\"\"} NaN?\n";
        let found: Vec<_> = samples(text).collect();
        let labels = BTreeMap::from([("x", "1"), ("y", "a/b")]);
        let expected = [("a_total", labels, 3.0), ("plain", BTreeMap::new(), 1.0)];
        assert_eq!(found, expected);
    }
}
