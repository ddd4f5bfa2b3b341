//! Starts, advances, completes and times out dissemination rounds.

use std::{sync::Arc, time::Duration};

use super::{Command, Namespace, Now, Release, RoundTimeout};
use crate::{
    host::{Host, Operation},
    order::{Order, Step},
    rings::Rings,
    stream::StreamId,
};

/// The dissemination round in progress.
#[derive(Debug)]
pub(super) struct Round {
    step: Step,
    /// The time of the round's first LOCK. This time does not change when the round restarts.
    began: Now,
    /// The earliest time at which a stream in this round can time out. The actual timeout may be
    /// later.
    expires: Now,
    /// The table sent in the UPDATE. Cleared once all registered streams have acknowledged the
    /// UPDATE.
    unsettled: Option<Rings>,
    /// The deadline for replicating the table. The next step waits no longer than this.
    replicates_until: Option<Now>,
}

/// The longest time for which sidecar joins and leaves are batched. Applies only if no coalescing
/// window is configured.
const MAX_COALESCE_WINDOW: Duration = Duration::from_millis(250);
/// The maximum time that a step waits for its table to be replicated. A leader that loses its
/// majority does not reach this timeout, because its lease expires first. The timeout is reached
/// only if followers respond to heartbeats but store no entries.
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
        self.members.acknowledge(stream);
        self.leases.end_update(stream);
    }

    /// Advances to the next step (LOCK, UPDATE or UNLOCK) or to the next dissemination round.
    /// Repeats until an acknowledgment is missing.
    pub(super) fn advance(&mut self, now: Now) {
        if let Some(round) = &mut self.round {
            round.replicates_until.take_if(|until| *until <= now);
        }
        while self.members.missing() == 0 && !self.restarts_round(now) {
            self.settle_round(now);
            let Some(round) = &mut self.round else { break };
            if round.replicates_until.is_some() {
                break;
            }
            match round.step.next() {
                Some(step) => {
                    round.step = step;
                    round.unsettled = (step == Step::Update).then(|| self.hosts.table().rings());
                    round.expires = now.saturating_add(self.settings.timeout);
                    if step == Step::Update {
                        self.leases.begin_update();
                    }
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

    /// Records the table of the current round as the last fully acknowledged table. Call this only
    /// after all registered streams have acknowledged the table.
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
        if let Some(round) = &mut self.round
            && version == self.version
        {
            round.replicates_until = None;
        }
    }

    /// Returns true if the round should restart to include actor type reports that arrived during
    /// LOCK. A restart is cheap, because no table has been sent yet. Restarts are allowed only in
    /// the first half of the timeout, so that constant reports cannot delay the table forever.
    pub(super) fn restarts_round(&self, now: Now) -> bool {
        let early = |round: &Round| {
            round.step == Step::Lock && now.saturating_sub(round.began) < self.settings.timeout / 2
        };
        self.changes > 0 && self.round.as_ref().is_some_and(early)
    }

    /// Returns true if a dissemination round should start now. Joins and leaves wait for the
    /// coalescing window, but actor type reports do not. No round starts while a new leader waits
    /// for hosts to reconnect.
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

    /// Returns how long to batch sidecar joins and leaves after a round of the given duration. A
    /// configured coalescing window takes precedence. Without one, the result is zero if no host
    /// joined or left during the round. Otherwise it is half the round's duration, up to
    /// [`MAX_COALESCE_WINDOW`].
    fn window(&self, round: Duration) -> Duration {
        let configured = self.settings.window;
        if !configured.is_zero() {
            return configured;
        }
        let is_host = |host: &Host| !host.entities.is_empty();
        if self.closed_streams.is_empty() && !self.waiting.values().any(is_host) {
            return Duration::ZERO;
        }
        (round / 2).min(MAX_COALESCE_WINDOW)
    }

    /// Applies all pending sidecar joins and leaves. If the table changed, starts a dissemination
    /// round. Otherwise, sends the table only to the new streams.
    pub(super) fn start(&mut self, now: Now) {
        self.window_ends = None;
        // At version 0 this leader has not sent a table yet, even if it knows its predecessor's
        // table.
        let disseminated =
            (self.changes == 0 && self.version > 0).then(|| self.hosts.table().content());
        self.remove_closed_streams();
        let new_streams = self.admit_waiting(now);
        if disseminated == Some(self.hosts.table().content()) {
            // Hosts reconnected under the same names, so the sidecars already have the current
            // table.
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

    fn admit_waiting(&mut self, now: Now) -> Vec<StreamId> {
        let waiting = std::mem::take(&mut self.waiting);
        let new_streams = waiting.keys().copied().collect();
        for (stream, host) in waiting {
            if host.operation == Operation::Report {
                self.reset_sidecar(stream);
            }
            self.members.insert(stream, &host);
            if let Some(duration) = host.lease {
                self.leases.grant(stream, duration, now);
            }
            // The report comes first, so that the host stays in the rings that are still frozen.
            let name = host.name.clone();
            self.changes += u64::from(self.hosts.report(stream, host));
            self.release(&name, Release::Reconnected);
        }
        new_streams
    }

    /// Sends a sidecar a *reset*: a table in which every actor type has changed. The next UNLOCK
    /// then unblocks all types.
    ///
    /// If a stream closes between UPDATE and UNLOCK, the sidecar keeps the changed types blocked
    /// even after it reconnects (daprd 1.18, `pkg/actors/internal/placement/loops/disseminator`).
    /// Without the reset, calls to these types would hang if the next table is unchanged. The reset
    /// delays no calls, because a sidecar blocks all calls until its first UPDATE anyway. The
    /// acknowledgments of the reset carry an older version than the next round, so they are
    /// ignored.
    fn reset_sidecar(&mut self, stream: StreamId) {
        self.send(stream, &[Step::Lock, Step::Reset]);
    }

    fn begin(&mut self, now: Now) {
        self.version += std::mem::take(&mut self.changes);
        let began = self.round.as_ref().map_or(now, |round| round.began);
        self.members.await_all(now);
        let pending_since = self.members.oldest_pending().unwrap_or(now);
        let expires = pending_since.saturating_add(self.settings.timeout);
        // An UPDATE extends the leases, which the next leader must know.
        let is_announced = self.settings.replicated && !self.leases.is_empty();
        if is_announced {
            self.settle(self.settled.updating());
        }
        self.round = Some(Round {
            step: Step::Lock,
            began,
            expires,
            unsettled: None,
            replicates_until: is_announced.then(|| now.saturating_add(REPLICATION_TIMEOUT)),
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

    /// Sends the current table to one stream outside a round, without waiting for acknowledgments.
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

    /// Closes the streams that have timed out, and starts a new round for the remaining streams.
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
            let pending_since = self.members.oldest_pending().unwrap_or(now);
            round.expires = pending_since.saturating_add(timeout);
            return;
        }
        for stream in silent {
            self.hold_stream(stream, true, now);
            self.close_timed_out_stream(stream);
        }
        self.abort_round(now);
    }

    /// Replaces the current dissemination round with a new one. No UNLOCK is sent for the aborted
    /// round.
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
        self.leases.remove(stream);
        self.changes += u64::from(self.hosts.remove(stream));
    }
}
