//! Limits the cardinality of metric labels whose values come from untrusted input.

use std::{collections::HashSet, sync::Arc};

use parking_lot::Mutex;

/// Maximum number of distinct values of a metric label. More values would burden both this process
/// and Prometheus.
const MAX_VALUES: usize = 1000;
/// Maximum length of a label value, in bytes. Equal to the maximum length of a Kubernetes name.
const MAX_VALUE_LEN: usize = 253;
/// The placeholder for a label value that is too long or exceeds the limit on distinct values. The
/// placeholder cannot collide with a Kubernetes name, because no such name starts with an
/// underscore.
const OVERFLOW_VALUE: &str = "_other";

/// Limits how many values a metric label can have, and how long each value can be. A process keeps
/// every label value until it exits. Without these limits, untrusted input could exhaust the
/// process's memory.
#[derive(Clone, Debug, Default)]
pub struct LabelValues(Arc<Mutex<HashSet<String>>>);

// === impl LabelValues ===

impl LabelValues {
    /// Returns the label value to record for `text`. The result is `text` itself if `text` is among
    /// the first 1000 distinct values and has at most 253 bytes. Otherwise, the result is `_other`.
    pub fn of(&self, text: String) -> String {
        let mut known = self.0.lock();
        let is_new = !known.contains(&text);
        if is_new && (known.len() == MAX_VALUES || text.len() > MAX_VALUE_LEN) {
            return OVERFLOW_VALUE.to_owned();
        }
        if is_new {
            known.insert(text.clone());
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn maps_long_and_excess_values_to_other() {
        let values = LabelValues::default();
        assert_eq!(values.of("x".repeat(254)), "_other");
        for number in 0..MAX_VALUES {
            assert_eq!(values.of(number.to_string()), number.to_string());
        }
        assert_eq!(values.of("late".into()), "_other");
        assert_eq!(values.of("7".into()), "7");
    }
}
