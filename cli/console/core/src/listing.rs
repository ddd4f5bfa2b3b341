//! Server-side filtering, sorting and pagination for tables that can have thousands of rows.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::mem;

use crate::Query;
use crate::content::{Cell, Content, FilterField, Pagination, Part, Table, key};

/// Number of rows per page.
const ROWS_PER_PAGE: usize = 100;

/// Name of the query parameter that holds the search text. The search covers all columns.
const SEARCH: &str = "q";
/// Query parameter with the key of the sort column, prefixed with `-` for descending order.
const SORT: &str = "sort";

/// Builds a page with one paginated table, and a drop-down filter for each of `columns`.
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

/// Builds a page like [`listing`], but from borrowed rows. Only the rows of the current page are
/// copied into the table.
pub(crate) fn listing_of(
    title: &str,
    mut table: Table,
    mut rows: Vec<&[Cell]>,
    columns: &[&str],
    query: &Query,
) -> Content {
    let total = rows.len();
    let filter = filter_fields(&table, &rows, columns);
    retain(&table, &mut rows, columns, query);
    sort(&table, &mut rows, query.get(SORT));
    let pages = rows.len().div_ceil(ROWS_PER_PAGE).max(1);
    let page = query.get("page").parse().unwrap_or(1).clamp(1, pages);
    let shown = rows
        .iter()
        .skip((page - 1) * ROWS_PER_PAGE)
        .take(ROWS_PER_PAGE);
    table.rows = shown.map(|row| row.to_vec()).collect();
    table.pagination = Some(Pagination {
        total,
        matching: rows.len(),
        page,
        pages,
        sort: query.get(SORT).to_owned(),
    });
    let mut content = Content::new(title, vec![Part::Table(table)]);
    content.filter = filter;
    content
}

/// Returns the index of the column whose key is `name`.
fn position(table: &Table, name: &str) -> Option<usize> {
    table.columns.iter().position(|column| key(column) == name)
}

fn retain(table: &Table, rows: &mut Vec<&[Cell]>, columns: &[&str], query: &Query) {
    for name in columns.iter().map(|column| key(column)) {
        let value = query.get(&name);
        if !value.is_empty()
            && let Some(index) = position(table, &name)
        {
            rows.retain(|row| row[index].text == value);
        }
    }
    let text = query.get(SEARCH).as_bytes();
    if !text.is_empty() {
        let has_text = |cell: &Cell| {
            cell.text
                .as_bytes()
                .windows(text.len())
                .any(|window| window.eq_ignore_ascii_case(text))
        };
        rows.retain(|row| row.iter().any(has_text));
    }
}

fn sort(table: &Table, rows: &mut [&[Cell]], by: &str) {
    let Some(index) = position(table, by.trim_start_matches('-')) else {
        return;
    };
    let order = |row: &&[Cell]| (row[index].number, row[index].text.to_lowercase());
    if by.starts_with('-') {
        rows.sort_by_cached_key(|row| Reverse(order(row)));
    } else {
        rows.sort_by_cached_key(order);
    }
}

/// Returns the filter fields: a search box, and one drop-down list per column in `columns`. Each
/// list offers the values in its column.
fn filter_fields(table: &Table, rows: &[&[Cell]], columns: &[&str]) -> Vec<FilterField> {
    let text = FilterField::text(SEARCH, "Search");
    let dropdowns = columns.iter().map(|column| {
        let index = table.columns.iter().position(|header| header == column);
        let cells = rows.iter().filter_map(|row| row.get(index?));
        let values: BTreeSet<&str> = cells.map(|cell| cell.text.as_str()).collect();
        let values = values.into_iter().filter(|value| !value.is_empty());
        FilterField::choice(&key(column), column, "All", values)
    });
    [text].into_iter().chain(dropdowns).collect()
}
