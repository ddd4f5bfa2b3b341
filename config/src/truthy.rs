//! The spellings of "true" in annotations and environment variables.

/// Whether `text` means true: `y`, `yes`, `true`, `t`, `on` or `1`, in any case, trimmed.
///
/// Everything else is false, the empty text included. (Dapr: `IsTruthy` of its utility kit.)
pub fn truthy(text: &str) -> bool {
    matches!(
        text.trim().to_ascii_lowercase().as_str(),
        "y" | "yes" | "true" | "t" | "on" | "1"
    )
}

/// Whether this value of `dapr.io/enabled` has the injector give a pod its sidecar: `true` in any case.
///
/// Other spellings of true are none: for the injector, and for whoever checks what it would do.
pub fn enables_sidecar(text: &str) -> bool {
    text.eq_ignore_ascii_case("true")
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
    fn reads(#[case] text: &str, #[case] expected: bool) {
        assert_eq!(super::truthy(text), expected);
    }

    #[rstest]
    fn only_true_enables_a_sidecar(
        #[values("yes", "y", "on", "1", "t", " true", "false", "")] other: &str,
    ) {
        assert!(
            ["true", "True", "TRUE"]
                .into_iter()
                .all(super::enables_sidecar)
        );
        assert!(!super::enables_sidecar(other));
    }
}
