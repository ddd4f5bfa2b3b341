//! The event loop of the simulation. It runs one namespace across successive leaders. The seed
//! determines the order of events.

mod faults;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, BinaryHeap},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use trilby_placement_core::{Command, Event, Host, Namespace, Settings, Step, StreamId};

use self::faults::{MAX_OUTAGE, Replicas};
use crate::simulation::sidecar::{Frame, Ring, Sidecar, type_names};

/// How long a stream may take to acknowledge a LOCK, UPDATE or UNLOCK.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(4);
/// The maximum one-way latency of a message, in milliseconds. A dissemination round that restarts
/// late needs six round trips. With this latency, all six fit within one timeout.
pub(crate) const LATENCY: u64 = 150;
/// The maximum time that an unreachable host keeps its actors.
pub(crate) const HOLD_TIMEOUT: Duration = Duration::from_mins(1);
/// The time that a new leader waits for the hosts of the previous leader.
const WARM_UP: Duration = Duration::from_secs(2);
/// The maximum time that a sidecar takes to reconnect, in milliseconds.
const MAX_RECONNECT_DELAY: u64 = 750;

/// An action in the simulation's schedule. The `u64` in a variant selects one of the open streams.
#[derive(Clone, Debug)]
pub(crate) enum Action {
    Join {
        explicit: bool,
        types: u8,
    },
    Leave(u64),
    Report(u64, u8),
    Freeze(u64),
    /// A sidecar's pod starts terminating. The sidecar keeps running.
    Delete(u64),
    /// A sidecar reconnects on a new stream, possibly before placement notices that the old stream
    /// has closed.
    Reconnect(u64),
    /// Another replica becomes the leader.
    Elect,
    /// A sidecar is partitioned from placement and keeps running.
    CutOff(u64),
    /// The leader freezes with its streams open, and another replica becomes the leader.
    FreezeLeader,
    /// The leader is partitioned from its peers, and then freezes.
    IsolateLeader,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SimulatedEvent {
    Action(usize),
    Arrive(StreamId),
    Deliver(StreamId),
    Close(StreamId),
    Lose(StreamId),
    Heal(StreamId),
    Exit(StreamId),
    FreezeLeader,
    Replicated {
        term: u64,
        version: u64,
    },
    Reconnect {
        name: String,
        explicit: bool,
        types: u8,
    },
    Flush,
    Deadline,
}

pub(crate) struct Simulation {
    settings: Settings,
    namespace: Namespace,
    /// True while the server keeps the namespace open.
    is_open: bool,
    replicas: Replicas,
    /// The number of times that two sidecars would have activated the same actor. `None` disables
    /// the counting, because its cost is quadratic in the number of sidecars.
    pub(crate) conflicts: Option<usize>,
    /// Addresses of pods that are being deleted.
    deleted: BTreeSet<IpAddr>,
    pub(crate) now: Duration,
    /// The hosts that the leader waits for, if known, and the deadline of that wait.
    awaited: (Option<BTreeSet<String>>, Duration),
    /// The streams that the server considers open. The server drops a namespace that has no open
    /// streams.
    served: BTreeSet<StreamId>,
    queue: BinaryHeap<Reverse<(Duration, u64, SimulatedEvent)>>,
    sidecars: BTreeMap<StreamId, Sidecar>,
    names: u64,
    random: u64,
    serial: u64,
}

impl Simulation {
    pub(crate) fn new(window: Duration, hold_timeout: Duration, seed: u64) -> Self {
        let settings = Settings {
            timeout: TIMEOUT,
            window,
            unreachable_host_timeout: hold_timeout,
            replicated: true,
        };
        Self {
            settings,
            namespace: Namespace::new(settings),
            is_open: false,
            replicas: Replicas::default(),
            conflicts: None,
            deleted: BTreeSet::new(),
            awaited: Default::default(),
            served: BTreeSet::new(),
            now: Duration::ZERO,
            queue: BinaryHeap::new(),
            sidecars: BTreeMap::new(),
            names: 0,
            random: seed | 1,
            serial: 0,
        }
    }

    pub(crate) fn draw(&mut self, below: u64) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random % below
    }

    fn at(&mut self, time: Duration, event: SimulatedEvent) {
        self.serial += 1;
        self.queue.push(Reverse((time, self.serial, event)));
    }

    fn soon(&mut self) -> Duration {
        self.now + Duration::from_millis(1 + self.draw(LATENCY))
    }

    pub(crate) fn run(&mut self, actions: &[(u64, Action)]) {
        let mut time = Duration::ZERO;
        for (index, (pause, _)) in actions.iter().enumerate() {
            time += Duration::from_millis(*pause);
            self.at(time, SimulatedEvent::Action(index));
        }
        // A frozen sidecar may be noticed only in the round that follows another hold.
        let faults = Duration::from_millis(MAX_OUTAGE) + HOLD_TIMEOUT * 2;
        let end = self.now.max(time) + faults + TIMEOUT * 6 + WARM_UP;
        while let Some(event) = self.next() {
            assert!(self.now <= end, "simulation still running after {end:?}");
            match event {
                SimulatedEvent::Deadline => {
                    let commands = self.namespace.tick(self.now);
                    self.execute(commands);
                    self.flush();
                }
                SimulatedEvent::Action(index) => self.action(&actions[index].1),
                SimulatedEvent::Arrive(stream) => self.arrive(stream),
                SimulatedEvent::Deliver(stream) => self.deliver(stream),
                SimulatedEvent::Close(stream) => self.closed(stream),
                SimulatedEvent::Lose(stream) => self.lose(stream),
                SimulatedEvent::Heal(stream) => self.heal(stream),
                SimulatedEvent::Exit(stream) => self.exit(stream),
                SimulatedEvent::FreezeLeader => self.freeze_leader(),
                SimulatedEvent::Replicated { term, version } => {
                    self.confirm_replication(term, version);
                }
                SimulatedEvent::Reconnect {
                    name,
                    explicit,
                    types,
                } => self.join(name, explicit, types),
                SimulatedEvent::Flush => self.flush(),
            }
            self.close_unused_namespace();
            self.check_silence();
        }
    }

    /// Advances the clock to the next event and returns that event.
    fn next(&mut self) -> Option<SimulatedEvent> {
        let queued = self.queue.peek().map(|Reverse((time, ..))| *time);
        let deadline = self.namespace.deadline();
        let time = [queued, deadline].into_iter().flatten().min()?;
        self.now = self.now.max(time);
        if deadline.is_some_and(|deadline| deadline <= time) {
            return Some(SimulatedEvent::Deadline);
        }
        self.queue.pop().map(|Reverse((.., event))| event)
    }

    pub(crate) fn is_registered(&self, stream: StreamId) -> bool {
        self.namespace.is_registered(stream)
    }

    fn event(&mut self, event: Event) {
        let before = self.namespace.version();
        let commands = self.namespace.handle(self.now, event);
        self.execute(commands);
        assert!(self.namespace.version() >= before, "the version decreased");
        // Sometimes delay the flush, as the shell does when its mailbox has more messages.
        if self.draw(2) == 0 {
            self.flush();
        } else {
            self.at(self.now + Duration::from_millis(2), SimulatedEvent::Flush);
        }
    }

    fn flush(&mut self) {
        let commands = self.namespace.flush(self.now);
        self.execute(commands);
    }

    fn action(&mut self, action: &Action) {
        match *action {
            Action::Join { explicit, types } => {
                self.names += 1;
                let [.., high, low] = self.names.to_be_bytes();
                self.join(format!("10.0.{high}.{low}:50002"), explicit, types);
            }
            Action::Leave(number) => {
                if let Some(stream) = self.pick(number) {
                    self.leave(stream);
                }
            }
            Action::Report(number, types) => {
                if let Some(stream) = self.pick(number) {
                    self.report(stream, types);
                }
            }
            Action::Freeze(number) => {
                if let Some(stream) = self.pick(number) {
                    self.sidecar(stream).frozen = true;
                }
            }
            Action::Delete(number) => {
                if let Some(stream) = self.pick(number) {
                    let address = self.sidecar(stream).address();
                    self.deleted.insert(address);
                    self.update_terminating();
                }
            }
            Action::Reconnect(number) => {
                if let Some(stream) = self.pick(number) {
                    self.reconnect(stream);
                }
            }
            Action::Elect => self.elect(),
            Action::CutOff(number) => {
                if let Some(stream) = self.pick(number) {
                    self.cut_off(stream);
                }
            }
            Action::FreezeLeader => self.freeze_leader(),
            Action::IsolateLeader => self.isolate_leader(),
        }
    }

    /// Returns the open streams of the sidecars that respond.
    fn connected(&self) -> Vec<StreamId> {
        let open = self
            .sidecars
            .iter()
            .filter(|(_, sidecar)| sidecar.open && !sidecar.frozen);
        open.map(|(stream, _)| *stream).collect()
    }

    fn pick(&self, number: u64) -> Option<StreamId> {
        let open = self.connected();
        let index = number.checked_rem(open.len() as u64)?;
        open.get(usize::try_from(index).ok()?).copied()
    }

    fn update_terminating(&mut self) {
        let addresses = Arc::new(self.deleted.clone());
        self.event(Event::Terminating { addresses });
    }

    fn reconnect(&mut self, stream: StreamId) {
        let sidecar = self.sidecar(stream);
        sidecar.open = false;
        sidecar.serves = false;
        let reconnect_event = sidecar.reconnect_event();
        let reconnects_at = self.soon();
        let noticed = self.soon();
        self.at(reconnects_at, reconnect_event);
        self.at(noticed, SimulatedEvent::Close(stream));
    }

    pub(crate) fn sidecar(&mut self, stream: StreamId) -> &mut Sidecar {
        self.sidecars
            .get_mut(&stream)
            .expect("the simulation never removes a stream")
    }

    fn join(&mut self, name: String, explicit: bool, types: u8) {
        let stream = StreamId(self.sidecars.len() as u64);
        let before = self.sidecars.values().rfind(|sidecar| sidecar.name == name);
        let rings = before.map(|before| before.rings.clone());
        let sidecar = Sidecar {
            rings: rings.unwrap_or_default(),
            ..Sidecar::new(name, explicit, types, self.now)
        };
        let host = sidecar.host();
        self.sidecars.insert(stream, sidecar);
        self.served.insert(stream);
        self.is_open = true;
        self.event(Event::Opened { stream, host });
    }

    fn leave(&mut self, stream: StreamId) {
        let sidecar = self.sidecar(stream);
        sidecar.open = false;
        sidecar.serves = false;
        self.closed(stream);
    }

    /// Notifies the namespace that a stream has closed.
    fn closed(&mut self, stream: StreamId) {
        self.served.remove(&stream);
        self.event(Event::Closed { stream });
    }

    /// Makes a sidecar report new actor types. Does nothing if the sidecar's messages have no
    /// `operation`, because such a sidecar cannot report at arbitrary times.
    fn report(&mut self, stream: StreamId, types: u8) {
        if self.sidecar(stream).explicit {
            self.sidecar(stream).types = types;
            let host = self.sidecar(stream).host();
            self.send_to_server(stream, host);
        }
    }

    fn send_to_server(&mut self, stream: StreamId, host: Host) {
        let soon = self.soon();
        self.sidecar(stream).sent.push_back(host);
        self.at(soon, SimulatedEvent::Arrive(stream));
    }

    /// Delivers a sidecar's next message to the namespace. Messages arrive in the sequence in which
    /// they were sent. A stream is not read until it is registered.
    fn arrive(&mut self, stream: StreamId) {
        if !self.sidecar(stream).open {
            return;
        }
        if !self.namespace.is_registered(stream) {
            self.at(
                self.now + Duration::from_millis(1),
                SimulatedEvent::Arrive(stream),
            );
        } else if let Some(host) = self.sidecar(stream).sent.pop_front() {
            // A message sent before the freeze still counts as an acknowledgment, so the timeout
            // restarts at the next LOCK.
            self.sidecar(stream).pending_since = None;
            self.event(Event::Received { stream, host });
        }
    }

    fn deliver(&mut self, stream: StreamId) {
        let sidecar = self.sidecar(stream);
        if !sidecar.open || sidecar.frozen {
            return;
        }
        let Some(frame) = sidecar.outbox.pop() else {
            return;
        };
        let explicit = sidecar.explicit;
        let step = frame.order.step;
        if let Some(ack) = sidecar.handle_order(frame) {
            if step == Step::Unlock {
                self.count_conflicts(stream);
            }
            // An acknowledgment with an operation may be sent twice.
            if explicit && self.draw(8) == 0 {
                self.send_to_server(stream, ack.clone());
            }
            self.send_to_server(stream, ack);
        }
    }

    fn execute(&mut self, commands: Vec<Command>) {
        let ring = self.ring();
        let pushed: BTreeSet<_> = commands
            .iter()
            .filter_map(|command| sent(command, Step::Unlock))
            .collect();
        let locked: BTreeSet<_> = commands
            .iter()
            .filter_map(|command| sent(command, Step::Lock))
            .collect();
        for command in commands {
            match command {
                Command::Send { stream, order } => {
                    let push = pushed.contains(&stream) && locked.contains(&stream);
                    self.send(
                        stream,
                        Frame {
                            order,
                            ring: ring.clone(),
                        },
                        push,
                    );
                }
                Command::Close { stream, .. } => self.timed_out(stream),
                Command::Hold { .. } => {}
                Command::Release { name, cause } => self.released(&name, cause),
                Command::Replicate { version } => self.replicate(version),
            }
        }
    }

    fn send(&mut self, stream: StreamId, frame: Frame, push: bool) {
        if frame.order.step == Step::Unlock && !push {
            self.check_all_updated(frame.order.version);
        }
        if matches!(frame.order.step, Step::Reset | Step::Update) {
            self.check_warm_up();
        }
        let now = self.now;
        let soon = self.soon();
        let sidecar = self.sidecar(stream);
        if sidecar.frozen && !push && frame.order.step == Step::Lock {
            sidecar.pending_since.get_or_insert(now);
        }
        sidecar.outbox.push(frame.order, frame);
        self.at(soon, SimulatedEvent::Deliver(stream));
    }

    fn timed_out(&mut self, stream: StreamId) {
        let sidecar = self.sidecar(stream);
        assert!(sidecar.frozen, "responsive stream {stream:?} was closed");
        sidecar.open = false;
        // Defer the close, as the server does, because the remaining commands refer to the current
        // state.
        self.at(self.now, SimulatedEvent::Close(stream));
    }

    /// Returns the table as the namespace would send it now.
    fn ring(&self) -> Ring {
        let types = self.namespace.hosts().table().types();
        let names = types.map(|(kind, hosts)| {
            (
                kind.into(),
                hosts.map(|address| address.name.clone()).collect(),
            )
        });
        names.collect()
    }

    /// Asserts that all sidecars have the table before any UNLOCK is sent. This rule ensures that
    /// each actor has only one owner.
    fn check_all_updated(&self, version: u64) {
        for (stream, sidecar) in self.registered().filter(|(_, sidecar)| sidecar.explicit) {
            assert_eq!(
                sidecar.updated,
                Some(version),
                "{stream:?} has not received the table"
            );
        }
    }

    /// Asserts that no table is sent until all previous hosts have reconnected or the warm-up has
    /// ended.
    fn check_warm_up(&self) {
        let (names, ends) = &self.awaited;
        let has_reconnected = |name: &String| {
            self.sidecars.values().any(|sidecar| {
                sidecar.name == *name && sidecar.since >= ends.saturating_sub(WARM_UP)
            })
        };
        let all = names
            .as_ref()
            .is_some_and(|names| names.iter().all(has_reconnected));
        assert!(
            self.now >= *ends || all,
            "a table was sent before the expected hosts reconnected"
        );
    }

    fn registered(&self) -> impl Iterator<Item = (&StreamId, &Sidecar)> {
        self.sidecars
            .iter()
            .filter(|(stream, _)| self.namespace.is_registered(**stream))
    }

    /// Asserts that no frozen stream delays the other streams for longer than the acknowledgment
    /// timeout.
    fn check_silence(&self) {
        for (stream, sidecar) in self.registered() {
            let waited = sidecar
                .pending_since
                .map_or(Duration::ZERO, |pending_since| {
                    self.now.saturating_sub(pending_since)
                });
            assert!(
                waited <= TIMEOUT,
                "the round waited {waited:?} for {stream:?}"
            );
        }
    }

    /// Returns the table that is expected for the currently open streams. A terminating host is
    /// listed only for types that have no other host.
    fn expected(&self) -> Ring {
        let mut active = Ring::new();
        let mut terminating = Ring::new();
        for sidecar in self.sidecars.values().filter(|sidecar| sidecar.open) {
            let deleted = self.deleted.contains(&sidecar.address());
            let ring = if deleted {
                &mut terminating
            } else {
                &mut active
            };
            for kind in type_names(sidecar.types) {
                ring.entry(kind).or_default().insert(sidecar.name.clone());
            }
        }
        terminating.into_iter().chain(active).collect()
    }

    pub(crate) fn check_final_state(&self) {
        let expected = self.expected();
        assert_eq!(
            self.ring(),
            expected,
            "the table does not match the open streams"
        );
        let live = self
            .sidecars
            .iter()
            .filter(|(_, sidecar)| sidecar.open && !sidecar.frozen);
        for (stream, sidecar) in live {
            assert_eq!(
                sidecar.rings.ring, expected,
                "{stream:?} has a different table"
            );
            let held = |kind: &String| sidecar.explicit && sidecar.rings.blocked.contains(kind);
            assert!(
                !expected.keys().any(held),
                "{stream:?} blocks calls forever"
            );
            assert_eq!(
                sidecar.unlocked,
                Some(self.namespace.version()),
                "{stream:?} is locked"
            );
        }
    }
}

fn sent(command: &Command, step: Step) -> Option<StreamId> {
    match command {
        Command::Send { stream, order } if order.step == step => Some(*stream),
        _ => None,
    }
}
