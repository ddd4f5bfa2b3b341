//! Quoting of user input in messages.

/// Longest part of an annotation's value that is quoted, in characters: Kubernetes cuts warnings.
const QUOTED: usize = 48;

/// `value` in quotes, escaped (a warning travels in an HTTP header), and cut if long.
pub fn quoted(value: &str) -> String {
    let cut: String = value.chars().take(QUOTED).collect();
    let rest = if cut.len() < value.len() { "…" } else { "" };
    format!("{:?}", format!("{cut}{rest}"))
}
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncates_long_values() {
        assert_eq!(quoted(&"x".repeat(500)).chars().count(), QUOTED + 3);
    }
}
