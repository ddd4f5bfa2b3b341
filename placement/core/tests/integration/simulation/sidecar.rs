//! A simulated sidecar, as the server sees it.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use trilby_placement_core::{Host, Operation, Order, Outbox, Step};

use crate::simulation::simulator::SimulatedEvent;

/// A sidecar's table: the host names of each actor type.
pub(crate) type Ring = BTreeMap<String, BTreeSet<String>>;

/// A placement order, together with the table that was current when the order was sent.
#[derive(Clone)]
pub(crate) struct Frame {
    pub(crate) order: Order,
    pub(crate) ring: Ring,
}

/// A sidecar on one stream. A reconnection creates a new `Sidecar` with the same name.
#[expect(clippy::struct_excessive_bools, reason = "the faults are independent")]
pub(crate) struct Sidecar {
    pub(crate) name: String,
    /// The time at which the stream was opened.
    pub(crate) since: Duration,
    pub(crate) explicit: bool,
    pub(crate) types: u8,
    pub(crate) open: bool,
    pub(crate) frozen: bool,
    /// True from the first UNLOCK until the sidecar notices that its stream has closed.
    pub(crate) serves: bool,
    /// True if placement may move this sidecar's actors. This happens when the timeout for an
    /// unreachable host expires, or when a majority of the replicas restarts.
    pub(crate) is_forgotten: bool,
    /// The time at which placement first sent a round's LOCK to this sidecar while the sidecar was
    /// frozen.
    pub(crate) pending_since: Option<Duration>,
    pub(crate) outbox: Outbox<Frame>,
    pub(crate) sent: VecDeque<Host>,
    pub(crate) locked: u64,
    pub(crate) updated: Option<u64>,
    pub(crate) unlocked: Option<u64>,
    pub(crate) rings: Rings,
    /// Types that changed since the last UNLOCK of this stream.
    pub(crate) changed: BTreeSet<String>,
}

/// The state that a sidecar keeps across streams.
#[derive(Clone, Default)]
pub(crate) struct Rings {
    pub(crate) ring: Ring,
    /// True if the last table came from a reset (`Step::Reset`). A reset changes every hash ring by
    /// using a different replication factor.
    reset: bool,
    /// The actor types whose calls are blocked.
    pub(crate) blocked: BTreeSet<String>,
}

impl Rings {
    /// Applies a table, and returns the actor types whose rings changed.
    fn update(&mut self, ring: Ring, reset: bool) -> BTreeSet<String> {
        let types = self.ring.keys().chain(ring.keys());
        let differs =
            |kind: &&String| reset != self.reset || self.ring.get(*kind) != ring.get(*kind);
        let changed: BTreeSet<_> = types.filter(differs).cloned().collect();
        self.blocked.extend(changed.clone());
        self.ring = ring;
        self.reset = reset;
        changed
    }
}

impl Sidecar {
    pub(crate) fn new(name: String, explicit: bool, types: u8, since: Duration) -> Self {
        Self {
            name,
            since,
            explicit,
            types,
            open: true,
            frozen: false,
            serves: false,
            is_forgotten: false,
            pending_since: None,
            outbox: Outbox::default(),
            sent: VecDeque::new(),
            locked: 0,
            updated: None,
            unlocked: None,
            rings: Rings::default(),
            changed: BTreeSet::new(),
        }
    }

    /// Returns the IP address of the sidecar's pod.
    pub(crate) fn address(&self) -> IpAddr {
        let address: SocketAddr = self
            .name
            .parse()
            .expect("simulated host names are socket addresses");
        address.ip()
    }

    pub(crate) fn host(&self) -> Host {
        Host {
            name: self.name.clone(),
            entities: type_names(self.types).collect(),
            operation: if self.explicit {
                Operation::Report
            } else {
                Operation::Unknown
            },
            ..Host::default()
        }
    }

    /// Returns the hash ring of an actor type if this sidecar activates actors of that type.
    /// Returns `None` for a client whose messages have no `operation`, because placement cannot
    /// know which table such a client has.
    pub(crate) fn served_ring(&self, actor_type: &str) -> Option<&BTreeSet<String>> {
        let serves = self.serves && self.explicit && !self.rings.blocked.contains(actor_type);
        let ring = self.rings.ring.get(actor_type);
        ring.filter(|ring| serves && ring.contains(&self.name))
    }

    /// Returns the event that reconnects this sidecar on a new stream.
    pub(crate) fn reconnect_event(&self) -> SimulatedEvent {
        SimulatedEvent::Reconnect {
            name: self.name.clone(),
            explicit: self.explicit,
            types: self.types,
        }
    }

    /// Applies a placement order as a sidecar would, and returns the acknowledgment.
    pub(crate) fn handle_order(&mut self, frame: Frame) -> Option<Host> {
        let version = frame.order.version;
        assert!(version >= self.locked, "received an outdated order");
        let operation = match frame.order.step {
            Step::Lock | Step::Renew => {
                self.locked = version;
                Operation::Lock
            }
            Step::Update | Step::Reset => {
                let reset = frame.order.step == Step::Reset;
                self.updated = (!reset).then_some(version);
                self.changed.extend(self.rings.update(frame.ring, reset));
                Operation::Update
            }
            Step::Unlock if self.updated == Some(version) => {
                self.unlocked = Some(version);
                self.serves = true;
                for kind in std::mem::take(&mut self.changed) {
                    self.rings.blocked.remove(&kind);
                }
                Operation::Unlock
            }
            Step::Unlock => return None,
        };
        let explicit = Host {
            operation,
            version: Some(self.locked),
            ..Host::default()
        };
        Some(if self.explicit { explicit } else { self.host() })
    }
}

/// Returns one actor type name for each bit that is set in `types`.
pub(crate) fn type_names(types: u8) -> impl Iterator<Item = String> {
    (0..3)
        .filter(move |bit| types & (1 << bit) != 0)
        .map(|bit| format!("type-{bit}"))
}
