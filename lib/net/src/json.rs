//! What JSON takes in memory.

/// Of each object and array: their entries are allocated several at a time.
const NESTED: usize = 640;
/// Of each entry, with its key.
const ENTRY: usize = 64;

/// Follows the strings of a JSON text, byte by byte.
#[derive(Debug, Default)]
pub struct JsonScanner {
    in_string: bool,
    is_escaped: bool,
}

impl JsonScanner {
    /// The next byte, unless it is a part of a string.
    pub const fn outside_strings(&mut self, byte: u8) -> Option<u8> {
        match byte {
            _ if self.is_escaped => self.is_escaped = false,
            b'"' => self.in_string = !self.in_string,
            _ if !self.in_string => return Some(byte),
            _ => self.is_escaped = byte == b'\\',
        }
        None
    }
}

/// Returns true if a JSON text would take more than about `limit` bytes once it is parsed.
///
/// A megabyte of `{}` takes hundreds of megabytes, so it must be refused before it is parsed. The
/// text does not have to be valid.
pub fn tree_exceeds(json: &[u8], limit: usize) -> bool {
    // Most texts are too short to exceed the limit, and are not scanned.
    json.len().saturating_mul(NESTED + 1) > limit && tree_size(json) > limit
}

fn tree_size(json: &[u8]) -> usize {
    let mut scanner = JsonScanner::default();
    let sizes = json.iter().map(|it| match scanner.outside_strings(*it) {
        Some(b'{' | b'[') => NESTED,
        Some(b',') => ENTRY,
        _ => 0,
    });
    json.len() + sizes.sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_densest_text_is_not_too_short_for_the_scan() {
        assert!(tree_exceeds(b"[[", 2 * NESTED + 1));
        assert!(!tree_exceeds(b"[[", 2 * NESTED + 2));
    }

    #[test]
    fn what_strings_hold_counts_as_text() {
        assert_eq!(tree_size(br#""{[,\"{[,""#), 10);
        assert_eq!(tree_size(br#"{"a":[1,2]}"#), 11 + 2 * NESTED + ENTRY);
    }
}
