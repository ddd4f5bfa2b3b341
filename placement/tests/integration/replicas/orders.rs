//! Tracks placement orders (LOCK, UPDATE, UNLOCK) by reading the logs of real sidecars. Also tracks
//! which replica sent each placement order.

use std::time::Duration;

use trilby_test_process::LeaderTerms;

use crate::replicas::{
    elections::{Elections, Term, time},
    members::Incarnation,
};

/// A placement order (LOCK, UPDATE or UNLOCK) that a sidecar handled, with the order's table
/// version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    Lock(u64),
    Update(u64),
    Unlock(u64),
}

#[derive(Debug)]
enum Event {
    Connected(Incarnation),
    Handled(Order),
}

/// The placement messages (LOCK, UPDATE, UNLOCK) that one sidecar has handled on its current
/// stream.
#[derive(Clone, Copy, Debug, Default)]
struct State {
    source: Option<Incarnation>,
    last: Option<Order>,
    /// The table version in the first LOCK message that the sidecar received. This version belongs
    /// to the last table that placement disseminated before the sidecar connected.
    joined: Option<u64>,
    locked: Option<u64>,
    updated: Option<u64>,
}

/// The placement orders (LOCK, UPDATE, UNLOCK) that all sidecars have received.
pub(crate) struct Orders {
    /// State of each sidecar after the most recently read log line.
    latest: Vec<State>,
    /// State of each sidecar at the time of the last check. This state is built by replaying the
    /// events sorted by timestamp.
    checked: Vec<State>,
    unchecked: Vec<(Duration, usize, Event)>,
    terms: LeaderTerms<Term>,
}

// === impl Order ===

impl Order {
    /// Parses a placement order from log text such as `update version=3`.
    pub(crate) fn parse(text: &str) -> Self {
        let (word, version) = text.split_once(" version=").unwrap();
        let version = version.parse().unwrap();
        match word {
            "lock" => Self::Lock(version),
            "update" => Self::Update(version),
            _ => Self::Unlock(version),
        }
    }
}

// === impl State ===

impl State {
    fn apply(&mut self, event: &Event) {
        match event {
            Event::Connected(source) => {
                *self = Self {
                    source: Some(*source),
                    ..Self::default()
                }
            }
            Event::Handled(order) => {
                self.last = Some(*order);
                match order {
                    Order::Lock(version) => {
                        self.joined.get_or_insert(*version);
                        self.locked = Some(*version);
                    }
                    Order::Update(version) => self.updated = Some(*version),
                    Order::Unlock(_) => {}
                }
            }
        }
    }
}

// === impl Orders ===

impl Orders {
    /// Returns an empty tracker for `count` sidecars.
    pub(crate) fn of(count: usize) -> Self {
        Self {
            latest: vec![State::default(); count],
            checked: vec![State::default(); count],
            unchecked: Vec::new(),
            terms: LeaderTerms::default(),
        }
    }

    pub(crate) fn connected(&mut self, sidecar: usize, line: &str, source: Incarnation) {
        self.record(sidecar, line, Event::Connected(source));
    }

    pub(crate) fn handled(&mut self, sidecar: usize, line: &str, order: Order) {
        self.record(sidecar, line, Event::Handled(order));
    }

    fn record(&mut self, sidecar: usize, line: &str, event: Event) {
        self.latest[sidecar].apply(&event);
        self.unchecked.push((time(line), sidecar, event));
    }

    /// Returns the placement replica that has sent UNLOCK to all sidecars, or `None` if no replica
    /// has done so.
    pub(crate) fn unlocked_by(&self) -> Option<Incarnation> {
        let source = self.latest.first()?.source?;
        let unlocked = |state: &State| {
            state.source == Some(source) && matches!(state.last, Some(Order::Unlock(_)))
        };
        self.latest.iter().all(unlocked).then_some(source)
    }

    /// Returns true if the last placement order that each sidecar received is an UPDATE.
    pub(crate) fn are_updated(&self) -> bool {
        let updated = |state: &State| matches!(state.last, Some(Order::Update(_)));
        self.latest.iter().all(updated)
    }

    /// Asserts that two replicas never sent placement orders at the same time. Also asserts that
    /// each replica sent UNLOCK only after all sidecars connected to that replica had received the
    /// table.
    pub(crate) fn check(&mut self, elections: &Elections) {
        self.unchecked.sort_by_key(|(at, ..)| *at);
        for (at, sidecar, event) in std::mem::take(&mut self.unchecked) {
            self.checked[sidecar].apply(&event);
            let Some(source) = self.checked[sidecar].source else {
                continue;
            };
            if let Event::Handled(order) = event {
                self.terms.record(elections.term(source, at), at);
                self.check_order(source, order);
            }
        }
        assert_eq!(
            self.terms.overlap(),
            None,
            "two replicas led at the same time"
        );
    }

    fn check_order(&self, source: Incarnation, order: Order) {
        let Order::Unlock(version) = order else {
            return;
        };
        let served = |state: &&State| state.source == Some(source);
        for state in self.checked.iter().filter(served) {
            // A sidecar that joined later holds its calls until it has a table. Others may already
            // be in the next round.
            let later = state.joined.is_none_or(|joined| joined >= version);
            let later = later || state.locked > Some(version);
            assert!(
                later || state.updated == Some(version),
                "{source:?} sent UNLOCK {version} while a sidecar had another table"
            );
        }
    }
}

impl std::fmt::Debug for Orders {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(&self.latest).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log_line(second: u64, message: &str) -> String {
        format!("time=\"2026-01-01T00:00:{second:02}Z\" msg=\"{message}\"\n")
    }

    /// Returns elections in which the first of two replicas won at the given `seconds`.
    fn elected_at(seconds: &[u64]) -> Elections {
        let line = |second: &u64| log_line(*second, "elected placement leader");
        Elections::parse(&[seconds.iter().map(line).collect(), String::new()])
    }

    fn orders_from(events: &[(u64, usize, Event)]) -> Orders {
        let mut orders = Orders::of(2);
        for (second, sidecar, event) in events {
            let line = log_line(*second, "");
            match event {
                Event::Connected(source) => orders.connected(*sidecar, &line, *source),
                Event::Handled(order) => orders.handled(*sidecar, &line, *order),
            }
        }
        orders
    }

    const CONNECTED: Event = Event::Connected((0, 0));

    fn round(unlock_at: u64) -> Orders {
        use Order::{Lock, Unlock, Update};
        orders_from(&[
            (0, 0, CONNECTED),
            (0, 1, CONNECTED),
            (0, 0, Event::Handled(Lock(0))),
            (0, 1, Event::Handled(Lock(0))),
            (1, 0, Event::Handled(Lock(1))),
            (1, 1, Event::Handled(Lock(1))),
            (2, 0, Event::Handled(Update(1))),
            (4, 1, Event::Handled(Update(1))),
            (unlock_at, 0, Event::Handled(Unlock(1))),
            (9, 1, Event::Handled(Unlock(1))),
        ])
    }

    #[test]
    fn accepts_unlock_after_all_sidecars_are_updated() {
        let mut orders = round(5);
        assert_eq!(orders.unlocked_by(), Some((0, 0)));
        orders.check(&elected_at(&[0]));
    }

    #[test]
    #[should_panic(expected = "had another table")]
    fn detects_early_unlock() {
        round(3).check(&elected_at(&[0]));
    }

    fn first_leader_returns() -> Orders {
        orders_from(&[
            (1, 0, CONNECTED),
            (1, 0, Event::Handled(Order::Lock(0))),
            (3, 0, Event::Connected((1, 0))),
            (3, 0, Event::Handled(Order::Lock(0))),
            (5, 0, CONNECTED),
            (5, 0, Event::Handled(Order::Lock(0))),
        ])
    }

    #[test]
    fn accepts_a_leader_that_was_elected_again() {
        first_leader_returns().check(&elected_at(&[0, 4]));
    }

    #[test]
    #[should_panic(expected = "led at the same time")]
    fn detects_orders_from_a_former_leader() {
        first_leader_returns().check(&elected_at(&[0, 6]));
    }
}
