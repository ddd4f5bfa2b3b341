//! Quoting of user input in messages.

/// Maximum number of characters quoted from an annotation value. Kubernetes truncates long
/// warnings.
const MAX_QUOTED_CHARS: usize = 48;

/// Returns `value` in quotes, truncated if it is long. Special characters are escaped, because
/// warnings are sent in an HTTP header.
pub fn quoted(value: &str) -> String {
    let cut: String = value.chars().take(MAX_QUOTED_CHARS).collect();
    let rest = if cut.len() < value.len() { "…" } else { "" };
    format!("{:?}", format!("{cut}{rest}"))
}

/// Truncates untrusted text to `max_chars` characters, and makes it safe to print on one line.
/// Control characters, line separators and bidirectional overrides become spaces.
pub fn printable(text: &str, max_chars: usize) -> String {
    let is_hidden = |character: char| {
        character.is_control()
            || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    let characters = text.chars().take(max_chars);
    characters
        .map(|character| if is_hidden(character) { ' ' } else { character })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncates_long_values() {
        assert_eq!(
            quoted(&"x".repeat(500)).chars().count(),
            MAX_QUOTED_CHARS + 3
        );
    }
}
