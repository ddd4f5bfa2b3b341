//! The `dapr.io/enabled` annotation and the accepted spellings of true and false.

/// Annotation that requests a sidecar. See [`enables_sidecar`] for its values.
pub const ENABLED: &str = "dapr.io/enabled";

/// Returns true if this value of `dapr.io/enabled` makes the injector add a sidecar.
///
/// Only the value `true`, in any letter case, enables the sidecar. Other spellings, such as `yes`
/// or `1`, do not. Code that predicts the injector's behavior must apply the same rule.
pub fn enables_sidecar(text: &str) -> bool {
    text.eq_ignore_ascii_case("true")
}

/// Returns true if `value` is empty or a common spelling of "false".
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
