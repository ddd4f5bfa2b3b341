//! A parsed document, and the rules for its repeated keys and merge keys.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::Error;
use crate::text::{NOT_UTF8, UNDECODABLE};

const MERGE_KEY: &str = "<<";

/// A value in a settings file, with its key and its line. An empty value counts as not set.
#[derive(Debug)]
pub struct Node {
    /// Empty for a document and for an item of a list.
    pub(super) key: String,
    pub(super) line: usize,
    pub(super) content: Content,
}

#[derive(Debug)]
pub(super) enum Content {
    Scalar(Value),
    List(Vec<Node>),
    Mapping(Vec<Node>),
}

// === impl Node ===

impl Node {
    /// Returns the key under which the value is stored in its mapping.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Returns the line of the value's key, counted from 1.
    pub fn line(&self) -> usize {
        self.line
    }

    /// Returns true if the value is missing, `~` or `null`.
    pub fn is_empty(&self) -> bool {
        matches!(self.content, Content::Scalar(Value::Null))
    }

    /// Returns a single value as it is written.
    ///
    /// # Errors
    /// Fails if the value is empty, a list or a mapping.
    pub fn text(&self) -> Result<&str, Error> {
        match &self.content {
            Content::Scalar(Value::String(text)) => Ok(text),
            _ => Err(self.error("expected a single value")),
        }
    }

    /// Returns the items of a list.
    ///
    /// # Errors
    /// Fails if the value is not a list.
    pub fn items(&self) -> Result<&[Self], Error> {
        match &self.content {
            Content::List(items) => Ok(items),
            _ => Err(self.error("expected a list")),
        }
    }

    /// Returns the entries of a mapping, including the empty ones.
    ///
    /// # Errors
    /// Fails if the value is not a mapping.
    pub fn entries(&self) -> Result<&[Self], Error> {
        match &self.content {
            Content::Mapping(entries) => Ok(entries),
            _ => Err(self.error("expected a mapping, with lines of the form `key: value`")),
        }
    }

    /// Returns the value at a path such as `spec.mtls`, unless the value is missing or empty.
    ///
    /// # Errors
    /// Fails if a value on the way is not a mapping.
    pub fn get(&self, path: &str) -> Result<Option<&Self>, Error> {
        let mut node = self;
        for key in path.split('.') {
            match node.entries()?.iter().find(|entry| entry.key == key) {
                Some(entry) if !entry.is_empty() => node = entry,
                _ => return Ok(None),
            }
        }
        Ok(Some(node))
    }

    /// Converts the value to JSON, in which each single value is a string or null.
    pub fn to_json(&self) -> Value {
        match &self.content {
            Content::Scalar(value) => value.clone(),
            Content::List(items) => items.iter().map(Self::to_json).collect(),
            Content::Mapping(entries) => {
                let entries = entries.iter();
                entries
                    .map(|entry| (&*entry.key, entry.to_json()))
                    .collect()
            }
        }
    }

    /// Returns an error that names the line and the key of this value.
    fn error(&self, cause: &str) -> Error {
        let Self { key, line, .. } = self;
        let separator = if key.is_empty() { "" } else { ": " };
        Error {
            line: *line,
            cause: format!("{key}{separator}{cause}"),
        }
    }

    /// Applies kubectl's rules: each entry overrides those above it, even if it is merged.
    pub(super) fn into_manifest(self) -> Result<Value, Error> {
        match self.content {
            Content::Scalar(value) => Ok(value),
            Content::List(items) => items.into_iter().map(Self::into_manifest).collect(),
            Content::Mapping(entries) => {
                let mut object = Map::new();
                for mut entry in entries {
                    if entry.key != MERGE_KEY {
                        object.insert(std::mem::take(&mut entry.key), entry.into_manifest()?);
                        continue;
                    }
                    for source in entry.into_merged()?.into_iter().rev() {
                        if let Value::Object(merged) = source.into_manifest()? {
                            object.extend(merged);
                        }
                    }
                }
                Ok(Value::Object(object))
            }
        }
    }

    /// Applies daprd's rules: keys are unique, and a merged entry overrides no other.
    pub(super) fn into_settings(self) -> Result<Self, Error> {
        if self.text_or_key_contains(UNDECODABLE) {
            return Err(self.error(NOT_UTF8));
        }
        let all = |nodes: Vec<Self>| -> Result<Vec<_>, _> {
            nodes.into_iter().map(Self::into_settings).collect()
        };
        let content = match self.content {
            Content::List(items) => Content::List(all(items)?),
            Content::Mapping(entries) => Content::Mapping(unique(all(entries)?)?),
            scalar @ Content::Scalar(_) => scalar,
        };
        Ok(Self { content, ..self })
    }

    fn text_or_key_contains(&self, character: char) -> bool {
        self.key.contains(character) || self.text().is_ok_and(|text| text.contains(character))
    }

    /// Returns the mappings to which a merge key refers. The first one takes precedence.
    fn into_merged(self) -> Result<Vec<Self>, Error> {
        let error = self.error("expected a mapping or a list of mappings");
        let sources = match self.content {
            Content::List(items) => items,
            _ => vec![self],
        };
        let is_valid = sources.iter().all(|source| source.entries().is_ok());
        is_valid.then_some(sources).ok_or(error)
    }
}

/// Replaces the merge key of a mapping with the entries that the mapping does not have.
fn unique(mut entries: Vec<Node>) -> Result<Vec<Node>, Error> {
    let mut lines = BTreeMap::new();
    for entry in &entries {
        if let Some(first) = lines.insert(entry.key.clone(), entry.line) {
            let cause = format!("the key is already set on line {first}; remove one of them");
            return Err(entry.error(&cause));
        }
    }
    let Some(merge) = entries.iter().position(|entry| entry.key == MERGE_KEY) else {
        return Ok(entries);
    };
    for source in entries.remove(merge).into_merged()? {
        if let Content::Mapping(mut merged) = source.content {
            merged.retain(|entry| lines.insert(entry.key.clone(), entry.line).is_none());
            entries.append(&mut merged);
        }
    }
    Ok(entries)
}
