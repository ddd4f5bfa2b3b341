//! Long tables: filtered, sorted and cut by the server, since no browser wants thousands of rows.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::mem;

use crate::Query;
use crate::content::{Cell, Choice, Content, Pagination, Part, Table, key};

/// Rows of a page.
const ROWS: usize = 100;

/// Part of the query that is looked for in all columns.
const TEXT: &str = "q";
/// Part that names a column, with a minus for descending order.
const SORT: &str = "sort";

/// A page of one table, of which `columns` can be chosen from.
pub(crate) fn listing(title: &str, mut table: Table, columns: &[&str], query: &Query) -> Content {
    let rows = mem::take(&mut table.rows);
    listing_of(
        title,
        table,
        rows.iter().map(Vec::as_slice).collect(),
        columns,
        query,
    )
}

/// The same with rows that are kept elsewhere: only those of the page are copied into the table.
pub(crate) fn listing_of(
    title: &str,
    mut table: Table,
    mut rows: Vec<&[Cell]>,
    columns: &[&str],
    query: &Query,
) -> Content {
    let (all, filter) = (rows.len(), choices(&table, &rows, columns));
    retain(&table, &mut rows, columns, query);
    sort(&table, &mut rows, query.get(SORT));
    let pages = rows.len().div_ceil(ROWS).max(1);
    let page = query.get("page").parse().unwrap_or(1).clamp(1, pages);
    let shown = rows.iter().skip((page - 1) * ROWS).take(ROWS);
    table.rows = shown.map(|row| row.to_vec()).collect();
    table.place = Some(Pagination {
        all,
        passed: rows.len(),
        page,
        pages,
        sort: query.get(SORT).to_owned(),
    });
    let mut content = Content::new(title, vec![Part::Table(table)]);
    content.filter = filter;
    content
}

/// Of a column, by its name in queries.
fn position(table: &Table, name: &str) -> Option<usize> {
    table.columns.iter().position(|it| key(it) == name)
}

fn retain(table: &Table, rows: &mut Vec<&[Cell]>, columns: &[&str], query: &Query) {
    for name in columns.iter().map(|it| key(it)) {
        let value = query.get(&name);
        if let Some(at) = position(table, &name).filter(|_| !value.is_empty()) {
            rows.retain(|row| row[at].text == value);
        }
    }
    let text = query.get(TEXT).as_bytes();
    if !text.is_empty() {
        let has_text = |cell: &Cell| {
            cell.text
                .as_bytes()
                .windows(text.len())
                .any(|it| it.eq_ignore_ascii_case(text))
        };
        rows.retain(|row| row.iter().any(has_text));
    }
}

fn sort(table: &Table, rows: &mut [&[Cell]], by: &str) {
    let Some(at) = position(table, by.trim_start_matches('-')) else {
        return;
    };
    let order = |row: &&[Cell]| (row[at].number, row[at].text.to_lowercase());
    if by.starts_with('-') {
        rows.sort_by_cached_key(|row| Reverse(order(row)));
    } else {
        rows.sort_by_cached_key(order);
    }
}

/// A field for text, and one with the values of each column.
fn choices(table: &Table, rows: &[&[Cell]], columns: &[&str]) -> Vec<Choice> {
    let text = Choice {
        name: TEXT.to_owned(),
        label: "Search".to_owned(),
        options: None,
    };
    let of_column = columns.iter().map(|column| {
        let at = table.columns.iter().position(|it| it == column);
        let cells = rows.iter().filter_map(|row| row.get(at?));
        let values: BTreeSet<&str> = cells.map(|it| it.text.as_str()).collect();
        let values = values.into_iter().filter(|it| !it.is_empty());
        Choice {
            name: key(column),
            label: (*column).to_owned(),
            options: Some(values.map(str::to_owned).collect()),
        }
    });
    [text].into_iter().chain(of_column).collect()
}
