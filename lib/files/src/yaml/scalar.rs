//! The unquoted values that kubectl reads by the rules of YAML 1.1, and that are text in YAML 1.2.

use serde_json::Value;

/// Returns the boolean or the number for which an unquoted `word` stands.
pub(super) fn resolve(word: &str) -> Option<Value> {
    match word {
        "y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" => Some(true.into()),
        "n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF" => Some(false.into()),
        _ => integer(word).map(Value::from),
    }
}

/// Parses an integer with underscores or a leading zero, such as the file mode `0644`.
fn integer(word: &str) -> Option<i64> {
    let unsigned = word.trim_start_matches(['+', '-']);
    if !unsigned.starts_with(|first: char| first.is_ascii_digit()) {
        return None;
    }
    let digits = word.replace('_', "");
    match i64::from_str_radix(&digits, 8) {
        Ok(octal) if unsigned.starts_with('0') => Some(octal),
        _ => digits.parse().ok(),
    }
}
