//! Builds the [`Node`] of a document with `serde_yaml`. Like the parsers of kubectl and daprd, it
//! descends from libyaml, so it accepts the same syntax.

use std::{cell::Cell, fmt, marker::PhantomData};

use serde::de::{
    self, Deserialize, DeserializeSeed, Deserializer, EnumAccess, IgnoredAny, MapAccess, SeqAccess,
    VariantAccess, Visitor,
};
use serde_json::Value;

use super::{
    Error, limits,
    node::{Content, Node},
    scalar,
    sections::Section,
};

/// The number of bytes that each key and value counts in addition to its text.
const NODE_BYTES: usize = 16;

/// Deserializes any value.
#[derive(Clone, Copy)]
struct Builder<'a> {
    section: &'a Section<'a>,
    /// The offsets of the line breaks in the section.
    breaks: &'a [usize],
    /// The line of the value's key, or of the nearest key above it.
    line: usize,
    /// The rest of the file's [`allowance`].
    allowance: &'a Cell<usize>,
}

/// Deserializes a key as it is written, and returns it with its line.
struct Key<'a>(Builder<'a>);

/// Deserializes a value for the second time, to replace its numbers and booleans with their text.
struct Spelling<'n>(&'n mut Node);

/// Returns the number of bytes to which all documents of a file may expand. Only aliases can exceed
/// it.
pub(super) fn allowance(text: &str) -> Cell<usize> {
    Cell::new(text.len().saturating_mul(32).saturating_add(4 << 20))
}

/// Parses a section. Its single values get the types that kubectl gives them.
pub(super) fn parse(section: &Section<'_>, allowance: &Cell<usize>) -> Result<Node, Error> {
    limits::check_brackets(section)?;
    let breaks: Vec<_> = section.breaks().collect();
    let builder = Builder {
        section,
        breaks: &breaks,
        line: section.content_line,
        allowance,
    };
    let parsed = builder.deserialize(serde_yaml::Deserializer::from_str(section.text));
    let node = parsed.map_err(|error| locate(section, &error))?;
    limits::check_anchors(section)?;
    Ok(node)
}

/// Replaces the numbers and booleans of a parsed section with their text, so that `1.10` does not
/// become `1.1`. `serde_yaml` returns that text only to a caller that expects a single value.
pub(super) fn restore_spelling(section: &Section<'_>, node: &mut Node) -> Result<(), Error> {
    let restored = Spelling(node).deserialize(serde_yaml::Deserializer::from_str(section.text));
    restored.map_err(|error| locate(section, &error))
}

/// Converts the positions in the parser's message, which count from the start of the section, to
/// lines of the file.
fn locate(section: &Section<'_>, error: &serde_yaml::Error) -> Error {
    let message = error.to_string();
    if message.starts_with("control characters") {
        let offset = message
            .rsplit(' ')
            .next()
            .and_then(|last| last.parse().ok());
        return Error {
            line: section.line_at(offset.unwrap_or(0)),
            cause: "control characters are not allowed; save the file as UTF-8 text".to_owned(),
        };
    }
    let in_file = |line: usize| section.first_line + line.saturating_sub(1);
    let line = error.location().map(|location| in_file(location.line()));
    let line = line.unwrap_or(section.content_line);
    let mut parts = message.split(" at line ");
    let mut cause = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (number, rest) = part.split_once(" column ").unwrap_or(("", part));
        cause = match number.parse().map(in_file) {
            Ok(other) if other != line => format!("{cause} at line {other} column {rest}"),
            _ => cause + rest.trim_start_matches(|character: char| character.is_ascii_digit()),
        };
    }
    Error { line, cause }
}

// === impl Builder ===

impl Builder<'_> {
    fn count<E: de::Error>(self, text: &str) -> Result<(), E> {
        let rest = self.allowance.get().saturating_sub(NODE_BYTES + text.len());
        self.allowance.set(rest);
        if rest == 0 {
            return Err(E::custom(
                "aliases make the file too large; use fewer nested aliases",
            ));
        }
        Ok(())
    }

    fn node(self, content: Content) -> Node {
        Node {
            key: String::new(),
            line: self.line,
            content,
        }
    }

    fn scalar<E: de::Error>(self, value: impl Into<Value>) -> Result<Node, E> {
        let value = value.into();
        self.count(value.as_str().unwrap_or_default())?;
        Ok(self.node(Content::Scalar(value)))
    }

    /// Returns the section's text before and after a string that the parser has borrowed from it.
    /// Serde has no other way to pass on the position or the quotes of a value.
    fn around(&self, borrowed: &str) -> Option<(&str, &str)> {
        let text = self.section.text;
        let start = borrowed.as_ptr().addr().checked_sub(text.as_ptr().addr())?;
        Some((text.get(..start)?, text.get(start + borrowed.len()..)?))
    }
}

impl<'de> DeserializeSeed<'de> for Builder<'_> {
    type Value = Node;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Node, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Builder<'_> {
    type Value = Node;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a value that JSON can represent")
    }

    fn visit_unit<E: de::Error>(self) -> Result<Node, E> {
        self.scalar(())
    }

    fn visit_none<E: de::Error>(self) -> Result<Node, E> {
        self.scalar(())
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<Node, E> {
        self.scalar(value)
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<Node, E> {
        self.scalar(value)
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<Node, E> {
        self.scalar(value)
    }

    #[expect(clippy::cast_precision_loss, reason = "kubectl rounds in the same way")]
    fn visit_i128<E: de::Error>(self, value: i128) -> Result<Node, E> {
        self.scalar(value as f64)
    }

    #[expect(clippy::cast_precision_loss, reason = "kubectl rounds in the same way")]
    fn visit_u128<E: de::Error>(self, value: u128) -> Result<Node, E> {
        self.scalar(value as f64)
    }

    fn visit_f64<E: de::Error>(self, value: f64) -> Result<Node, E> {
        let text = value.to_string();
        match text.parse::<i64>() {
            // Go writes `1.0` as an integer, so the API server accepts it in an integer field.
            Ok(integer) => self.scalar(integer),
            Err(_) if value.is_finite() => self.scalar(value),
            Err(_) => self.scalar(text),
        }
    }

    fn visit_str<E: de::Error>(self, value: &str) -> Result<Node, E> {
        self.scalar(value)
    }

    fn visit_borrowed_str<E: de::Error>(self, value: &'de str) -> Result<Node, E> {
        let is_unquoted = |(before, after): (&str, &str)| {
            !after.starts_with(['"', '\'']) && !before.ends_with("!!str ")
        };
        match scalar::resolve(value) {
            Some(resolved) if self.around(value).is_some_and(is_unquoted) => {
                self.count(value)?;
                Ok(self.node(Content::Scalar(resolved)))
            }
            _ => self.scalar(value),
        }
    }

    /// Ignores a tag such as `!name`, as Go does.
    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<Node, A::Error> {
        let (IgnoredAny, value) = tagged.variant()?;
        value.newtype_variant_seed(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Node, A::Error> {
        self.count("")?;
        let mut items = Vec::new();
        while let Some(item) = list.next_element_seed(self)? {
            items.push(item);
        }
        Ok(self.node(Content::List(items)))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut mapping: A) -> Result<Node, A::Error> {
        self.count("")?;
        let mut entries = Vec::new();
        while let Some((key, line)) = mapping.next_key_seed(Key(self))? {
            self.count(&key)?;
            let value = mapping.next_value_seed(Self { line, ..self })?;
            entries.push(Node { key, ..value });
        }
        Ok(self.node(Content::Mapping(entries)))
    }
}

// === impl Key ===

impl<'de> DeserializeSeed<'de> for Key<'_> {
    type Value = (String, usize);

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl Visitor<'_> for Key<'_> {
    type Value = (String, usize);

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a key")
    }

    fn visit_str<E: de::Error>(self, key: &str) -> Result<Self::Value, E> {
        let Self(builder) = self;
        let line = builder.around(key).map_or(builder.line, |(before, _)| {
            let above = builder.breaks.partition_point(|&end| end < before.len());
            builder.section.first_line + above
        });
        Ok((key.to_owned(), line))
    }
}

// === impl Spelling ===

impl<'de> DeserializeSeed<'de> for Spelling<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        match &mut self.0.content {
            Content::Scalar(Value::Null) => IgnoredAny::deserialize(deserializer).map(drop),
            Content::Scalar(value) => {
                String::deserialize(deserializer).map(|text| *value = text.into())
            }
            Content::List(_) => deserializer.deserialize_seq(self),
            Content::Mapping(_) => deserializer.deserialize_map(self),
        }
    }
}

impl<'de> Visitor<'de> for Spelling<'_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("the value of the first pass")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        if let Content::List(items) = &mut self.0.content {
            for item in items {
                list.next_element_seed(Spelling(item))?;
            }
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut mapping: A) -> Result<(), A::Error> {
        if let Content::Mapping(entries) = &mut self.0.content {
            for entry in entries {
                mapping.next_entry_seed(PhantomData::<IgnoredAny>, Spelling(entry))?;
            }
        }
        Ok(())
    }
}
