//! YAML parsing and serialization. This is the only module that handles YAML; the rest of the
//! workspace uses JSON.

use serde::{Serialize, de::DeserializeOwned};

/// An error from parsing or serializing YAML. Parsing fails if the input is not valid YAML or does
/// not match the target type.
#[derive(Debug, thiserror::Error)]
#[error("failed to parse or serialize YAML")]
pub struct YamlError(#[from] serde_yaml::Error);

/// Parses a single YAML document.
///
/// # Errors
/// Fails if `text` is not valid YAML or does not match `T`.
pub fn from_str<T: DeserializeOwned>(text: &str) -> Result<T, YamlError> {
    Ok(serde_yaml::from_str(text)?)
}

/// Parses all documents of a YAML stream, skipping empty ones.
///
/// # Errors
/// Fails if any document is not valid YAML or does not match `T`.
pub fn documents<T: DeserializeOwned>(text: &str) -> Result<Vec<T>, YamlError> {
    let mut found = Vec::new();
    for document in serde_yaml::Deserializer::from_str(text) {
        let value = <serde_yaml::Value as serde::Deserialize>::deserialize(document)?;
        if !value.is_null() {
            found.push(serde_yaml::from_value(value)?);
        }
    }
    Ok(found)
}

/// Serializes `value` as a single YAML document.
///
/// # Errors
/// Fails if the value cannot be represented in YAML, for example if a map is used as a key.
pub fn to_string<T: Serialize>(value: &T) -> Result<String, YamlError> {
    Ok(serde_yaml::to_string(value)?)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn reads_many_documents_and_skips_empty_ones() {
        let found: Vec<Value> = documents("a: 1\n---\n---\n# nothing\n---\na: 2\n").unwrap();
        assert_eq!(found, [json!({"a": 1}), json!({"a": 2})]);
    }

    #[test]
    fn rejects_duplicate_keys() {
        assert!(from_str::<serde_yaml::Value>("a: 1\na: 2\n").is_err());
    }

    /// Checks that `yes` is parsed as a string, as in YAML 1.2, and that numbers are parsed as
    /// numbers.
    ///
    /// In YAML 1.1, `yes` is a boolean. Go's parser for Kubernetes objects applies that rule only
    /// to untyped fields. The fields of Dapr's Configuration are typed, so they need the YAML 1.2
    /// behavior.
    #[test]
    fn reads_words_as_text_and_numbers_as_numbers() {
        let value: Value = from_str("a: yes\nb: 0x10\nc: 1e3\n").unwrap();
        assert_eq!(value, json!({"a": "yes", "b": 16, "c": 1000.0}));
    }

    #[test]
    fn round_trips() {
        let value = json!({"kind": "Configuration", "spec": {"mtls": {"enabled": true}}});
        assert_eq!(
            from_str::<Value>(&to_string(&value).unwrap()).unwrap(),
            value
        );
    }
}
