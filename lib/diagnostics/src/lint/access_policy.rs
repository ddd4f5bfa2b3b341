//! Lints for `WorkflowAccessPolicy` resources.

use std::{iter::Peekable, str::Chars};

use serde_json::Value;

use super::problem::Problems;
use super::values::{list, text};

pub(super) fn check(spec: &Value, found: &mut Problems) {
    for (rule_index, rule) in list(&spec["rules"]) {
        for group in ["workflows", "activities"] {
            for (index, entry) in list(&rule[group]) {
                if let Some(name) = text(&entry["name"])
                    && parse_glob(name).is_none()
                {
                    let field = format!("spec.rules[{rule_index}].{group}[{index}].name");
                    let text = format!(
                        "{name:?} is not a valid glob pattern, so this entry allows nothing; \
                         escape a literal [ or \\ with a backslash"
                    );
                    found.ignored(field, text);
                }
            }
        }
    }
}

/// Returns `None` unless `pattern` has the syntax of Go's `path.Match`.
fn parse_glob(pattern: &str) -> Option<()> {
    let mut rest = pattern.chars().peekable();
    while let Some(character) = rest.next() {
        if character == '\\' {
            rest.next()?;
        } else if character == '[' {
            parse_class(&mut rest)?;
        }
    }
    Some(())
}

/// Consumes a character class, from after its opening bracket.
fn parse_class(rest: &mut Peekable<Chars<'_>>) -> Option<()> {
    let member = |rest: &mut Peekable<Chars<'_>>| match rest.next()? {
        '-' | ']' => None,
        '\\' => rest.next(),
        other => Some(other),
    };
    rest.next_if_eq(&'^');
    loop {
        member(rest)?;
        if rest.next_if_eq(&'-').is_some() {
            member(rest)?;
        }
        if rest.next_if_eq(&']').is_some() {
            return Some(());
        }
    }
}
