//! Parses YAML and JSON with the results of kubectl and daprd.
//!
//! The two programs use different parsers, so there are two functions:
//!
//! | | [`manifests`], as kubectl | [`settings`], as daprd reads a Configuration |
//! |---|---|---|
//! | Unquoted `yes` or `1.10` | A boolean or a number | Text, as written |
//! | Repeated key | The last value applies | An error |
//! | Merge key | Overrides the keys above it | Overrides no key |
//! | Invalid bytes in a value | U+FFFD | An error |

mod limits;
mod node;
mod parser;
mod scalar;
mod sections;
#[cfg(test)]
mod tests;

use serde_json::Value;

use self::sections::{Section, sections};

pub use self::node::Node;

/// A document that is invalid or ambiguous.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {cause}")]
pub struct Error {
    line: usize,
    cause: String,
}

/// A document of a manifest file.
#[derive(Debug)]
pub struct Manifest {
    /// The line on which the content starts, counted from 1.
    pub line: usize,
    /// The content, which is never null.
    pub value: Value,
}

/// Parses the YAML documents or concatenated JSON objects of a manifest or a Helm values file.
/// Empty documents are skipped. An invalid document does not affect the others.
pub fn manifests(text: &str) -> Vec<Result<Manifest, Error>> {
    let allowance = parser::allowance(text);
    let mut found = Vec::new();
    for section in sections(text) {
        let (objects, json_error) = json_objects(&section);
        let Some(json_error) = json_error else {
            found.extend(objects.into_iter().map(Ok));
            continue;
        };
        let line = section.content_line;
        match parser::parse(&section, &allowance).and_then(Node::into_manifest) {
            Ok(Value::Null) => {}
            Ok(value) => found.push(Ok(Manifest { line, value })),
            Err(error) if objects.is_empty() => found.push(Err(error)),
            Err(_) => found.extend(objects.into_iter().map(Ok).chain([Err(json_error)])),
        }
        if allowance.get() == 0 {
            break;
        }
    }
    found
}

/// Parses the documents of a settings file on demand. Empty documents are skipped.
pub fn settings(text: &str) -> impl Iterator<Item = Result<Node, Error>> {
    let allowance = parser::allowance(text);
    let documents = sections(text).into_iter().map(move |section| {
        let mut node = parser::parse(&section, &allowance)?;
        parser::restore_spelling(&section, &mut node)?;
        node.into_settings()
    });
    documents.filter(|document| !document.as_ref().is_ok_and(Node::is_empty))
}

/// Returns the JSON objects at the start of a section, and an error if anything else follows.
fn json_objects(section: &Section<'_>) -> (Vec<Manifest>, Option<Error>) {
    let mut stream = serde_json::Deserializer::from_str(section.text).into_iter();
    let mut objects = Vec::new();
    let mut line = section.first_line;
    let mut counted = 0;
    loop {
        let start = section.text.len() - section.text[stream.byte_offset()..].trim_start().len();
        line += section.text[counted..start].matches('\n').count();
        counted = start;
        match stream.next() {
            None => return (objects, None),
            Some(Ok(object)) => {
                let value = Value::Object(object);
                objects.push(Manifest { line, value });
            }
            Some(Err(error)) => {
                let line = section.first_line + error.line().saturating_sub(1);
                let message = error.to_string();
                let cause = message.split(" at line ").next().unwrap_or_default();
                let cause = format!("invalid JSON: {cause}");
                return (objects, Some(Error { line, cause }));
            }
        }
    }
}
