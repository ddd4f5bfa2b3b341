//! Validates Common Expression Language (CEL) expressions and describes their errors.
//!
//! This module does not check types. For example, it accepts `1 + "a"`, although daprd rejects that
//! expression.

use std::collections::BTreeSet;

use pest::Parser;
use pest::error::{ErrorVariant, InputLocation};

/// Maximum number of opening brackets in an expression. An expression with more brackets is not
/// validated. Resources are untrusted input, so the parser's recursion depth must be limited.
const MAX_BRACKETS: usize = 32;
/// Maximum length of an expression that is validated, in bytes. The parser's tokens take many times
/// the size of the text.
const MAX_BYTES: usize = 100_000;

/// Built-in type names, and the first segment of protobuf message type names (`google`).
const TYPES: &str = "bool bytes double dyn google int list map null_type string type uint";

/// Functions that `cel-go` 0.20 provides without extensions. daprd enables no extensions.
const FUNCTIONS: &str =
    "bool bytes double duration dyn has int matches size string timestamp type uint";
const METHODS: &str = "contains endsWith getDate getDayOfMonth getDayOfWeek getDayOfYear getFullYear \
    getHours getMilliseconds getMinutes getMonth getSeconds matches size startsWith";

#[derive(pest_derive::Parser)]
#[grammar = "lint/cel.pest"]
struct Cel;

/// An error in a CEL expression, with a message for the user.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ExpressionError {
    /// The expression has a syntax error.
    Syntax(String),
    /// The expression calls a function that daprd does not have. daprd then retries the compilation
    /// forever (Dapr: `pkg/expr`).
    Function(String),
    /// The expression uses a variable that daprd does not provide.
    Variable(String),
}

/// Returns the first error in the expression `text`. `variables` lists the variables that the
/// expression may use.
pub(super) fn check(text: &str, variables: &[&str]) -> Option<ExpressionError> {
    if text.len() > MAX_BYTES || text.matches(['(', '[', '{']).count() > MAX_BRACKETS {
        return None;
    }
    let pairs = match Cel::parse(Rule::input, text) {
        Ok(pairs) => pairs.flatten(),
        Err(error) => return syntax(text, &error).map(ExpressionError::Syntax),
    };
    let named = |rule: Rule| {
        let pairs = pairs.clone().filter(move |pair| pair.as_rule() == rule);
        pairs.map(|pair| pair.as_str())
    };
    let mut functions = named(Rule::function).filter(|name| !has_word(FUNCTIONS, name));
    let mut methods = named(Rule::method).filter(|name| !has_word(METHODS, name));
    if let Some(name) = functions.next().or_else(|| methods.next()) {
        let text = format!(
            "{name:?} is not a CEL function; daprd would hang while compiling the expression"
        );
        return Some(ExpressionError::Function(text));
    }
    let items: BTreeSet<&str> = named(Rule::item).collect();
    let is_known =
        |name: &&str| variables.contains(name) || items.contains(name) || has_word(TYPES, name);
    let name = named(Rule::variable).find(|name| !is_known(name))?;
    let known = variables.join(", ");
    let text = format!("{name:?} is not a known variable (available: {known})");
    Some(ExpressionError::Variable(text))
}

fn has_word(words: &str, word: &str) -> bool {
    words.split(' ').any(|other| other == word)
}

/// Describes a syntax error. Returns `None` if the parser hit a resource limit instead.
fn syntax(text: &str, error: &pest::error::Error<Rule>) -> Option<String> {
    let (ErrorVariant::ParsingError { .. }, InputLocation::Pos(position)) =
        (&error.variant, &error.location)
    else {
        return None;
    };
    let part = first_word(&text[*position..]);
    let hint = match part {
        "" => {
            return Some(format!(
                "{text:?} is not a CEL expression: unexpected end of input"
            ));
        }
        "=" => "; use ==",
        "and" | "&" => "; use &&",
        "or" | "|" => "; use ||",
        _ => "",
    };
    Some(format!(
        "{text:?} is not a CEL expression: unexpected {part:?}{hint}"
    ))
}

/// Returns the first token of `text`. A token is an identifier, a sequence of symbols or a string
/// literal. A string literal is cut off at its first whitespace.
fn first_word(text: &str) -> &str {
    let is_letter = |c: char| c.is_alphanumeric() || c == '_';
    let end = match text.chars().next() {
        Some('\'' | '"') => text.find(char::is_whitespace),
        Some(first) if is_letter(first) => text.find(|c| !is_letter(c)),
        _ => text.find(|c: char| is_letter(c) || c.is_whitespace()),
    };
    &text[..end.unwrap_or(text.len())]
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rstest::rstest;

    use super::*;

    /// Checks that no error is reported for expressions that `cel-go` 0.20.1 accepts.
    #[rstest]
    #[case("event.type == 'a'")]
    #[case("has(event.data.x) && event.data.x.startsWith(\"a\")")]
    #[case("event.data.items.exists(i, i.price > 3.5e1)")]
    #[case("event.a ? b : c ? d : - -1 > 0x1Fu")]
    #[case("event.type in ['a', \"b\",] // either")]
    #[case("{'a': .5,}[event . x] == 01")]
    #[case("type(event.x) == int || event.if == google.protobuf.Int32Value{value: 1}")]
    #[case(r"'\'\u00e9\x41\101\U0001F600' == bR'''x'\q''' || !!event[0]")]
    #[case("size([,]) == 0 && interval > 5 && event.index.all(i, i)")]
    fn accepts_valid_expressions(#[case] text: &str) {
        assert_eq!(check(text, &["event", "b", "c", "d", "interval"]), None);
    }

    /// Checks that the error message names the unexpected token. The test uses expressions that
    /// `cel-go` 0.20.1 rejects.
    #[rstest]
    #[case("event.type = 'a'", "=")]
    #[case("event.type === 'a'", "=")]
    #[case("event.type == 'a' and event.x", "and")]
    #[case("event.type == 'a')", ")")]
    #[case("event.type == 'a", "'a")]
    #[case("event.type == “a”", "“")]
    #[case("event.x not in [1]", "not")]
    #[case("event.in == 1", "in")]
    #[case("event.null == 1", "null")]
    #[case("event.x & event.y", "&")]
    #[case("package == 1", "package")]
    #[case("!-event.x", "-")]
    #[case("1. == event.x", "==")]
    #[case("a ? b ? c : d : e", "?")]
    #[case("{1}", "}")]
    #[case("[1: 2]", ":")]
    #[case("f(a,)", ")")]
    #[case(r"'\q' == event.x", r"'\q'")]
    #[case(r"'\u12' == event.x", r"'\u12'")]
    fn reports_unexpected_token(#[case] text: &str, #[case] part: &str) {
        let Some(ExpressionError::Syntax(found)) = check(text, &[]) else {
            panic!("expected a syntax error for {text}");
        };
        assert!(found.contains(&format!("unexpected {part:?}")), "{found}");
    }

    #[rstest]
    #[case("")]
    #[case("event.type ==")]
    fn reports_unexpected_end_of_input(#[case] text: &str) {
        let expected = format!("{text:?} is not a CEL expression: unexpected end of input");
        assert_eq!(check(text, &[]), Some(ExpressionError::Syntax(expected)));
    }

    #[rstest]
    #[case("event.type.contain('a')", "contain")]
    #[case("lower(event.type) == 'a'", "lower")]
    #[case("contains(event.x, 'a')", "contains")]
    fn reports_unknown_function(#[case] text: &str, #[case] function: &str) {
        let text = check(text, &["event"]);
        assert!(
            matches!(text, Some(ExpressionError::Function(message)) if message.contains(&format!("{function:?}")))
        );
    }

    #[rstest]
    fn terminates_on_long_input(
        #[values("(", "[", "a.all(x,", "a?b:", "!", "a+", "{a:")] part: &str,
    ) {
        check(&part.repeat(10_000), &[]);
    }

    #[rstest]
    fn rejects_unclosed_brackets_at_the_nesting_limit(
        #[values("(", "[", "a[", "f(", "a.f(", "a.all(x,", "a.map(x,y,", "a{b:", "{a:")] part: &str,
    ) {
        let error = check(&part.repeat(MAX_BRACKETS), &[]);
        assert!(matches!(error, Some(ExpressionError::Syntax(_))));
    }

    #[rstest]
    #[case(MAX_BYTES, true)]
    #[case(MAX_BYTES + 1, false)]
    fn validates_only_up_to_the_length_limit(#[case] length: usize, #[case] is_validated: bool) {
        assert_eq!(check(&"a".repeat(length), &[]).is_some(), is_validated);
    }

    proptest! {
        #[test]
        fn never_panics(text in ".*", words in prop::collection::vec(
            prop::sample::select(&["a", "'", "\"", "\\", ".", "1", "e", "x", "(", ")", "=", "é", "in", " ", "0x", "'''", "r", "b", "//", "\n"][..]), 0..30)) {
            let _ = check(&text, &[]);
            let _ = check(&words.concat(), &[]);
        }
    }
}
