//! The namespace of one leader after another, and everything that happens to it, in an order that
//! a seed decides.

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
use crate::sidecar::{Frame, Ring, Sidecar, type_names};

/// What a stream may leave unanswered.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(4);
/// The longest way of a message, one way. Three steps there and back, twice (a round begun anew
/// late), stay within a timeout.
pub(crate) const LATENCY: u64 = 150;
/// How long an unreachable host is held.
pub(crate) const HOLD_TIMEOUT: Duration = Duration::from_mins(1);
/// How long a new leader waits for the hosts of the last.
const WARM_UP: Duration = Duration::from_secs(2);
/// The longest way back of a sidecar to a new leader.
const MAX_RECONNECT_DELAY: u64 = 750;

/// An action of the schedule. A number selects one of the open streams.
#[derive(Clone, Debug)]
pub(crate) enum Action {
    Join {
        explicit: bool,
        types: u8,
    },
    Leave(u64),
    Report(u64, u8),
    Freeze(u64),
    /// The pod of a sidecar is being deleted; the sidecar goes on for now.
    Delete(u64),
    /// A sidecar is back on a new stream before the old one is known to be gone.
    Reconnect(u64),
    /// Another replica leads.
    Elect,
    /// A sidecar is cut off from placement and keeps running.
    CutOff(u64),
    /// The leader freezes with its streams open, and another replica leads.
    FreezeLeader,
    /// The leader is cut off from its peers, and then freezes.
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
    Return {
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
    /// Whether the server keeps the namespace.
    is_open: bool,
    replicas: Replicas,
    /// How often two sidecars would have activated the same actor. `None` disables this check,
    /// whose cost is quadratic in the number of sidecars.
    pub(crate) conflicts: Option<usize>,
    /// Addresses of pods that are being deleted.
    deleted: BTreeSet<IpAddr>,
    pub(crate) now: Duration,
    /// The hosts that the leader waits for, if known, and until when.
    awaited: (Option<BTreeSet<String>>, Duration),
    /// Streams that the server considers open; without any it drops the namespace.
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
            assert!(self.now <= end, "no rest after {end:?}");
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
                SimulatedEvent::Return {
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

    /// The next thing to happen, with the clock set to it.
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
        assert!(self.namespace.version() >= before, "a version went back");
        // Sometimes more is at hand before the shell finds its mailbox empty.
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
        (sidecar.open, sidecar.serves) = (false, false);
        let returns = sidecar.returns();
        let (back, noticed) = (self.soon(), self.soon());
        self.at(back, returns);
        self.at(noticed, SimulatedEvent::Close(stream));
    }

    pub(crate) fn sidecar(&mut self, stream: StreamId) -> &mut Sidecar {
        self.sidecars
            .get_mut(&stream)
            .expect("streams are never forgotten here")
    }

    fn join(&mut self, name: String, explicit: bool, types: u8) {
        let stream = StreamId(self.sidecars.len() as u64);
        let before = self.sidecars.values().rfind(|it| it.name == name);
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
        (sidecar.open, sidecar.serves) = (false, false);
        self.closed(stream);
    }

    /// The server notices that a stream is gone.
    fn closed(&mut self, stream: StreamId) {
        self.served.remove(&stream);
        self.event(Event::Closed { stream });
    }

    /// Only clients that say so can report at any time.
    fn report(&mut self, stream: StreamId, types: u8) {
        if self.sidecar(stream).explicit {
            self.sidecar(stream).types = types;
            let host = self.sidecar(stream).host();
            self.say(stream, host);
        }
    }

    fn say(&mut self, stream: StreamId, host: Host) {
        let soon = self.soon();
        self.sidecar(stream).sent.push_back(host);
        self.at(soon, SimulatedEvent::Arrive(stream));
    }

    /// A stream keeps the order of its messages, and is not read before it is registered.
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
            // Said before it froze, but an answer: its timeout runs from the next LOCK.
            self.sidecar(stream).asked = None;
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
        let (explicit, step) = (sidecar.explicit, frame.order.step);
        if let Some(answer) = sidecar.handle_order(frame) {
            if step == Step::Unlock {
                self.count_conflicts(stream);
            }
            // An answer that says what it answers may come twice.
            if explicit && self.draw(8) == 0 {
                self.say(stream, answer.clone());
            }
            self.say(stream, answer);
        }
    }

    fn execute(&mut self, commands: Vec<Command>) {
        let ring = self.ring();
        let pushed: BTreeSet<_> = commands
            .iter()
            .filter_map(|c| sent(c, Step::Unlock))
            .collect();
        let locked: BTreeSet<_> = commands
            .iter()
            .filter_map(|c| sent(c, Step::Lock))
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
        let (now, soon) = (self.now, self.soon());
        let sidecar = self.sidecar(stream);
        if sidecar.frozen && !push && frame.order.step == Step::Lock {
            sidecar.asked.get_or_insert(now);
        }
        sidecar.outbox.push(frame.order, frame);
        self.at(soon, SimulatedEvent::Deliver(stream));
    }

    fn timed_out(&mut self, stream: StreamId) {
        let sidecar = self.sidecar(stream);
        assert!(sidecar.frozen, "{stream:?} answered and was closed");
        sidecar.open = false;
        // Later, as in the server: the remaining commands belong to the present state.
        self.at(self.now, SimulatedEvent::Close(stream));
    }

    /// The table as the namespace would send it now.
    fn ring(&self) -> Ring {
        let types = self.namespace.hosts().table().types();
        let names =
            types.map(|(kind, hosts)| (kind.into(), hosts.map(|a| a.name.clone()).collect()));
        names.collect()
    }

    /// One owner per actor: no UNLOCK before all sidecars have the table.
    fn check_all_updated(&self, version: u64) {
        for (stream, sidecar) in self.registered().filter(|(_, sidecar)| sidecar.explicit) {
            assert_eq!(
                sidecar.updated,
                Some(version),
                "{stream:?} has not got the table"
            );
        }
    }

    /// No table before all earlier hosts have reconnected, or the warm-up has ended.
    fn check_warm_up(&self) {
        let (names, ends) = &self.awaited;
        let back = |name: &String| {
            self.sidecars
                .values()
                .any(|it| it.name == *name && it.since >= ends.saturating_sub(WARM_UP))
        };
        let all = names.as_ref().is_some_and(|names| names.iter().all(back));
        assert!(self.now >= *ends || all, "a table without those expected");
    }

    fn registered(&self) -> impl Iterator<Item = (&StreamId, &Sidecar)> {
        self.sidecars
            .iter()
            .filter(|(stream, _)| self.namespace.is_registered(**stream))
    }

    /// No frozen stream holds the others longer than its timeout.
    fn check_silence(&self) {
        for (stream, sidecar) in self.registered() {
            let waited = sidecar
                .asked
                .map_or(Duration::ZERO, |asked| self.now.saturating_sub(asked));
            assert!(
                waited <= TIMEOUT,
                "{stream:?} was waited for during {waited:?}"
            );
        }
    }

    /// All open streams; of those that are being deleted only where there are no others.
    fn expected(&self) -> Ring {
        let (mut active, mut terminating) = (Ring::new(), Ring::new());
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
            "the table is not that of the open streams"
        );
        let live = self
            .sidecars
            .iter()
            .filter(|(_, sidecar)| sidecar.open && !sidecar.frozen);
        for (stream, sidecar) in live {
            assert_eq!(sidecar.rings.ring, expected, "{stream:?} has another table");
            let held = |kind: &String| sidecar.explicit && sidecar.rings.blocked.contains(kind);
            assert!(
                !expected.keys().any(held),
                "{stream:?} holds calls back for ever"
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
