//! Measures for how long counters stand still.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

/// The counters of each kind of work and each event.
#[derive(Debug, Default)]
pub(super) struct Pauses(HashMap<(&'static str, &'static str), Counter>);

#[derive(Debug)]
struct Counter {
    value: usize,
    changed: Instant,
    longest_pause: Duration,
}

impl Pauses {
    /// Records the current value of a counter. The time before its first increment is no pause.
    pub(super) fn observe(&mut self, kind: &'static str, event: &'static str, value: usize) {
        if value == 0 {
            return;
        }
        let counter = self.0.entry((kind, event)).or_insert(Counter {
            value,
            changed: Instant::now(),
            longest_pause: Duration::ZERO,
        });
        counter.longest_pause = counter.longest_pause.max(counter.changed.elapsed());
        if counter.value != value {
            counter.value = value;
            counter.changed = Instant::now();
        }
    }

    pub(super) fn longest(&self, kind: &'static str, event: &'static str) -> Duration {
        let counter = self.0.get(&(kind, event));
        counter.map_or(Duration::ZERO, |counter| counter.longest_pause)
    }
}
