//! Values of metrics' labels that come from others.

use std::{collections::HashSet, sync::Arc};

use parking_lot::Mutex;

/// Most different values; Prometheus suffers from more, too.
const MOST: usize = 1000;
/// Longest name in Kubernetes, in bytes.
const LONGEST: usize = 253;
/// Counts what has no value of its own; no name in Kubernetes begins so.
const OTHERS: &str = "_other";

/// Gives a bounded number of texts a label's value each. A process keeps such a value until it
/// ends, and nobody else's texts may fill its memory.
#[derive(Clone, Debug, Default)]
pub struct LabelValues(Arc<Mutex<HashSet<String>>>);

// === impl LabelValues ===

impl LabelValues {
    /// `text` if it is among the first 1000 and not longer than a name, else `_other`.
    pub fn of(&self, text: String) -> String {
        let mut known = self.0.lock();
        let is_new = !known.contains(&text);
        if is_new && (known.len() == MOST || text.len() > LONGEST) {
            return OTHERS.to_owned();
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
    fn counts_together_what_is_too_long_or_comes_too_late() {
        let values = LabelValues::default();
        assert_eq!(values.of("x".repeat(254)), "_other");
        for number in 0..MOST {
            assert_eq!(values.of(number.to_string()), number.to_string());
        }
        assert_eq!(values.of("late".into()), "_other");
        assert_eq!(values.of("7".into()), "7");
    }
}
