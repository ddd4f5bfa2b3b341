//! Long tables: filtered, sorted and cut by the server, since no browser wants thousands of rows.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::Query;
use crate::content::{Cell, Choice, Content, Pagination, Part, Table, key};

/// Rows of a page.
const ROWS: usize = 100;

/// Part of the query that is looked for in all columns.
const TEXT: &str = "q";

/// A page of one table, of which `columns` can be chosen from.
pub(crate) fn listing(title: &str, mut table: Table, columns: &[&str], query: &Query) -> Content {
    let all = table.rows.len();
    let filter = choices(&table, columns);
    let position = |name: &str| table.columns.iter().position(|it| key(it) == name);
    let wanted = filter.iter().filter(|it| it.options.is_some());
    let wanted = wanted.filter_map(|it| Some((position(&it.name)?, query.get(&it.name))));
    let wanted: Vec<_> = wanted.filter(|(_, value)| !value.is_empty()).collect();
    let text = query.get(TEXT).to_lowercase();
    table.rows.retain(|row| {
        let is_chosen = wanted.iter().all(|(at, value)| row[*at].text == *value);
        is_chosen && row.iter().any(|it| it.text.to_lowercase().contains(&text))
    });
    let sort = query.get("sort").to_owned();
    if let Some(at) = position(sort.trim_start_matches('-')) {
        let order = |row: &Vec<Cell>| (row[at].number, row[at].text.to_lowercase());
        if sort.starts_with('-') {
            table.rows.sort_by_cached_key(|row| Reverse(order(row)));
        } else {
            table.rows.sort_by_cached_key(order);
        }
    }
    let passed = table.rows.len();
    let pages = passed.div_ceil(ROWS).max(1);
    let page = query.get("page").parse().unwrap_or(1).clamp(1, pages);
    table.rows = table
        .rows
        .into_iter()
        .skip((page - 1) * ROWS)
        .take(ROWS)
        .collect();
    table.place = Some(Pagination {
        all,
        passed,
        page,
        pages,
        sort,
    });
    let mut content = Content::new(title, vec![Part::Table(table)]);
    content.filter = filter;
    content
}

/// A field for text, and one with the values of each column.
fn choices(table: &Table, columns: &[&str]) -> Vec<Choice> {
    let text = Choice {
        name: TEXT.to_owned(),
        label: "Search".to_owned(),
        options: None,
    };
    let of_column = columns.iter().map(|column| {
        let at = table.columns.iter().position(|it| it == column);
        let cells = table.rows.iter().filter_map(|row| row.get(at?));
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
