//! Splits a file at its `---` lines, as kubectl does before it parses each part.

use crate::text::BOM;

/// The text between two `---` lines.
pub(super) struct Section<'t> {
    pub(super) text: &'t str,
    /// The line of the file on which `text` starts, counted from 1.
    pub(super) first_line: usize,
    /// The first line that is neither blank nor a comment.
    pub(super) content_line: usize,
}

// === impl Section ===

impl Section<'_> {
    /// Returns the offset of the last byte of each line.
    pub(super) fn breaks(&self) -> impl Iterator<Item = usize> {
        lines(self.text).scan(0, |end, line| {
            *end += line.len();
            Some(*end - 1)
        })
    }

    /// Returns the line of the file that has the byte at `offset` in this section.
    pub(super) fn line_at(&self, offset: usize) -> usize {
        self.first_line + self.breaks().take_while(|&end| end < offset).count()
    }
}

/// Returns the sections that have content.
pub(super) fn sections(text: &str) -> Vec<Section<'_>> {
    let mut found = Vec::new();
    let mut start = 0;
    let mut first_line = 1;
    let mut content_line = None;
    let mut offset = 0;
    let section = |start, end, first_line, content_line| Section {
        text: text[start..end].trim_start_matches(BOM),
        first_line,
        content_line,
    };
    for (number, line) in (1..).zip(lines(text)) {
        let end = offset + line.len();
        let line = line.trim_start_matches(BOM);
        let marker = line.strip_prefix("---");
        if let Some(rest) = marker.filter(|rest| is_blank(rest) || rest.starts_with([' ', '\t'])) {
            let content = content_line.take();
            found.extend(content.map(|content| section(start, offset, first_line, content)));
            if is_blank(rest) {
                (start, first_line) = (end, number + 1);
            } else {
                (start, first_line, content_line) = (offset, number, Some(number));
            }
        } else if !is_blank(line) && !line.starts_with("%YAML") {
            content_line.get_or_insert(number);
        }
        offset = end;
    }
    found.extend(content_line.map(|content| section(start, offset, first_line, content)));
    found
}

/// Splits `text` after each LF, CRLF and CR.
fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.split_inclusive('\n').flat_map(|line| {
        let body = line.strip_suffix("\r\n").unwrap_or(line);
        let (above, last) = line.split_at(body.rfind('\r').map_or(0, |at| at + 1));
        above
            .split_inclusive('\r')
            .chain((!last.is_empty()).then_some(last))
    })
}

/// Returns true if `text` has only whitespace or a comment.
fn is_blank(text: &str) -> bool {
    let text = text.trim_start();
    // UTF-16 without a byte order mark can look like one comment, but it has NUL characters.
    text.is_empty() || (text.starts_with('#') && !text.contains('\0'))
}
