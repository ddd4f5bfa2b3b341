//! Selects single figures from the tables that the suites have reported.

use anyhow::Result;
use serde::Deserialize;

use super::results::Results;

/// A row of a reported table that compares Trilby with Dapr.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Highlight {
    /// The regions that show the row.
    regions: Vec<String>,
    /// The title of the row in these regions.
    label: String,
    suite: String,
    table: String,
    /// The first cell of the reported row.
    row: String,
    /// Set if the table has Dapr's figure in another row, instead of another column.
    control: Option<Control>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Control {
    /// The first cell of the row with Dapr's figure.
    row: String,
    /// The title of the column with both figures.
    column: String,
}

/// Returns the label, Trilby's figure and Dapr's figure for each row of a region.
pub(super) fn rows(region: &str, results: &Results) -> Result<Vec<[String; 3]>> {
    let all: Vec<Highlight> = serde_yaml::from_str(include_str!("highlights.yaml"))?;
    let is_shown = |highlight: &Highlight| highlight.regions.iter().any(|name| name == region);
    let row = |highlight: Highlight| {
        let table = results.table(&highlight.suite, &highlight.table);
        let cells = match &highlight.control {
            Some(Control { row, column }) => [(&highlight.row, &**column), (row, column)],
            None => [(&highlight.row, "Trilby"), (&highlight.row, "Dapr")],
        };
        let [trilby, dapr] = cells.map(|(row, column)| {
            let found = table.and_then(|(_, lines)| cell(lines, row, column));
            found.unwrap_or("Not measured").to_owned()
        });
        [highlight.label, trilby, dapr]
    };
    Ok(all.into_iter().filter(is_shown).map(row).collect())
}

fn cell<'a>(table: &'a [String], row: &str, column: &str) -> Option<&'a str> {
    let cells = |line: &'a String| line.split('|').skip(1).map(str::trim);
    let index = cells(table.first()?).position(|title| title == column)?;
    let line = table.iter().find(|line| cells(line).next() == Some(row))?;
    cells(line).nth(index)
}

#[cfg(test)]
mod tests {
    #[test]
    fn finds_a_cell_by_its_titles() {
        let table = [
            "| Measure | Dapr | Trilby |",
            "| Jobs, p50 | 1 | 2 |",
            "| Jobs | 3 | 4 |",
        ];
        let table = table.map(str::to_owned);
        assert_eq!(super::cell(&table, "Jobs", "Trilby"), Some("4"));
        assert_eq!(super::cell(&table, "Workflows", "Trilby"), None);
    }
}
