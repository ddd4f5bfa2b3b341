//! Rounds: how they begin, go on, complete and expire.

use std::{sync::Arc, time::Duration};

use super::{Command, Namespace, Now, Release, RoundTimeout};
use crate::{
    host::{Host, Operation},
    order::{Order, Step},
    rings::Rings,
    stream::StreamId,
};

/// The round being run.
#[derive(Debug)]
pub(super) struct Round {
    step: Step,
    /// When the first LOCK was sent; a round begun anew keeps it.
    began: Now,
    /// No member's timeout ends before; the first to end may end later.
    expires: Now,
    /// The table that was sent, until all members have acknowledged it.
    unsettled: Option<Rings>,
    /// Until when the UNLOCK waits for the table to be replicated.
    replicates_until: Option<Now>,
}

/// The longest wait for further joins and leaves where no window is set.
const MAX_COALESCE_WINDOW: Duration = Duration::from_millis(250);
/// The longest wait for a table to be replicated. This exceeds the lease of a leader, so only a
/// leader whose followers answer heartbeats but store no entries unlocks an unreplicated table.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(2);

// === impl Round ===

impl Round {
    pub(super) fn step(&self) -> Step {
        self.step
    }

    pub(super) fn deadline(&self) -> Now {
        self.replicates_until.unwrap_or(self.expires)
    }

    pub(super) fn is_unsettled(&self) -> bool {
        self.unsettled.is_some()
    }
}

// === impl Namespace ===

impl Namespace {
    pub(super) fn acknowledge(&mut self, stream: StreamId) {
        self.members.answer(stream);
    }

    /// Begins the next steps as long as no answer is missing.
    pub(super) fn advance(&mut self, now: Now) {
        while self.members.missing() == 0 && !self.restarts_round(now) {
            self.settle_round(now);
            let Some(round) = &mut self.round else { break };
            round.replicates_until.take_if(|until| *until <= now);
            if round.replicates_until.is_some() {
                break;
            }
            match round.step.next() {
                Some(step) => {
                    round.step = step;
                    round.unsettled = (step == Step::Update).then(|| self.hosts.table().rings());
                    round.expires = now.saturating_add(self.settings.timeout);
                    self.members.await_all(now);
                    self.send_all(step);
                }
                None => self.complete(now),
            }
        }
        if self.round.is_none() && self.is_due() {
            self.start(now);
        }
    }

    /// Settles the table that the round has sent. All members must have acknowledged it.
    fn settle_round(&mut self, now: Now) {
        let Some(round) = &mut self.round else { return };
        if let Some(table) = round.unsettled.take() {
            let until = now.saturating_add(REPLICATION_TIMEOUT);
            round.replicates_until = self.settings.replicated.then_some(until);
            self.settle(table);
        }
    }

    fn settle(&mut self, table: Rings) {
        self.settled = Arc::new(table);
        if self.settings.replicated {
            let version = self.version;
            self.commands.push(Command::Replicate { version });
        }
    }

    pub(super) fn end_replication(&mut self, version: u64) {
        if let Some(round) = self.round.as_mut().filter(|_| version == self.version) {
            round.replicates_until = None;
        }
    }

    /// Whether reports that came in LOCK are worth a second LOCK: no table was sent yet, so it
    /// is cheap. The limit keeps constant reports from putting the table off for ever.
    pub(super) fn restarts_round(&self, now: Now) -> bool {
        let early = |round: &Round| {
            round.step == Step::Lock && now.saturating_sub(round.began) < self.settings.timeout / 2
        };
        self.changes > 0 && self.round.as_ref().is_some_and(early)
    }

    /// Reports do not wait for the window; joins and leaves do. Everything waits for a warm-up.
    fn is_due(&self) -> bool {
        let queued = !self.waiting.is_empty() || !self.closed_streams.is_empty();
        self.warm_up.is_none() && (self.changes > 0 || (queued && self.window_ends.is_none()))
    }

    fn complete(&mut self, now: Now) {
        let began = self.round.take().map_or(now, |round| round.began);
        let window = self.window(now.saturating_sub(began));
        if !window.is_zero() && !self.members.is_empty() {
            self.window_ends = Some(now.saturating_add(window));
        }
    }

    /// How long to wait for joins and leaves after a round of this duration. Where no window is
    /// set, only those that came during a round wait for more, for half as long as it took.
    fn window(&self, round: Duration) -> Duration {
        let set = self.settings.window;
        if !set.is_zero() {
            return set;
        }
        let is_host = |host: &Host| !host.entities.is_empty();
        if self.closed_streams.is_empty() && !self.waiting.values().any(is_host) {
            return Duration::ZERO;
        }
        (round / 2).min(MAX_COALESCE_WINDOW)
    }

    /// Applies all joins and leaves. A round follows if that changed the table; otherwise only
    /// new streams get it.
    pub(super) fn start(&mut self, now: Now) {
        self.window_ends = None;
        // At version 0 this leader has spread no table, even if it knows that of its predecessor.
        let spread = (self.changes == 0 && self.version > 0).then(|| self.hosts.table().content());
        self.remove_closed_streams();
        let new_streams = self.admit_waiting();
        if spread == Some(self.hosts.table().content()) {
            // Hosts reconnected under the same names: the table that sidecars have is up to date.
            self.changes = 0;
        }
        if self.members.is_empty() {
            self.round = None;
            self.changes = 0;
            self.settle(self.hosts.table().rings());
        } else if self.changes > 0 {
            self.begin(now);
        } else {
            for stream in new_streams {
                self.push(stream);
            }
        }
    }

    fn remove_closed_streams(&mut self) {
        for stream in std::mem::take(&mut self.closed_streams) {
            self.changes += u64::from(self.hosts.remove(stream));
        }
    }

    fn admit_waiting(&mut self) -> Vec<StreamId> {
        let waiting = std::mem::take(&mut self.waiting);
        let new_streams = waiting.keys().copied().collect();
        for (stream, host) in waiting {
            if host.operation == Operation::Report {
                self.reset_sidecar(stream);
            }
            self.members.insert(stream, &host);
            self.release(&host.name, Release::Reconnected);
            self.changes += u64::from(self.hosts.report(stream, host));
        }
        new_streams
    }

    /// Makes a sidecar see a change of every type, so that the next UNLOCK releases them all.
    ///
    /// One whose stream ended between UPDATE and UNLOCK keeps the changed types blocked, and does
    /// not release them after it reconnected (daprd 1.18,
    /// `pkg/actors/internal/placement/loops/disseminator`). If the table is the same as before,
    /// calls of these types would hang. Until its first UPDATE a sidecar holds all calls anyway,
    /// so this delays none; its answers carry an older version than the next round.
    fn reset_sidecar(&mut self, stream: StreamId) {
        self.send(stream, &[Step::Lock, Step::Reset]);
    }

    fn begin(&mut self, now: Now) {
        self.version += std::mem::take(&mut self.changes);
        let began = self.round.as_ref().map_or(now, |round| round.began);
        self.members.await_all(now);
        let asked = self.members.longest_asked().unwrap_or(now);
        let expires = asked.saturating_add(self.settings.timeout);
        self.round = Some(Round {
            step: Step::Lock,
            began,
            expires,
            unsettled: None,
            replicates_until: None,
        });
        self.send_all(Step::Lock);
    }

    fn send_all(&mut self, step: Step) {
        let order = Order {
            step,
            version: self.version,
        };
        let orders = self
            .members
            .streams()
            .map(|stream| Command::Send { stream, order });
        self.commands.extend(orders);
    }

    /// Gives the current table to one stream, outside any round; its answers are not waited for.
    pub(super) fn push(&mut self, stream: StreamId) {
        self.send(stream, &[Step::Lock, Step::Update, Step::Unlock]);
    }

    fn send(&mut self, stream: StreamId, steps: &[Step]) {
        let version = self.version;
        let orders = steps.iter().map(|step| Command::Send {
            stream,
            order: Order {
                step: *step,
                version,
            },
        });
        self.commands.extend(orders);
    }

    /// Closes the streams whose timeout has passed. The others go through a round without them.
    pub(super) fn close_timed_out(&mut self, now: Now) {
        let Some(round) = &mut self.round else { return };
        if now < round.expires {
            return;
        }
        let timeout = self.settings.timeout;
        let silent = now
            .checked_sub(timeout)
            .map(|since| self.members.silent_since(since));
        let silent = silent.unwrap_or_default();
        if silent.is_empty() {
            let asked = self.members.longest_asked().unwrap_or(now);
            round.expires = asked.saturating_add(timeout);
            return;
        }
        for stream in silent {
            self.hold_stream(stream, now);
            self.close_timed_out_stream(stream);
        }
        self.abort_round(now);
    }

    /// Replaces the current round by a new one, without an UNLOCK for the table that it has sent.
    pub(super) fn abort_round(&mut self, now: Now) {
        self.round = None;
        self.changes = self.changes.max(1);
        self.start(now);
    }

    fn close_timed_out_stream(&mut self, stream: StreamId) {
        let timeout = RoundTimeout {
            timeout: self.settings.timeout.into(),
            version: self.version,
        };
        self.commands.push(Command::Close { stream, timeout });
        self.members.remove(stream);
        self.changes += u64::from(self.hosts.remove(stream));
    }
}
