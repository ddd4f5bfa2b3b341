//! What a page says: the same for people and for programs.

use std::fmt::Display;

use jiff::Timestamp;
use serde_json::{Map, Value, json};
use trilby_check_core::Finding;
use trilby_diagnostics::Severity;

/// What a page says.
#[derive(Debug, Default)]
pub struct Content {
    pub(crate) title: String,
    /// Other pages about the same, by path and name.
    pub(crate) tabs: Vec<(String, &'static str)>,
    /// What stands above the parts that change.
    pub(crate) filter: Vec<Choice>,
    pub(crate) parts: Vec<Part>,
}

/// A field of the filter: a text, or one of some.
#[derive(Debug)]
pub(crate) struct Choice {
    pub(crate) name: String,
    pub(crate) label: String,
    pub(crate) options: Option<Vec<String>>,
}

#[derive(Debug)]
pub(crate) enum Part {
    /// Findings with their remedies, the worst first, each with the address of its object.
    Findings(Vec<(Finding, Option<String>)>),
    /// A few values in a line.
    Summary(Vec<(&'static str, Cell)>),
    Table(Table),
    Note(Tone, String),
    /// Text as it is, such as YAML.
    Text(&'static str, String),
}

/// Rows with one cell for each column.
#[derive(Debug, Default)]
pub(crate) struct Table {
    pub(crate) caption: &'static str,
    pub(crate) columns: &'static [&'static str],
    pub(crate) rows: Vec<Vec<Cell>>,
    /// What is said if there are none.
    pub(crate) none: &'static str,
    pub(crate) place: Option<Pagination>,
}

/// Which part of a long table is shown.
#[derive(Debug, Default)]
pub(crate) struct Pagination {
    /// Rows before filters.
    pub(crate) all: usize,
    /// Rows that pass them.
    pub(crate) passed: usize,
    /// From 1.
    pub(crate) page: usize,
    pub(crate) pages: usize,
    /// The column by which it is sorted, with a minus for the other way round.
    pub(crate) sort: String,
}

/// A value, and how it is shown.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cell {
    pub(crate) text: String,
    /// A path of the console.
    pub(crate) link: Option<String>,
    pub(crate) tone: Tone,
    /// For sorting and for programs.
    pub(crate) number: Option<i64>,
    pub(crate) time: Option<Timestamp>,
    pub(crate) is_code: bool,
}

/// What a word means for whoever reads it.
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
            Severity::Advice => Self::Muted,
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

    /// Some time before or after another, which is now.
    pub(crate) fn time(time: Option<Timestamp>, now: Timestamp) -> Self {
        let Some(time) = time else {
            return Self::default();
        };
        let mut cell = Self::of(distance(time, now));
        (cell.time, cell.number) = (Some(time), Some(time.as_second()));
        cell
    }

    pub(crate) fn code(text: impl Display) -> Self {
        let mut cell = Self::of(text);
        cell.is_code = true;
        cell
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
        match (self.time, self.number) {
            (Some(time), _) => json!(time),
            (None, Some(number)) => json!(number),
            _ => json!(self.text),
        }
    }
}

/// In the largest unit of which there are two, since minutes do not matter for what lasts months.
fn distance(time: Timestamp, now: Timestamp) -> String {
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
    /// `none` is said if there are no rows.
    pub(crate) fn new(
        caption: &'static str,
        columns: &'static [&'static str],
        none: &'static str,
        rows: impl IntoIterator<Item = Vec<Cell>>,
    ) -> Self {
        Self {
            caption,
            columns,
            rows: rows.into_iter().collect(),
            none,
            place: None,
        }
    }

    /// By the names of its columns.
    fn to_json(&self) -> Value {
        let rows = self.rows.iter().map(|row| {
            let cells = self.columns.iter().zip(row);
            let cells = cells.map(|(column, cell)| (key(column), cell.to_json()));
            Value::Object(cells.collect())
        });
        rows.collect()
    }
}

/// A caption or header as programs have it: `Roots expire` is `rootsExpire`.
pub(crate) fn key(text: &str) -> String {
    let mut words = text.split_whitespace().map(str::to_lowercase);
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

    /// In place of a page that does not exist, or no longer does.
    pub fn not_found() -> Self {
        let text = "There is no such thing in the cluster now, or you have no right to see it.";
        Self::new(
            "Not found",
            vec![Part::Note(Tone::Warning, text.to_owned())],
        )
    }

    /// In place of a page whose reader is no longer logged in.
    pub fn logged_out() -> Self {
        let text = "Your login has ended. Reload the page to log in again.";
        Self::new(
            "Logged out",
            vec![Part::Note(Tone::Warning, text.to_owned())],
        )
    }

    /// With a reason, if there is one, why it does not say how the cluster is now.
    #[must_use]
    pub fn with_caveat(mut self, caveat: Option<String>) -> Self {
        let caveat = caveat.map(|text| Part::Note(Tone::Warning, text));
        self.parts.splice(0..0, caveat);
        self
    }

    /// What it says, for programs: findings as `trilby check -o json` has them, and each table by its
    /// caption.
    pub fn to_json(&self) -> Value {
        let mut all = Map::from_iter([("title".to_owned(), json!(self.title))]);
        let mut notes = Vec::new();
        for part in &self.parts {
            match part {
                Part::Findings(findings) => {
                    let findings = findings.iter().map(|(finding, _)| finding);
                    all.insert(
                        "findings".to_owned(),
                        findings.map(|it| json!(it)).collect(),
                    );
                }
                Part::Summary(values) => {
                    let values = values.iter().map(|(name, it)| (key(name), it.to_json()));
                    all.insert("summary".to_owned(), Value::Object(values.collect()));
                }
                Part::Table(table) => {
                    all.insert(key(table.caption), table.to_json());
                }
                Part::Text(name, text) => {
                    all.insert(key(name), json!(text));
                }
                Part::Note(_, text) => notes.push(text),
            }
        }
        all.insert("notes".to_owned(), json!(notes));
        all.into()
    }
}
