//! Label and field selectors.

use serde_json::Value;

/// A label and field selector. An object is selected only if it meets all requirements.
#[derive(Clone, Debug, Default)]
pub(crate) struct Selector(Vec<Requirement>);

#[derive(Clone, Debug)]
struct Requirement {
    /// JSON pointer to the label or field.
    pointer: String,
    /// Values to match. If empty, any value matches.
    values: Vec<String>,
    /// True if the label or field must match `values`, and false if it must not match.
    must_match: bool,
}

// === impl Selector ===

impl Selector {
    /// Parses the `labelSelector` and `fieldSelector` parameters of a request.
    pub(crate) fn new(labels: Option<&String>, fields: Option<&String>) -> Self {
        let label = |text| {
            Requirement::parse(text, |name| {
                format!(
                    "/metadata/labels/{}",
                    name.replace('~', "~0").replace('/', "~1")
                )
            })
        };
        let field = |text| Requirement::parse(text, |name| format!("/{}", name.replace('.', "/")));
        let labels = labels.into_iter().flat_map(|text| terms(text)).map(label);
        let fields = fields.into_iter().flat_map(|text| terms(text)).map(field);
        Self(labels.chain(fields).collect())
    }

    pub(crate) fn selects(&self, object: &Value) -> bool {
        self.0.iter().all(|requirement| requirement.holds(object))
    }
}

/// Splits a selector at commas that are not inside parentheses.
fn terms(text: &str) -> Vec<&str> {
    let mut open = false;
    let parts = text.split(move |character| {
        open = character == '(' || (open && character != ')');
        character == ',' && !open
    });
    parts
        .map(str::trim)
        .filter(|term| !term.is_empty())
        .collect()
}

// === impl Requirement ===

impl Requirement {
    fn parse(term: &str, pointer: impl Fn(&str) -> String) -> Self {
        let listed = |values: &str| {
            let values = values.trim_matches(['(', ')', ' ']).split(',');
            values.map(|value| value.trim().to_owned()).collect()
        };
        let one = |value: &str| vec![value.trim_start_matches('=').to_owned()];
        let (name, values, must_match) = if let Some((name, values)) = term.split_once(" notin ") {
            (name, listed(values), false)
        } else if let Some((name, values)) = term.split_once(" in ") {
            (name, listed(values), true)
        } else if let Some((name, value)) = term.split_once("!=") {
            (name, one(value), false)
        } else if let Some((name, value)) = term.split_once('=') {
            (name, one(value), true)
        } else {
            (
                term.trim_start_matches('!'),
                Vec::new(),
                !term.starts_with('!'),
            )
        };
        Self {
            pointer: pointer(name.trim()),
            values,
            must_match,
        }
    }

    fn holds(&self, object: &Value) -> bool {
        let value = object.pointer(&self.pointer).and_then(Value::as_str);
        let found = value.is_some_and(|value| {
            self.values.is_empty() || self.values.iter().any(|candidate| candidate == value)
        });
        found == self.must_match
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn matches_kubernetes_selector_semantics() {
        let pod =
            json!({"metadata": {"name": "a", "labels": {"dapr.io/app-id": "cart", "b": "c"}}});
        let labels = |text: &str| Selector::new(Some(&text.to_owned()), None).selects(&pod);
        for selected in [
            "",
            "b",
            "!x",
            "b=c",
            "b==c",
            "x!=c",
            "b in (c, d)",
            "b notin (d),b",
            "dapr.io/app-id=cart,b=c",
        ] {
            assert!(labels(selected), "{selected}");
        }
        for other in [
            "x",
            "!b",
            "b=d",
            "b!=c",
            "b in (d,e)",
            "b notin (c,d)",
            "b,x",
        ] {
            assert!(!labels(other), "{other}");
        }
        let fields = |text: &str| Selector::new(None, Some(&text.to_owned())).selects(&pod);
        assert!(fields("metadata.name=a") && !fields("metadata.name=b"));
    }
}
