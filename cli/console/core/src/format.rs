//! Formats names and measured values, with no more detail than a reader needs.

use std::borrow::Cow;

use trilby_traffic::Peer;

/// Maximum number of characters shown for a name that a pod reported.
pub(crate) const MAX_NAME: usize = 253;

/// Truncates untrusted text that is longer than `max` characters, and marks the cut with an
/// ellipsis.
pub(crate) fn truncate(text: &str, max: usize) -> Cow<'_, str> {
    match text.char_indices().nth(max) {
        Some((end, _)) => format!("{}…", &text[..end]).into(),
        None => text.into(),
    }
}

/// Returns the name of a peer, or a description if the metrics do not name the peer.
pub(crate) fn peer_name(peer: &Peer) -> &str {
    match &*peer.name {
        "" => "unnamed",
        name => name,
    }
}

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
