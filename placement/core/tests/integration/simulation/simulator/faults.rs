//! Simulates host and replica faults that last longer than every timeout. Checks that no actor has
//! two owners during these faults.

use std::{collections::BTreeSet, time::Duration};

use trilby_placement_core::{Event, Namespace, Release, Roster, StreamId};

use super::{HOLD_TIMEOUT, MAX_RECONNECT_DELAY, SimulatedEvent, Simulation, WARM_UP};

/// The longest outage in milliseconds. About half of the outages outlast [`HOLD_TIMEOUT`].
pub(super) const MAX_OUTAGE: u64 = 120_000;
/// The time for which a leader keeps serving without a majority.
const LEASE: Duration = Duration::from_millis(1_800);
/// The only namespace.
const NAMESPACE: &str = "default";

/// The state of the placement replicas that persists across leader changes.
#[derive(Default)]
pub(super) struct Replicas {
    /// The replicated tables, as stored by a majority of the replicas.
    roster: Roster,
    /// The number of elections.
    term: u64,
    /// True if the leader is partitioned from its peers.
    is_leader_isolated: bool,
}

impl Simulation {
    fn outage_end(&mut self) -> Duration {
        self.now + Duration::from_millis(self.draw(MAX_OUTAGE))
    }

    /// Drops all packets between a sidecar and placement. The sidecar keeps serving actors with its
    /// last table.
    pub(super) fn cut_off(&mut self, stream: StreamId) {
        self.sidecar(stream).frozen = true;
        // The keepalive can fail before or after the dissemination timeout.
        let noticed = self.now + Duration::from_millis(2_000 + self.draw(4_000));
        self.at(noticed, SimulatedEvent::Lose(stream));
        let end = self.outage_end();
        match self.draw(3) {
            0 => self.at(end, SimulatedEvent::Heal(stream)),
            1 => self.at(end, SimulatedEvent::Exit(stream)),
            _ => {}
        }
    }

    pub(super) fn lose(&mut self, stream: StreamId) {
        self.sidecar(stream).open = false;
        self.served.remove(&stream);
        self.event(Event::Lost { stream });
    }

    /// Makes the sidecar notice that its stream has closed, deactivate its actors, and reconnect.
    pub(super) fn heal(&mut self, stream: StreamId) {
        self.sidecar(stream).serves = false;
        let reconnect_event = self.sidecar(stream).reconnect_event();
        let reconnects_at = self.now + Duration::from_millis(1 + self.draw(MAX_RECONNECT_DELAY));
        self.at(reconnects_at, reconnect_event);
    }

    /// Makes the process of a partitioned sidecar exit, so that its port refuses connections.
    pub(super) fn exit(&mut self, stream: StreamId) {
        self.sidecar(stream).serves = false;
        let name = self.sidecar(stream).name.clone();
        self.event(Event::Gone { name });
    }

    /// Freezes the leader and elects a new one. The old leader's streams stay open until that
    /// leader is killed.
    pub(super) fn freeze_leader(&mut self) {
        let killed = self.outage_end();
        for stream in self.connected() {
            self.sidecar(stream).frozen = true;
            self.at(killed, SimulatedEvent::Heal(stream));
        }
        self.elect();
    }

    /// Partitions the leader from its peers but not from its sidecars. The leader freezes when its
    /// lease expires.
    pub(super) fn isolate_leader(&mut self) {
        if !std::mem::replace(&mut self.replicas.is_leader_isolated, true) {
            self.at(self.now + LEASE, SimulatedEvent::FreezeLeader);
        }
    }

    /// Elects another leader. Sidecars that are not frozen see their streams close, and reconnect.
    pub(super) fn elect(&mut self) {
        for stream in self.connected() {
            self.heal(stream);
        }
        let has_majority_restarted = self.draw(8) == 0;
        for sidecar in self.sidecars.values_mut() {
            sidecar.open = false;
            sidecar.is_forgotten |= has_majority_restarted;
        }
        if has_majority_restarted {
            self.replicas.roster = Roster::default();
        }
        self.replicas.term += 1;
        self.replicas.is_leader_isolated = false;
        self.served.clear();
        self.take_over();
        self.update_terminating();
    }

    fn take_over(&mut self) {
        let settings = self.settings;
        let ends = self.now + WARM_UP;
        let table = self.replicas.roster.tables().find_map(|(_, table)| table);
        self.awaited = (table.as_ref().map(|_| self.roster_names()), ends);
        self.namespace = match table {
            Some(table) => Namespace::with_table(settings, table, |_| None, self.now, ends),
            None => Namespace::with_unknown_hosts(settings, ends),
        };
        self.is_open = true;
    }

    fn roster_names(&self) -> BTreeSet<String> {
        let roster =
            serde_json::to_string(&self.replicas.roster).expect("a roster serializes to JSON");
        let names = self.sidecars.values().map(|sidecar| sidecar.name.clone());
        names.filter(|name| roster.contains(name)).collect()
    }

    /// Stores the last fully acknowledged table on a majority of the replicas, and schedules the
    /// confirmation.
    pub(super) fn replicate(&mut self, version: u64) {
        if self.replicas.is_leader_isolated {
            return;
        }
        let roster = &mut self.replicas.roster;
        let update = roster.update([(NAMESPACE, &**self.namespace.settled())]);
        for change in update.entries.iter().flatten() {
            roster.apply(change);
        }
        let soon = self.soon();
        let term = self.replicas.term;
        self.at(soon, SimulatedEvent::Replicated { term, version });
    }

    pub(super) fn confirm_replication(&mut self, term: u64, version: u64) {
        if term == self.replicas.term {
            self.event(Event::Replicated { version });
        }
    }

    /// Drops the namespace if it has neither streams nor held (unreachable) hosts, as the server
    /// does.
    pub(super) fn close_unused_namespace(&mut self) {
        if self.is_open && self.served.is_empty() && !self.namespace.awaits_hosts() {
            self.is_open = false;
            self.namespace = Namespace::new(self.settings);
            self.awaited = Default::default();
            // Start a new term, so that confirmations for the old namespace do not reach the new
            // one.
            self.replicate(0);
            self.replicas.term += 1;
            self.update_terminating();
        }
    }

    pub(super) fn released(&mut self, name: &str, cause: Release) {
        let now = self.now;
        let named = self.sidecars.values_mut().filter(|host| host.name == name);
        for sidecar in named.filter(|sidecar| cause == Release::Expired && sidecar.serves) {
            assert!(now >= sidecar.since + HOLD_TIMEOUT, "{name} expired early");
            sidecar.is_forgotten = true;
        }
    }

    /// Counts the other sidecars that conflict with this sidecar. Two sidecars conflict if both
    /// would activate the same actor.
    ///
    /// With consistent hashing, two hosts never own the same actor if each host's ring contains the
    /// other host.
    pub(super) fn count_conflicts(&mut self, stream: StreamId) {
        let Some(conflicts) = &mut self.conflicts else {
            return;
        };
        let own = &self.sidecars[&stream];
        let others = self.sidecars.values().filter(|other| !other.is_forgotten);
        for other in others.filter(|other| other.name != own.name) {
            let overlaps = |actor_type: &String| {
                let rings = own
                    .served_ring(actor_type)
                    .zip(other.served_ring(actor_type));
                rings.is_some_and(|(a, b)| !a.contains(&other.name) || !b.contains(&own.name))
            };
            *conflicts += usize::from(own.rings.ring.keys().any(overlaps));
        }
    }
}
