//! Renders tables and their cells.

use maud::{Markup, html};

use crate::Query;
use crate::content::{Cell, Pagination, Style, Table, Tone, key};

/// Number of characters of long data that are shown until the user opens the data.
const PREVIEW_CHARS: usize = 32;

pub(super) fn value(root: &str, cell: &Cell) -> Markup {
    let text = html! {
        @match cell.style {
            _ if cell.text.is_empty() => {}
            Style::Time(time) => { time datetime=(time) title=(time) { (cell.text) } }
            Style::Code => { code { (cell.text) } }
            Style::Data => { (data(&cell.text)) }
            Style::Bar(start, length) => {
                svg .bar role="img" aria-label=(cell.text) {
                    rect x={ (format!("{start:.1}%")) } width={ (format!("{length:.1}%")) } height="100%" rx="2" {}
                }
            }
            Style::Text | Style::Measured(_) => { (cell.text) }
        }
    };
    html! {
        @if let Some(link) = &cell.link { a .(cell.tone.class()) href={ (root) (link) } { (text) } }
        @else if cell.tone == Tone::Plain { (text) }
        @else { span .(cell.tone.class()) { (text) } }
    }
}

fn data(text: &str) -> Markup {
    html! {
        @if let Some((end, _)) = text.char_indices().nth(PREVIEW_CHARS) {
            details { summary { code { (text[..end]) "…" } } pre { (text) } }
        } @else { code { (text) } }
    }
}

pub(super) fn table(root: &str, table: &Table, query: &Query) -> Markup {
    let name = key(table.caption);
    html! {
        section .table {
            h2 #(name) .hidden[table.pagination.is_some()] { (table.caption) }
            @if let Some(pagination) = &table.pagination { (count(pagination, query)) }
            @if table.rows.is_empty() { p .muted { (table.empty_text) } } @else {
                div .scroll role="region" aria-labelledby=(name) tabindex="0" {
                    table aria-labelledby=(name) {
                        thead { tr { @for column in table.columns { (header(column, table.pagination.as_ref(), query)) } } }
                        tbody { @for row in &table.rows { (table_row(root, &name, row)) } }
                    }
                }
            }
        }
    }
}

/// Renders a table row. If the first cell is a link, the row gets a stable ID. The ID preserves the
/// keyboard focus during live updates.
fn table_row(root: &str, table: &str, row: &[Cell]) -> Markup {
    let link = row.first().and_then(|cell| cell.link.as_deref());
    html! {
        tr id=[link.map(|link| format!("{table}-{link}"))] {
            @for (number, cell) in row.iter().enumerate() {
                @let is_number = matches!((cell.style, cell.number), (Style::Measured(_), _) | (Style::Text, Some(_)));
                @if number == 0 { th scope="row" { (value(root, cell)) } }
                @else { td .number[is_number] { (value(root, cell)) } }
            }
        }
    }
}

/// Renders a column header. In a paginated table, the header is a link that sorts by the column. If
/// the table is already sorted by this column, the link reverses the order.
fn header(column: &str, pagination: Option<&Pagination>, query: &Query) -> Markup {
    let Some(pagination) = pagination else {
        return html! { th scope="col" { (column) } };
    };
    let name = key(column);
    let order = match pagination.sort.strip_suffix(&*name) {
        Some("") => Some("ascending"),
        Some("-") => Some("descending"),
        _ => None,
    };
    let next = if order == Some("ascending") {
        format!("-{name}")
    } else {
        name
    };
    html! { th scope="col" aria-sort=[order] { a href=(query.with("sort", &next)) { (column) } } }
}

fn count(pagination: &Pagination, query: &Query) -> Markup {
    let Pagination {
        total,
        matching,
        page,
        pages,
        ..
    } = pagination;
    let at = |page: usize| query.with("page", &page.to_string());
    html! {
        p .count role="status" { @if matching == total { (total) " total" } @else { (matching) " of " (total) } }
        @if *pages > 1 {
            nav .pages aria-label="Pagination" {
                @if *page > 1 { a href=(at(page - 1)) { "Previous" } }
                span { "Page " (page) " of " (pages) }
                @if page < pages { a href=(at(page + 1)) { "Next" } }
            }
        }
    }
}
