//! The annotation that asks for Dapr, and how "no" is spelled.

/// Annotation that asks for a sidecar; see [`enables_sidecar`].
pub const ENABLED: &str = "dapr.io/enabled";

/// Whether this value of `dapr.io/enabled` has the injector give a pod its sidecar: `true` in any case.
///
/// Other spellings of true are none: for the injector, and for whoever checks what it would do.
pub fn enables_sidecar(text: &str) -> bool {
    text.eq_ignore_ascii_case("true")
}

/// Whether `value` is a usual spelling of "false".
pub fn is_known_false(value: &str) -> bool {
    let value = value.trim().to_ascii_lowercase();
    matches!(
        value.as_str(),
        "" | "n" | "no" | "false" | "f" | "off" | "0"
    )
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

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
