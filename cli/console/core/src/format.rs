//! Formats measured values with no more digits than a reader needs.

/// Formats a number with three significant digits, or with all digits of its integer part.
pub(crate) fn number(value: f64) -> String {
    let decimals = match value {
        ..=0.0 | 100.0.. => 0,
        10.0.. => 1,
        _ => 2,
    };
    format!("{value:.decimals$}")
}

/// Formats a share from 0 to 1. Only the exact extremes are shown as 0% and 100%.
pub(crate) fn percent(share: f64) -> String {
    match share {
        ..=0.0 => "0%".to_owned(),
        1.0.. => "100%".to_owned(),
        _ => format!("{:.1}%", (share * 100.0).clamp(0.1, 99.9)),
    }
}

/// Formats a duration that is given in milliseconds.
pub(crate) fn duration(millis: f64) -> String {
    let units = [("days", 86_400e3), ("h", 3600e3), ("min", 60e3), ("s", 1e3)];
    let unit = units.into_iter().find(|(_, length)| millis >= 2.0 * length);
    let (unit, length) = unit.unwrap_or(("ms", 1.0));
    format!("{} {unit}", number(millis / length))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounding_hides_neither_a_failure_nor_a_success() {
        let shares = [0.0, 0.00001, 0.25, 0.99999, 1.0].map(percent);
        assert_eq!(shares, ["0%", "0.1%", "25.0%", "99.9%", "100%"]);
    }
}
