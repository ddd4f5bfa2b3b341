//! Tables and their pagination.

use serde_json::Value;

use super::cell::Cell;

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
    pub(super) fn to_json(&self) -> Value {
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
