//! Parses boolean values in annotations and environment variables.

/// Returns true if `text` is `y`, `yes`, `true`, `t`, `on` or `1`, ignoring case and surrounding
/// whitespace.
///
/// Any other string is false, including the empty string. This matches `IsTruthy` in `dapr/kit`.
pub fn truthy(text: &str) -> bool {
    matches!(
        text.trim().to_ascii_lowercase().as_str(),
        "y" | "yes" | "true" | "t" | "on" | "1"
    )
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    #[rstest]
    #[case::word("yes", true)]
    #[case::case(" TRUE ", true)]
    #[case::digit("1", true)]
    #[case::off("off", false)]
    #[case::empty("", false)]
    #[case::near("truee", false)]
    fn recognizes_true_values(#[case] text: &str, #[case] expected: bool) {
        assert_eq!(super::truthy(text), expected);
    }
}
