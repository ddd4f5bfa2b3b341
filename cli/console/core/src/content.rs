//! The content of a page, independent of whether it is rendered as HTML or JSON.

use std::fmt::Display;

use jiff::Timestamp;
use serde_json::{Value, json};
use trilby_check_core::Finding;
use trilby_diagnostics::Severity;

use crate::chart::Charts;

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

/// A table in which each row has one cell per column.
#[derive(Debug, Default)]
pub(crate) struct Table {
    pub(crate) caption: &'static str,
    pub(crate) columns: &'static [&'static str],
    pub(crate) rows: Vec<Vec<Cell>>,
    /// Message that is shown if the table has no rows.
    pub(crate) empty_text: &'static str,
    pub(crate) pagination: Option<Pagination>,
}

/// The current page, row counts and sort order of a paginated table.
#[derive(Debug, Default)]
pub(crate) struct Pagination {
    /// Number of rows before filtering.
    pub(crate) total: usize,
    /// Number of rows that match the filters.
    pub(crate) matching: usize,
    /// Number of the current page, starting at 1.
    pub(crate) page: usize,
    pub(crate) pages: usize,
    /// Key of the sort column, prefixed with `-` for descending order.
    pub(crate) sort: String,
}

/// A value and its formatting.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cell {
    pub(crate) text: String,
    /// Link target, relative to the root of the console.
    pub(crate) link: Option<String>,
    pub(crate) tone: Tone,
    /// Numeric value for sorting and for JSON output.
    pub(crate) number: Option<i64>,
    pub(crate) style: Style,
}

/// The presentation of a [`Cell`], with the data that the presentation needs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Style {
    #[default]
    Text,
    Code,
    /// Code that can be long. Only its beginning is shown until the user opens it.
    Data,
    Time(Timestamp),
    /// A rounded number, with its exact value.
    Measured(f64),
    /// A horizontal bar. Its start and its length are percentages of the cell's width.
    Bar(f64, f64),
}

/// The status color of a text. The variants are ordered from most to least urgent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tone {
    Critical,
    Warning,
    #[default]
    Plain,
    Good,
    Muted,
}

// === impl Tone ===

impl Tone {
    pub(crate) const fn of(severity: Severity) -> Self {
        match severity {
            Severity::Critical => Self::Critical,
            Severity::Warning => Self::Warning,
            Severity::Advice | Severity::Info => Self::Muted,
        }
    }

    /// Returns the CSS class of the tone.
    pub(crate) const fn class(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
            Self::Plain => "plain",
            Self::Good => "good",
            Self::Muted => "muted",
        }
    }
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

// === impl Cell ===

impl Cell {
    pub(crate) fn of(text: impl Display) -> Self {
        Self {
            text: text.to_string(),
            ..Self::default()
        }
    }

    pub(crate) fn number(number: impl TryInto<i64>) -> Self {
        let number = number.try_into().unwrap_or(i64::MAX);
        let mut cell = Self::of(number);
        cell.number = Some(number);
        cell
    }

    /// Creates a cell that shows `time` relative to `now`, or an empty cell for `None`.
    pub(crate) fn time(time: Option<Timestamp>, now: Timestamp) -> Self {
        let Some(time) = time else {
            return Self::default();
        };
        let mut cell = Self::of(relative_time(time, now));
        cell.style = Style::Time(time);
        cell.number = Some(time.as_second());
        cell
    }

    pub(crate) fn code(text: impl Display) -> Self {
        Self::of(text).style(Style::Code)
    }

    pub(crate) fn data(text: impl Display) -> Self {
        Self::of(text).style(Style::Data)
    }

    /// Creates a cell that shows `value` rounded by `format`, or an empty cell for `None`.
    pub(crate) fn measured(value: Option<f64>, format: fn(f64) -> String) -> Self {
        let cell = |value| Self::of(format(value)).style(Style::Measured(value));
        value.map(cell).unwrap_or_default()
    }

    /// Creates a bar with a text alternative. `start` and `length` are shares from 0 to 1.
    pub(crate) fn bar(text: String, start: f64, length: f64) -> Self {
        // A step without a duration must still be visible.
        let length = (length * 100.0).max(1.0);
        Self::of(text).style(Style::Bar((start * 100.0).min(100.0 - length), length))
    }

    fn style(mut self, style: Style) -> Self {
        self.style = style;
        self
    }

    pub(crate) fn link(mut self, path: impl Into<Option<String>>) -> Self {
        self.link = path.into();
        self
    }

    pub(crate) fn tone(mut self, tone: Tone) -> Self {
        self.tone = tone;
        self
    }

    fn to_json(&self) -> Value {
        match (self.style, self.number) {
            (Style::Time(time), _) => json!(time),
            (Style::Measured(value), _) => json!(value),
            (_, Some(number)) => json!(number),
            _ => json!(self.text),
        }
    }
}

/// Formats `time` relative to `now`, such as `3 days ago`. Uses the largest time unit that gives a
/// number of at least 2.
fn relative_time(time: Timestamp, now: Timestamp) -> String {
    let seconds = time.duration_since(now).as_secs();
    let units = [
        ("years", 31_557_600),
        ("days", 86400),
        ("h", 3600),
        ("min", 60),
    ];
    let unit = units.iter().find(|unit| seconds.abs() >= 2 * unit.1);
    match unit {
        None => "now".to_owned(),
        Some((unit, length)) if seconds < 0 => format!("{} {unit} ago", -seconds / length),
        Some((unit, length)) => format!("in {} {unit}", seconds / length),
    }
}

// === impl Table ===

impl Table {
    /// Creates a table without pagination. `empty_text` is shown if there are no rows.
    pub(crate) fn new(
        caption: &'static str,
        columns: &'static [&'static str],
        empty_text: &'static str,
        rows: impl IntoIterator<Item = Vec<Cell>>,
    ) -> Self {
        Self {
            caption,
            columns,
            rows: rows.into_iter().collect(),
            empty_text,
            pagination: None,
        }
    }

    /// Returns the rows as JSON objects with one field per column.
    fn to_json(&self) -> Value {
        let rows = self.rows.iter().map(|row| {
            let cells = self.columns.iter().zip(row);
            let cells = cells.map(|(column, cell)| (key(column), cell.to_json()));
            Value::Object(cells.collect())
        });
        rows.collect()
    }
}

/// Returns the key of a caption or column header, for use in JSON, query strings and HTML IDs.
///
/// The key is the label in camel case, without punctuation: `Table size (bytes)` becomes
/// `tableSizeBytes`.
pub(crate) fn key(text: &str) -> String {
    let words = text.split(|character: char| !character.is_alphanumeric());
    let mut words = words.filter(|word| !word.is_empty()).map(str::to_lowercase);
    let first = words.next().unwrap_or_default();
    words.fold(first, |key, word| {
        let (head, tail) = word.split_at(word.ceil_char_boundary(1));
        key + &head.to_uppercase() + tail
    })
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
