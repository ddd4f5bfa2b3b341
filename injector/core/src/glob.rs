//! Glob patterns in the syntax of Go's `path.Match`. A pattern must match the entire string.
//!
//! globset has another syntax, in which some patterns would allow more service accounts.

use std::str::FromStr;

/// A compiled glob pattern.
///
/// - `*` matches any sequence of characters except `/`.
/// - `?` matches one character except `/`.
/// - `[a-z]` and `[^x]` match one character of a class.
/// - `\` escapes the next character.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Glob(Vec<Token>);

/// A syntax error in a glob pattern.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum GlobError {
    /// A character class is not closed, is empty, or contains an incomplete range.
    #[error("\"{0}\" has a character class that is empty or not closed")]
    Class(String),
    /// The pattern ends with a backslash that escapes nothing.
    #[error("\"{0}\" ends with an unescaped backslash")]
    Escape(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Token {
    Literal(char),
    Any,
    Star,
    Class {
        negated: bool,
        ranges: Vec<(char, char)>,
    },
}

// === impl Glob ===

impl Glob {
    /// Returns true if the pattern matches all of `text`.
    pub fn matches(&self, text: &str) -> bool {
        let text: Vec<char> = text.chars().collect();
        matches(&self.0, &text)
    }
}

impl FromStr for Glob {
    type Err = GlobError;

    fn from_str(pattern: &str) -> Result<Self, Self::Err> {
        let mut rest = pattern.chars().peekable();
        let mut tokens = Vec::new();
        while let Some(next) = rest.next() {
            tokens.push(match next {
                '*' => Token::Star,
                '?' => Token::Any,
                '[' => class(&mut rest).ok_or_else(|| GlobError::Class(pattern.into()))?,
                '\\' => Token::Literal(
                    rest.next()
                        .ok_or_else(|| GlobError::Escape(pattern.into()))?,
                ),
                literal => Token::Literal(literal),
            });
        }
        Ok(Self(tokens))
    }
}

type Chars<'a> = std::iter::Peekable<std::str::Chars<'a>>;

/// Parses a character class such as `[a-z]`, starting after the opening bracket. Returns `None` if
/// the class is malformed.
fn class(rest: &mut Chars<'_>) -> Option<Token> {
    let negated = rest.next_if_eq(&'^').is_some();
    let mut ranges = Vec::new();
    while ranges.is_empty() || rest.peek() != Some(&']') {
        let low = class_char(rest)?;
        let high = if rest.next_if_eq(&'-').is_some() {
            class_char(rest)?
        } else {
            low
        };
        ranges.push((low, high));
    }
    rest.next();
    Some(Token::Class { negated, ranges })
}

fn class_char(rest: &mut Chars<'_>) -> Option<char> {
    match rest.next()? {
        '-' | ']' => None,
        '\\' => rest.next(),
        plain => Some(plain),
    }
}

// === impl Token ===

impl Token {
    fn accepts(&self, c: char) -> bool {
        match self {
            Self::Literal(literal) => *literal == c,
            Self::Any | Self::Star => c != '/',
            Self::Class { negated, ranges } => {
                ranges.iter().any(|(low, high)| (*low..=*high).contains(&c)) != *negated
            }
        }
    }
}

/// Matches `tokens` against `text` from left to right. On a mismatch, the search backtracks to the
/// most recent `*`, which then consumes one more character.
fn matches(tokens: &[Token], text: &[char]) -> bool {
    let mut token = 0;
    let mut at = 0;
    let mut star: Option<(usize, usize)> = None;
    while at < text.len() || token < tokens.len() {
        match tokens.get(token) {
            Some(Token::Star) => {
                star = Some((token, at));
                token += 1;
                continue;
            }
            Some(expected) if text.get(at).is_some_and(|c| expected.accepts(*c)) => {
                token += 1;
                at += 1;
                continue;
            }
            _ => {}
        }
        let can_grow = |(_, end): &(usize, usize)| text.get(*end).is_some_and(|c| *c != '/');
        let Some((run, end)) = star.filter(can_grow) else {
            return false;
        };
        star = Some((run, end + 1));
        token = run + 1;
        at = end + 1;
    }
    true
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
    #[case::reversed_range("[z-a]", "m", false)]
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
    #[case("[a-]")]
    #[case("[-a]")]
    #[case("a\\")]
    fn rejects_malformed_pattern(#[case] pattern: &str) {
        assert!(pattern.parse::<Glob>().is_err());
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
