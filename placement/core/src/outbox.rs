//! The bounded queue of placement orders (LOCK, UPDATE, UNLOCK) that have not been written to a
//! stream yet.

use std::collections::VecDeque;

use crate::order::{Order, Step};

/// The unsent placement orders of one stream, stored as encoded frames.
///
/// A newer LOCK replaces all unsent orders. An UPDATE or UNLOCK is kept only if it belongs to the
/// latest LOCK. The outbox therefore holds at most the initial LOCK and reset, plus one LOCK, one
/// UPDATE and one UNLOCK, each followed by one renewal. If a client does not read its stream, memory
/// use stays bounded and no other stream is delayed.
#[derive(Debug)]
pub struct Outbox<F> {
    locked: Option<u64>,
    unsent: VecDeque<(Step, F)>,
    /// The number of frames at the front of the queue that must be kept when a newer LOCK is
    /// queued. These are the frame of the reset (`Step::Reset`) and all frames before it.
    kept: usize,
}

// === impl Outbox ===

impl<F> Default for Outbox<F> {
    fn default() -> Self {
        Self {
            locked: None,
            unsent: VecDeque::new(),
            kept: 0,
        }
    }
}

impl<F> Outbox<F> {
    /// Queues a placement order for sending, unless it is outdated. `frame` is the encoded `order`.
    pub fn push(&mut self, order: Order, frame: F) {
        if order.step == Step::Lock && self.locked.is_none_or(|locked| locked <= order.version) {
            self.locked = Some(order.version);
            self.unsent.truncate(self.kept);
        } else if order.step == Step::Lock || self.locked != Some(order.version) {
            return;
        }
        let last = self.unsent.back().map(|(step, _)| *step);
        if order.step != Step::Renew || last != Some(Step::Renew) {
            self.unsent.push_back((order.step, frame));
        }
        if order.step == Step::Reset {
            self.kept = self.unsent.len();
        }
    }

    /// Removes and returns the next frame to write.
    pub fn pop(&mut self) -> Option<F> {
        self.kept = self.kept.saturating_sub(1);
        self.unsent.pop_front().map(|(_, frame)| frame)
    }

    /// Discards all unsent frames.
    pub fn clear(&mut self) {
        self.kept = 0;
        self.unsent.clear();
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::complete_round(&["L1", "U1", "N1"], "L1 U1 N1")]
    #[case::newer_lock(&["L1", "U1", "L2"], "L2")]
    #[case::repeated_push(&["L3", "U3", "N3", "L3", "U3", "N3"], "L3 U3 N3")]
    #[case::older_lock(&["L2", "L1"], "L2")]
    #[case::older_update(&["L2", "U1", "U2"], "L2 U2")]
    #[case::reset_is_never_dropped(&["L1", "P1", "L2", "U2", "L3"], "L1 P1 L3")]
    #[case::renewal_replaces_nothing(&["L1", "U1", "R1", "R1"], "L1 U1 R1")]
    #[case::nothing_without_lock(&["U1", "N1"], "")]
    fn keeps_only_orders_of_latest_lock(#[case] orders: &[&str], #[case] kept: &str) {
        let mut outbox = Outbox::default();
        for text in orders {
            outbox.push(order(text), *text);
        }
        let left: Vec<_> = std::iter::from_fn(|| outbox.pop()).collect();
        assert_eq!(left.join(" "), kept);
    }

    fn order(text: &str) -> Order {
        let step = match &text[..1] {
            "L" => Step::Lock,
            "P" => Step::Reset,
            "U" => Step::Update,
            "R" => Step::Renew,
            _ => Step::Unlock,
        };
        Order {
            step,
            version: text[1..].parse().unwrap(),
        }
    }
}
