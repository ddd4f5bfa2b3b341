//! Faults of one host or one replica that outlast every timeout, and the check that no actor has
//! two owners meanwhile.

use std::{collections::BTreeSet, time::Duration};

use trilby_placement_core::{Event, Namespace, Release, Roster, StreamId};

use super::{HOLD_TIMEOUT, MAX_RECONNECT_DELAY, SimulatedEvent, Simulation, WARM_UP};

/// The longest outage in milliseconds. About half of the outages outlast [`HOLD_TIMEOUT`].
pub(super) const MAX_OUTAGE: u64 = 120_000;
/// How long a leader goes on without a majority.
const LEASE: Duration = Duration::from_millis(1_800);
/// The only namespace.
const NAMESPACE: &str = "default";

/// The state that outlives a leader.
#[derive(Default)]
pub(super) struct Replicas {
    /// What a majority has stored.
    roster: Roster,
    /// The number of elections.
    term: u64,
    /// Whether the leader is cut off from its peers.
    is_leader_isolated: bool,
}

impl Simulation {
    fn outage_end(&mut self) -> Duration {
        self.now + Duration::from_millis(self.draw(MAX_OUTAGE))
    }

    /// Drops all packets between a sidecar and placement. The sidecar keeps serving its table.
    pub(super) fn cut_off(&mut self, stream: StreamId) {
        self.sidecar(stream).frozen = true;
        // The keep-alive can fail before or after the dissemination timeout.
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

    /// The sidecar notices that its stream has ended, deactivates its actors and reconnects.
    pub(super) fn heal(&mut self, stream: StreamId) {
        self.sidecar(stream).serves = false;
        let returns = self.sidecar(stream).returns();
        let back = self.now + Duration::from_millis(1 + self.draw(MAX_RECONNECT_DELAY));
        self.at(back, returns);
    }

    /// The process of a sidecar that is cut off exits, and its port refuses connections.
    pub(super) fn exit(&mut self, stream: StreamId) {
        self.sidecar(stream).serves = false;
        let name = self.sidecar(stream).name.clone();
        self.event(Event::Gone { name });
    }

    /// The leader stops without closing its streams until it is killed. Another replica leads.
    pub(super) fn freeze_leader(&mut self) {
        let killed = self.outage_end();
        for stream in self.connected() {
            self.sidecar(stream).frozen = true;
            self.at(killed, SimulatedEvent::Heal(stream));
        }
        self.elect();
    }

    /// The leader reaches its sidecars but not its peers, until its lease expires and it freezes.
    pub(super) fn isolate_leader(&mut self) {
        if !std::mem::replace(&mut self.replicas.is_leader_isolated, true) {
            self.at(self.now + LEASE, SimulatedEvent::FreezeLeader);
        }
    }

    /// Another replica leads. Sidecars that are not frozen see their streams close, and reconnect.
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
        let (settings, ends) = (self.settings, self.now + WARM_UP);
        let table = self.replicas.roster.tables().find_map(|(_, table)| table);
        self.awaited = (table.as_ref().map(|_| self.roster_names()), ends);
        self.namespace = match table {
            Some(table) => Namespace::with_table(settings, table, self.now, ends),
            None => Namespace::with_unknown_hosts(settings, ends),
        };
        self.is_open = true;
    }

    fn roster_names(&self) -> BTreeSet<String> {
        let roster = serde_json::to_string(&self.replicas.roster).expect("a roster is JSON");
        let names = self.sidecars.values().map(|sidecar| sidecar.name.clone());
        names.filter(|name| roster.contains(name)).collect()
    }

    /// Stores the settled table at a majority, and confirms that later.
    pub(super) fn replicate(&mut self, version: u64) {
        if self.replicas.is_leader_isolated {
            return;
        }
        let roster = &mut self.replicas.roster;
        let update = roster.update([(NAMESPACE, &**self.namespace.settled())]);
        for change in update.entries.iter().flatten() {
            roster.apply(change);
        }
        let (soon, term) = (self.soon(), self.replicas.term);
        self.at(soon, SimulatedEvent::Replicated { term, version });
    }

    pub(super) fn confirm_replication(&mut self, term: u64, version: u64) {
        if term == self.replicas.term {
            self.event(Event::Replicated { version });
        }
    }

    /// Drops a namespace without streams and held hosts, as the server does.
    pub(super) fn close_unused_namespace(&mut self) {
        if self.is_open && self.served.is_empty() && !self.namespace.awaits_hosts() {
            self.is_open = false;
            self.namespace = Namespace::new(self.settings);
            self.awaited = Default::default();
            // Confirmations are addressed to the namespace that asked for them.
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

    /// Counts the sidecars that would activate an actor that this sidecar would activate too.
    ///
    /// With consistent hashing, two hosts own disjoint actors if each is in the ring of the other.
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
