//! Estimates how much memory a JSON document uses once it is parsed.

/// Estimated memory per parsed object or array, in bytes. The estimate is high because a container
/// allocates space for several entries at once.
const CONTAINER_BYTES: usize = 640;
/// Estimated memory per array element or object entry, including its key, in bytes.
const ENTRY_BYTES: usize = 64;

/// A byte-by-byte JSON scanner that tracks whether it is inside a string.
#[derive(Debug, Default)]
pub struct JsonScanner {
    in_string: bool,
    is_escaped: bool,
}

impl JsonScanner {
    /// Consumes the next byte of JSON. Returns the byte if it is outside a string. Returns `None`
    /// if the byte is inside a string or is an opening or closing quote.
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
/// Call this function before parsing. One megabyte of repeated `{}` takes hundreds of megabytes
/// once parsed. The text does not have to be valid JSON.
pub fn tree_exceeds(json: &[u8], limit: usize) -> bool {
    // Most texts are too short to exceed the limit, and are not scanned.
    json.len().saturating_mul(CONTAINER_BYTES + 1) > limit && tree_size(json) > limit
}

/// Estimates the memory that a JSON text takes once it is parsed, in bytes.
pub fn tree_size(json: &[u8]) -> usize {
    let mut scanner = JsonScanner::default();
    let sizes = json
        .iter()
        .map(|byte| match scanner.outside_strings(*byte) {
            Some(b'{' | b'[') => CONTAINER_BYTES,
            Some(b',') => ENTRY_BYTES,
            _ => 0,
        });
    json.len() + sizes.sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn length_shortcut_does_not_skip_densest_input() {
        assert!(tree_exceeds(b"[[", 2 * CONTAINER_BYTES + 1));
        assert!(!tree_exceeds(b"[[", 2 * CONTAINER_BYTES + 2));
    }

    #[test]
    fn ignores_syntax_inside_strings() {
        assert_eq!(tree_size(br#""{[,\"{[,""#), 10);
        assert_eq!(
            tree_size(br#"{"a":[1,2]}"#),
            11 + 2 * CONTAINER_BYTES + ENTRY_BYTES
        );
    }
}
