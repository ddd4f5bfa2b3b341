//! The content of a page, independent of whether it is rendered as HTML or JSON.

mod cell;
pub(crate) mod chart;
mod table;

use serde_json::{Value, json};
use trilby_check_core::Finding;

use self::chart::Charts;

pub(crate) use cell::{Cell, Style, Tone};
pub(crate) use table::{Pagination, Table, key};

/// The content of a page, which can be rendered as HTML or JSON.
#[derive(Debug, Default)]
pub struct Content {
    pub(crate) title: String,
    /// Paths and labels of the related pages that are shown as tabs.
    pub(crate) tabs: Vec<(String, &'static str)>,
    /// Fields of the filter form. The form is shown above the page's content. Live updates do not
    /// change the form.
    pub(crate) filter: Vec<FilterField>,
    /// The confirmation of an action. Live updates do not change the form.
    pub(crate) form: Option<Form>,
    pub(crate) parts: Vec<Part>,
    /// If true, the page lists every affected object for each finding reason. If false, it lists
    /// only the first few.
    pub(crate) lists_all_objects: bool,
}

/// A field of the filter form: a drop-down list if it has options, otherwise a text input.
#[derive(Debug)]
pub(crate) struct FilterField {
    pub(crate) name: String,
    pub(crate) label: String,
    /// The label of the empty value, and the other values.
    pub(crate) options: Option<(&'static str, Vec<String>)>,
}

/// A form that asks the user to confirm the action in the page's query string.
#[derive(Debug)]
pub(crate) struct Form {
    pub(crate) question: String,
    /// Names and labels of the text inputs.
    pub(crate) inputs: &'static [(&'static str, &'static str)],
    pub(crate) button: &'static str,
    /// The path of the page, without the action.
    pub(crate) path: String,
}

#[derive(Debug)]
pub(crate) enum Part {
    /// A list of findings, most severe first. Each finding is paired with the URL path of the page
    /// about the affected object, if there is such a page.
    Findings(Vec<(Finding, Option<String>)>),
    /// A row of labeled values.
    Summary(Vec<(&'static str, Cell)>),
    Table(Table),
    Note(Tone, String),
    /// A heading and preformatted text, such as YAML.
    Text(&'static str, String),
    /// The answer to the page's main question, shown prominently.
    Verdict(Tone, String),
    Charts(Charts),
    /// The nodes and edges of a call graph. A table with the same data must follow.
    Graph(Value),
    /// Links that look like buttons.
    Buttons(Vec<Cell>),
    /// A heading, and parts that are hidden until the user opens the heading.
    Fold(&'static str, Vec<Part>),
}

// === impl FilterField ===

impl FilterField {
    pub(crate) fn text(name: &str, label: &str) -> Self {
        Self {
            name: name.to_owned(),
            label: label.to_owned(),
            options: None,
        }
    }

    /// Creates a drop-down list. `unset` is the label of the empty value.
    pub(crate) fn choice<'a>(
        name: &str,
        label: &str,
        unset: &'static str,
        values: impl IntoIterator<Item = &'a str>,
    ) -> Self {
        Self {
            options: Some((unset, values.into_iter().map(str::to_owned).collect())),
            ..Self::text(name, label)
        }
    }
}

// === impl Content ===

impl Content {
    pub(crate) fn new(title: impl Into<String>, parts: Vec<Part>) -> Self {
        Self {
            title: title.into(),
            parts,
            ..Self::default()
        }
    }

    /// Returns the content for a page that does not exist or that the user cannot access.
    pub fn not_found() -> Self {
        let text = "The requested object does not exist, or you do not have permission to view it.";
        Self::new(
            "Not found",
            vec![Part::Note(Tone::Warning, text.to_owned())],
        )
    }

    /// Returns the content that replaces an open page when the user's session ends.
    pub fn logged_out() -> Self {
        let text = "Your session has ended. Reload the page to log in again.";
        Self::new(
            "Logged out",
            vec![Part::Note(Tone::Warning, text.to_owned())],
        )
    }

    /// Adds `caveat`, if given, as a warning at the top of the page. The warning explains why the
    /// content may be stale or incomplete.
    #[must_use]
    pub fn with_caveat(mut self, caveat: Option<String>) -> Self {
        let caveat = caveat.map(|text| Part::Note(Tone::Warning, text));
        self.parts.splice(0..0, caveat);
        self
    }

    /// Returns the content as JSON. Findings have the format of `trilby check -o json`, and each
    /// table is stored under the key of its caption.
    pub fn to_json(&self) -> Value {
        let mut object = json!({"title": self.title, "notes": []});
        for part in &self.parts {
            part.add_to(&mut object);
        }
        object
    }
}

// === impl Part ===

impl Part {
    /// Adds the part to the JSON object of a page. Pictures are added as their tables.
    fn add_to(&self, page: &mut Value) {
        let mut append = |name: &str, item: Value| match &mut page[name] {
            Value::Array(items) => items.push(item),
            other => *other = json!([item]),
        };
        match self {
            Self::Findings(findings) => {
                for (finding, _) in findings {
                    append("findings", json!(finding));
                }
            }
            Self::Note(_, text) | Self::Verdict(_, text) => append("notes", json!(text)),
            Self::Summary(values) => {
                let values = values
                    .iter()
                    .map(|(name, cell)| (key(name), cell.to_json()));
                page["summary"] = Value::Object(values.collect());
            }
            Self::Table(table) => page[key(table.caption)] = table.to_json(),
            Self::Text(name, text) => page[key(name)] = json!(text),
            Self::Charts(charts) => Self::Table(charts.table()).add_to(page),
            Self::Fold(_, parts) => parts.iter().for_each(|part| part.add_to(page)),
            Self::Graph(_) | Self::Buttons(_) => {}
        }
    }
}
