//! Glob patterns in the syntax of Go's `path.Match`. A pattern must match the entire string.

use std::str::FromStr;

use globset::{GlobBuilder, GlobSet};

/// A compiled glob pattern for the names of namespaces and service accounts.
///
/// - `*` matches any sequence of characters except `/`.
/// - `?` matches one character except `/`.
/// - `[a-z]` and `[^x]` match one character of a class.
/// - `\` escapes the next character.
#[derive(Clone, Debug)]
pub(crate) struct Glob(GlobSet);

// === impl Glob ===

impl Glob {
    /// Returns true if the pattern matches all of `text`.
    pub(crate) fn matches(&self, text: &str) -> bool {
        self.0.is_match(text)
    }
}

impl FromStr for Glob {
    type Err = globset::Error;

    fn from_str(pattern: &str) -> Result<Self, Self::Err> {
        let pattern = translate(pattern);
        let mut glob = GlobBuilder::new(&pattern);
        glob.literal_separator(true).backslash_escape(true);
        // Unlike a single matcher, a set compiles no regular expression for a literal pattern.
        Ok(Self(GlobSet::builder().add(glob.build()?).build()?))
    }
}

/// Converts Go's syntax to that of globset, so that a pattern never allows more accounts than it
/// does in Dapr. In Go, braces, `**` and `[!` are not special, and escapes also work inside a
/// class. globset cannot escape there, so an escaped character becomes a neighbor in ASCII order
/// that no name contains either.
fn translate(pattern: &str) -> String {
    let mut translated = String::new();
    let mut in_class = false;
    let mut previous = None;
    let mut rest = pattern.chars();
    while let Some(next) = rest.next() {
        match (next, in_class) {
            ('\\', true) => match rest.next() {
                Some('-') => translated.push_str(",--"),
                Some('!') => translated.push('"'),
                Some('^' | ']') => translated.push('_'),
                escaped => translated.extend(escaped),
            },
            ('\\', false) => translated.extend([Some(next), rest.next()].into_iter().flatten()),
            ('*', false) if previous == Some('*') => {}
            ('!', true) => translated.push('"'),
            ('{' | '}', false) => translated.extend(['\\', next]),
            ('[' | ']', _) => {
                in_class = next == '[';
                translated.push(next);
            }
            _ => translated.push(next),
        }
        previous = Some(next);
    }
    translated
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::exact("ns", "ns", true)]
    #[case::suffix("ns", "ns1", false)]
    #[case::star("ns-*", "ns-", true)]
    #[case::star_in_the_middle("a*b*c", "axxbxbyc", true)]
    #[case::star_not_matching("a*b", "axc", false)]
    #[case::star_stops_at_slash("*", "a/b", false)]
    #[case::one("staging-?", "staging-A", true)]
    #[case::one_only("staging-?", "staging-AB", false)]
    #[case::one_needed("a?", "a", false)]
    #[case::class("[abc]x", "bx", true)]
    #[case::range("n[0-9]", "n7", true)]
    #[case::range_missed("n[0-9]", "nx", false)]
    #[case::negated("[^x]", "y", true)]
    #[case::negated_missed("[^x]", "x", false)]
    #[case::escaped(r"\*", "*", true)]
    #[case::escaped_missed(r"\*", "a", false)]
    #[case::braces_are_literal("{a}", "a", false)]
    #[case::exclamation_mark_is_literal("[!x]", "y", false)]
    #[case::escaped_dash(r"[a\-z]", "-", true)]
    #[case::escaped_dash_is_no_range(r"[a\-z]", "b", false)]
    #[case::range_after_escaped_dash(r"[\-a-z]", "b", true)]
    #[case::escaped_caret(r"[\^x]", "y", false)]
    #[case::range_from_escaped_caret(r"[\^-z]", "7", false)]
    #[case::range_to_escaped_bracket(r"[0-\]]", "7", true)]
    #[case::double_star_needs_its_slash("**/*", "a", false)]
    #[case::case_sensitive("NS", "ns", false)]
    #[case::empty("", "", true)]
    #[case::empty_pattern("", "a", false)]
    fn matches_like_go_path_match(
        #[case] pattern: &str,
        #[case] text: &str,
        #[case] expected: bool,
    ) {
        assert_eq!(pattern.parse::<Glob>().unwrap().matches(text), expected);
    }

    #[rstest]
    #[case("[")]
    #[case("[]")]
    #[case("[a")]
    #[case("a\\")]
    fn rejects_malformed_pattern(#[case] pattern: &str) {
        assert!(pattern.parse::<Glob>().is_err());
    }

    /// Go rejects these patterns, so no configuration of Dapr contains them.
    #[rstest]
    fn dash_at_the_edge_of_a_class_is_literal(#[values("[a-]", "[-a]")] pattern: &str) {
        let glob: Glob = pattern.parse().unwrap();
        assert!(glob.matches("-") && glob.matches("a") && !glob.matches("b"));
    }

    proptest! {
        #[test]
        fn literal_pattern_matches_itself(text in "[a-z0-9-]{0,20}") {
            prop_assert!(text.parse::<Glob>().unwrap().matches(&text));
        }

        #[test]
        fn never_panics(pattern in ".{0,20}", text in ".{0,20}") {
            if let Ok(glob) = pattern.parse::<Glob>() {
                glob.matches(&text);
            }
        }
    }
}
