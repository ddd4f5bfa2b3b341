//! Refuses the documents that `serde_yaml` would read too slowly or incorrectly.

use std::collections::BTreeSet;

use serde::de::IgnoredAny;

use super::{Error, sections::Section};

/// Maximum number of unclosed brackets, as in Go. The time for each token grows with this number.
const MAX_OPEN_BRACKETS: usize = 10_000;

pub(super) fn check_brackets(section: &Section<'_>) -> Result<(), Error> {
    let mut open = 0_usize;
    for (offset, byte) in section.text.bytes().enumerate() {
        match byte {
            b'[' | b'{' => open += 1,
            b']' | b'}' => open = open.saturating_sub(1),
            _ => {}
        }
        if open > MAX_OPEN_BRACKETS {
            return Err(Error {
                line: section.line_at(offset),
                cause: format!("more than {MAX_OPEN_BRACKETS} brackets are not closed"),
            });
        }
    }
    Ok(())
}

/// Fails if an anchor is defined again before another anchor. `serde_yaml` gives these two anchors
/// the same number, so an alias of the first would receive the value of the second.
pub(super) fn check_anchors(section: &Section<'_>) -> Result<(), Error> {
    let text = section.text;
    let aliases: BTreeSet<_> = names(text, '*').map(|(_, name)| name).collect();
    let mut anchors: Vec<_> = names(text, '&').collect();
    anchors.pop();
    let mut seen = BTreeSet::new();
    anchors.retain(|(_, name)| aliases.contains(name) && !seen.insert(*name));
    if anchors.is_empty() {
        return Ok(());
    }
    // The names may be part of a text or a comment. Only there does the parser accept an `@`.
    let mut marked = text.as_bytes().to_vec();
    for (offset, _) in anchors {
        marked[offset] = b'@';
    }
    let error = serde_yaml::from_slice::<IgnoredAny>(&marked).err();
    match error.and_then(|error| error.location()) {
        Some(location) => Err(Error {
            line: section.first_line + location.line().saturating_sub(1),
            cause: "the name of this anchor is already in use; give it a name of its own".into(),
        }),
        None => Ok(()),
    }
}

/// Returns each name that follows `sign`, with the offset of the sign.
fn names(text: &str, sign: char) -> impl Iterator<Item = (usize, &str)> {
    let is_part = |character: char| character.is_ascii_alphanumeric() || "_-".contains(character);
    text.match_indices(sign).filter_map(move |(offset, _)| {
        let name = text[offset + 1..].split(|next| !is_part(next)).next()?;
        (!name.is_empty()).then_some((offset, name))
    })
}
