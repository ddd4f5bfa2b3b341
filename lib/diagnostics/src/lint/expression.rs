//! Expressions in CEL: what is wrong with one, in words.
//!
//! Types are not looked at, so `1 + "a"` passes here and not with daprd.

use std::collections::BTreeSet;

use pest::Parser;
use pest::error::{ErrorVariant, InputLocation};

/// Expressions within each other; deeper ones are not judged, since resources are written by many.
const DEEPEST: usize = 32;

/// Types, and where the names of those of messages begin.
const TYPES: &str = "bool bytes double dyn google int list map null_type string type uint";

/// What `cel-go` 0.20 knows without extensions, which daprd does not switch on.
const FUNCTIONS: &str =
    "bool bytes double duration dyn has int matches size string timestamp type uint";
const METHODS: &str = "contains endsWith getDate getDayOfMonth getDayOfWeek getDayOfYear getFullYear \
    getHours getMilliseconds getMinutes getMonth getSeconds matches size startsWith";

#[derive(pest_derive::Parser)]
#[grammar = "lint/cel.pest"]
struct Cel;

/// What is wrong with an expression.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Invalid {
    /// Daprd can't read it.
    Syntax(String),
    /// It calls a function that daprd doesn't have. Its compiler then asks for the name again and
    /// again, without end (Dapr: `pkg/expr`).
    Function(String),
    /// It uses a variable that daprd doesn't fill in.
    Variable(String),
}

/// What is wrong first with an expression over these variables.
pub(super) fn check(text: &str, variables: &[&str]) -> Option<Invalid> {
    if text.matches(['(', '[', '{']).count() > DEEPEST {
        return None;
    }
    let pairs = match Cel::parse(Rule::input, text) {
        Ok(pairs) => pairs.flatten(),
        Err(error) => return syntax(text, &error).map(Invalid::Syntax),
    };
    let named = |rule: Rule| {
        let pairs = pairs.clone().filter(move |pair| pair.as_rule() == rule);
        pairs.map(|pair| pair.as_str())
    };
    let mut functions = named(Rule::function).filter(|it| !has_word(FUNCTIONS, it));
    let mut methods = named(Rule::method).filter(|it| !has_word(METHODS, it));
    if let Some(name) = functions.next().or_else(|| methods.next()) {
        let text = format!("{name:?} is not a function of CEL; daprd would wait for it for ever");
        return Some(Invalid::Function(text));
    }
    let items: BTreeSet<&str> = named(Rule::item).collect();
    let is_known =
        |name: &&str| variables.contains(name) || items.contains(name) || has_word(TYPES, name);
    let name = named(Rule::variable).find(|name| !is_known(name))?;
    let known = variables.join(", ");
    let text = format!("{name:?} is not a variable here, only {known}");
    Some(Invalid::Variable(text))
}

fn has_word(words: &str, word: &str) -> bool {
    words.split(' ').any(|other| other == word)
}

/// Where a text is no expression. None if it takes too much memory to tell.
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
                "{text:?} is not a CEL expression: it ends too early"
            ));
        }
        "=" => "; write ==",
        "and" | "&" => "; write &&",
        "or" | "|" => "; write ||",
        _ => "",
    };
    Some(format!(
        "{text:?} is not a CEL expression: unexpected {part:?}{hint}"
    ))
}

/// A name, a quoted text as far as it has no space, or a sign.
fn first_word(text: &str) -> &str {
    let is_letter = |it: char| it.is_alphanumeric() || it == '_';
    let end = match text.chars().next() {
        Some('\'' | '"') => text.find(char::is_whitespace),
        Some(first) if is_letter(first) => text.find(|it| !is_letter(it)),
        _ => text.find(|it: char| is_letter(it) || it.is_whitespace()),
    };
    &text[..end.unwrap_or(text.len())]
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rstest::rstest;

    use super::*;

    /// What `cel-go` 0.20.1 takes.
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
    fn what_daprd_takes_is_right(#[case] text: &str) {
        assert_eq!(check(text, &["event", "b", "c", "d", "interval"]), None);
    }

    /// What it refuses.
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
    fn what_is_out_of_place_is_named(#[case] text: &str, #[case] part: &str) {
        let Some(Invalid::Syntax(found)) = check(text, &[]) else {
            panic!("{text} is taken");
        };
        assert!(found.contains(&format!("unexpected {part:?}")), "{found}");
    }

    #[rstest]
    #[case("")]
    #[case("event.type ==")]
    fn an_end_may_come_too_early(#[case] text: &str) {
        let expected = format!("{text:?} is not a CEL expression: it ends too early");
        assert_eq!(check(text, &[]), Some(Invalid::Syntax(expected)));
    }

    #[rstest]
    #[case("event.type.contain('a')", "contain")]
    #[case("lower(event.type) == 'a'", "lower")]
    #[case("contains(event.x, 'a')", "contains")]
    fn functions_that_are_not_there_are_named(#[case] text: &str, #[case] function: &str) {
        let text = check(text, &["event"]);
        assert!(
            matches!(text, Some(Invalid::Function(it)) if it.contains(&format!("{function:?}")))
        );
    }

    #[rstest]
    fn long_ones_end(#[values("(", "[", "a.all(x,", "a?b:", "!", "a+", "{a:")] part: &str) {
        check(&part.repeat(10_000), &[]);
    }

    proptest! {
        #[test]
        fn every_text_has_an_answer(text in ".*", words in prop::collection::vec(
            prop::sample::select(&["a", "'", "\"", "\\", ".", "1", "e", "x", "(", ")", "=", "é", "in", " ", "0x", "'''", "r", "b", "//", "\n"][..]), 0..30)) {
            let _ = check(&text, &[]);
            let _ = check(&words.concat(), &[]);
        }
    }
}
