//! A value on a page, and its presentation.

use std::fmt::Display;

use jiff::Timestamp;
use serde_json::{Value, json};
use trilby_diagnostics::Severity;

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
        value.map_or_default(cell)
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

    pub(super) fn to_json(&self) -> Value {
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
