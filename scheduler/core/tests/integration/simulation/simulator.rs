//! Simulates the scheduler's I/O layer, store and clients on a virtual clock.

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;
use trilby_scheduler_core::{
    Command, Event, Outcome, Ownership, PartitionEvent, Quorum, Scheduler, StoredJob, StreamId,
    Subscription, Trigger, Write, WriteResult,
    etcd::membership::Replica,
    etcd::membership::Step,
    streams::{Limit, TargetType},
};

use crate::simulation::{
    Millis,
    jobs::{Delivery, Jobs},
    store::{LEASE, Store},
};

pub(crate) const REPLICAS: usize = 3;
pub(crate) const CLIENTS: usize = 3;
/// Time at which the simulation stops injecting failures.
const HEALED: Millis = 20_000;
/// Deadline by which all jobs must have finished.
const END: Millis = 90_000;

pub(crate) struct Simulation {
    random: u64,
    pub(crate) now: Millis,
    tasks: BTreeMap<(Millis, u64), Task>,
    serial: u64,
    pub(crate) store: Store,
    pub(crate) store_fails_until: Millis,
    pub(crate) replicas: Vec<SimulatedReplica>,
    /// Number of times that each client has been restarted.
    pub(crate) clients: Vec<u32>,
    streams: Vec<Stream>,
    pub(crate) jobs: Jobs,
    /// The last time at which the replicas disagreed about job ownership, or reloaded their jobs.
    unsettled: Millis,
}

/// The state of one simulated scheduler process.
pub(crate) struct SimulatedReplica {
    pub(crate) incarnation: u32,
    pub(crate) is_up: bool,
    pub(crate) frozen_until: Millis,
    /// End of this replica's network partition. Until then, the replica runs and serves its streams
    /// but cannot reach the store.
    pub(crate) partitioned_until: Millis,
    /// Offset of the replica's clock from the true time, in milliseconds.
    pub(crate) skew: i64,
    scheduler: Scheduler,
    replica: Replica,
    quorum: Option<Quorum>,
    loads: u32,
    /// Number of store log entries that the replica has seen, or `None` until all jobs are loaded.
    watched: Option<usize>,
    /// Time of the next timer wake-up.
    wake: Option<Millis>,
    /// Sequence number of the latest timer. Older timers are ignored.
    ticks: u32,
}

struct Stream {
    client: usize,
    replica: usize,
    is_open: bool,
}

pub(crate) enum Task {
    /// A task for one process of a replica. The task is postponed while the replica is frozen.
    Replica(usize, u32, ReplicaTask),
    /// A client connects to all replicas.
    Connect(usize),
    ExpireLeases,
    Fail,
}

pub(crate) enum ReplicaTask {
    Start,
    Tick(u32),
    KeepAlive,
    ReadReplicas,
    TakeStep(Step),
    Load(u32),
    Loaded(u32, Vec<StoredJob>, usize),
    Watch,
    Write(Write),
    Written(Write, WriteResult),
    Open(usize, u32),
    Close(StreamId),
    Respond(StreamId, u64, Trigger, Outcome),
}

impl SimulatedReplica {
    fn new(id: usize, uid: u64, incarnation: u32) -> Self {
        Self {
            incarnation,
            is_up: true,
            frozen_until: 0,
            partitioned_until: 0,
            skew: 0,
            scheduler: Scheduler::new(Ownership::Partitioned, jiff::SignedDuration::ZERO),
            replica: Replica::new(&id.to_string(), uid, format!("host-{id}")),
            quorum: None,
            loads: 0,
            watched: None,
            wake: None,
            ticks: 0,
        }
    }
}

impl Simulation {
    pub(crate) fn new(random: u64) -> Self {
        let replicas = (0..REPLICAS).map(|id| SimulatedReplica::new(id, id as u64, 0));
        Self {
            random,
            now: 0,
            tasks: BTreeMap::new(),
            serial: 0,
            store: Store::default(),
            store_fails_until: 0,
            replicas: replicas.collect(),
            clients: vec![0; CLIENTS],
            streams: Vec::new(),
            jobs: Jobs::default(),
            unsettled: 0,
        }
    }

    pub(crate) fn run(&mut self) {
        (0..REPLICAS).for_each(|replica| self.soon(replica, ReplicaTask::Start));
        (0..CLIENTS).for_each(|client| self.at(0, Task::Connect(client)));
        self.at(0, Task::Fail);
        while let Some(((now, _), task)) = self.tasks.pop_first() {
            self.now = now;
            let is_done = now > HEALED && self.store.is_empty();
            if is_done || now > END {
                break;
            }
            self.perform(task);
        }
        self.jobs.check_nothing_is_lost();
        assert!(self.store.is_empty(), "all jobs must have finished");
    }

    pub(crate) fn draw(&mut self, below: u64) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random % below
    }

    pub(crate) fn at(&mut self, time: Millis, task: Task) {
        self.serial += 1;
        self.tasks.insert((time, self.serial), task);
    }

    /// Schedules a task after a random network latency.
    pub(crate) fn soon(&mut self, replica: usize, task: ReplicaTask) {
        let latency = 1 + self.draw(30);
        self.after(latency, replica, task);
    }

    pub(crate) fn after(&mut self, wait: Millis, replica: usize, task: ReplicaTask) {
        let incarnation = self.replicas[replica].incarnation;
        self.at(self.now + wait, Task::Replica(replica, incarnation, task));
    }

    /// Returns the time on the replica's clock, including its skew.
    pub(crate) fn clock(&self, replica: usize) -> Timestamp {
        let millis = self.now.cast_signed() + self.replicas[replica].skew;
        Timestamp::from_millisecond(1_800_000_000_000 + millis).expect("the time must be in range")
    }

    fn perform(&mut self, task: Task) {
        match task {
            Task::Replica(replica, incarnation, task) => {
                let found = &self.replicas[replica];
                if found.incarnation != incarnation || !found.is_up {
                    return;
                }
                if found.frozen_until > self.now {
                    let later = Task::Replica(replica, incarnation, task);
                    self.at(found.frozen_until, later);
                } else {
                    self.perform_for(replica, task);
                }
            }
            Task::Connect(client) => {
                let start = self.clients[client];
                (0..REPLICAS).for_each(|id| self.soon(id, ReplicaTask::Open(client, start)));
            }
            Task::ExpireLeases => {
                if self.store.expire(self.now) {
                    self.replicas_changed();
                }
            }
            Task::Fail if self.now < HEALED => self.fail(),
            Task::Fail => self.heal(),
        }
    }

    fn perform_for(&mut self, replica: usize, task: ReplicaTask) {
        let needs_store = matches!(
            task,
            ReplicaTask::KeepAlive
                | ReplicaTask::ReadReplicas
                | ReplicaTask::TakeStep(_)
                | ReplicaTask::Load(_)
                | ReplicaTask::Watch
                | ReplicaTask::Write(_)
        );
        let partitioned_until = self.replicas[replica].partitioned_until;
        let reachable_at = self.store_fails_until.max(partitioned_until);
        if needs_store && reachable_at > self.now {
            let wait = reachable_at - self.now + self.draw(1_000);
            return self.after(wait, replica, task);
        }
        match task {
            ReplicaTask::Start => {
                self.soon(replica, ReplicaTask::ReadReplicas);
                self.after(LEASE / 3, replica, ReplicaTask::KeepAlive);
            }
            ReplicaTask::Tick(number) => self.tick(replica, number),
            ReplicaTask::KeepAlive => self.keep_alive(replica),
            ReplicaTask::ReadReplicas => self.read_replicas(replica),
            ReplicaTask::TakeStep(step) => {
                let found = &self.replicas[replica];
                let key = found.replica.key();
                let has_changed = self.store.step(self.now, key, found.incarnation, step);
                if has_changed {
                    self.renew_lease(replica);
                    self.replicas_changed();
                }
            }
            ReplicaTask::Load(load) => {
                let jobs = self.store.load();
                let log = self.store.log.len();
                self.soon(replica, ReplicaTask::Loaded(load, jobs, log));
            }
            ReplicaTask::Loaded(load, jobs, log) => self.loaded(replica, load, jobs, log),
            ReplicaTask::Watch => self.watch(replica),
            ReplicaTask::Write(write) => self.write(replica, write),
            ReplicaTask::Written(write, result) => {
                self.handle(replica, Event::Written { write, result });
            }
            ReplicaTask::Open(client, start) => self.open(replica, client, start),
            ReplicaTask::Close(stream) => self.handle(replica, Event::Closed { stream }),
            ReplicaTask::Respond(stream, id, trigger, outcome) => {
                self.respond(replica, stream, id, &trigger, outcome);
            }
        }
    }

    fn tick(&mut self, replica: usize, number: u32) {
        if self.replicas[replica].ticks != number {
            return;
        }
        self.replicas[replica].wake = None;
        let clock = self.clock(replica);
        let commands = self.replicas[replica].scheduler.fire_due(clock);
        self.execute(replica, commands);
    }

    pub(crate) fn handle(&mut self, replica: usize, event: impl Into<Event>) {
        let clock = self.clock(replica);
        let commands = self.replicas[replica].scheduler.handle(clock, event.into());
        self.execute(replica, commands);
    }

    fn execute(&mut self, replica: usize, commands: Vec<Command>) {
        for command in commands {
            match command {
                Command::Write(write) => self.soon(replica, ReplicaTask::Write(write)),
                Command::Send {
                    stream,
                    id,
                    trigger,
                } => self.deliver(replica, stream, id, trigger),
                Command::Reject { error, .. } => panic!("{error}"),
                Command::Skip { name, error } => panic!("{name}: {error}"),
                Command::Read(read) => panic!("only a leader reads: {read:?}"),
                Command::Count { .. } | Command::Gate(_) | Command::Explain(_) => {}
            }
        }
        let clock = self.clock(replica);
        // Rounded up, as Tokio's timer does. The virtual clock would otherwise stand still.
        let wait = self.replicas[replica].scheduler.wait(clock);
        let wait = wait.as_nanos().div_ceil(1_000_000);
        let wake = self.now + Millis::try_from(wait).expect("the wait is at most one second");
        let found = &mut self.replicas[replica];
        if found.wake.is_none_or(|earlier| wake < earlier) {
            found.wake = Some(wake);
            found.ticks += 1;
            let number = found.ticks;
            self.after(wake - self.now, replica, ReplicaTask::Tick(number));
        }
    }

    fn write(&mut self, replica: usize, write: Write) {
        let changes = self.store.log.len();
        let result = self.store.write(&write);
        if self.store.log.len() > changes {
            self.jobs_changed();
        }
        match self.draw(20) {
            // The response is lost, so the shell repeats the write.
            0 => self.after(1_000, replica, ReplicaTask::Write(write)),
            1 => self.after(3_000, replica, ReplicaTask::Written(write, result)),
            _ => self.soon(replica, ReplicaTask::Written(write, result)),
        }
    }
}

// Membership

impl Simulation {
    pub(crate) fn replicas_changed(&mut self) {
        (0..REPLICAS).for_each(|replica| self.soon(replica, ReplicaTask::ReadReplicas));
    }

    fn keep_alive(&mut self, replica: usize) {
        let found = &self.replicas[replica];
        let key = found.replica.key();
        let is_leased = self.store.keep_alive(self.now, key, found.incarnation);
        if is_leased {
            self.renew_lease(replica);
        } else if found.quorum.is_some() {
            self.lose_quorum(replica);
        }
        self.soon(replica, ReplicaTask::ReadReplicas);
        self.after(LEASE / 3, replica, ReplicaTask::KeepAlive);
    }

    fn renew_lease(&mut self, replica: usize) {
        self.at(self.now + LEASE, Task::ExpireLeases);
        let until = self.clock(replica) + Duration::from_millis(LEASE);
        self.handle(replica, Event::Leased { until });
    }

    fn read_replicas(&mut self, replica: usize) {
        let found = &mut self.replicas[replica];
        let step = found.replica.next_step(&self.store.replicas());
        match step.expect("all leadership keys must be valid") {
            Step::Quorum(quorum) if found.quorum.as_ref() == Some(&quorum) => {}
            Step::Quorum(quorum) => {
                found.quorum = Some(quorum);
                self.load(replica);
            }
            step => {
                self.lose_quorum(replica);
                self.soon(replica, ReplicaTask::TakeStep(step));
            }
        }
    }

    fn lose_quorum(&mut self, replica: usize) {
        let found = &mut self.replicas[replica];
        found.quorum = None;
        found.watched = None;
        self.handle(replica, PartitionEvent::QuorumLost);
    }

    /// Reloads a replica's jobs, after a new quorum or a broken watch.
    pub(crate) fn load(&mut self, replica: usize) {
        let found = &mut self.replicas[replica];
        found.loads += 1;
        found.watched = None;
        let loads = found.loads;
        if let Some(quorum) = found.quorum.clone() {
            self.unsettled = self.now;
            self.handle(
                replica,
                PartitionEvent::Quorum {
                    quorum,
                    revision: i64::MAX,
                },
            );
            self.soon(replica, ReplicaTask::Load(loads));
        }
    }

    fn loaded(&mut self, replica: usize, load: u32, jobs: Vec<StoredJob>, log: usize) {
        let found = &mut self.replicas[replica];
        if found.loads != load || found.quorum.is_none() {
            return;
        }
        found.watched = Some(log);
        for job in jobs {
            self.handle(replica, PartitionEvent::Put(job));
        }
        self.handle(replica, PartitionEvent::Loaded);
        self.watch(replica);
    }

    pub(crate) fn jobs_changed(&mut self) {
        (0..REPLICAS).for_each(|replica| self.soon(replica, ReplicaTask::Watch));
    }

    fn watch(&mut self, replica: usize) {
        let Some(watched) = self.replicas[replica].watched else {
            return;
        };
        self.replicas[replica].watched = Some(self.store.log.len());
        let changes: Vec<_> = self.store.log.iter().skip(watched).cloned().collect();
        for (name, job) in changes {
            let event = job.map_or(Event::Deleted { name }, |job| {
                PartitionEvent::Put(job).into()
            });
            self.handle(replica, event);
        }
    }

    /// Returns true if each job has exactly one owner and all replicas agree on the assignment.
    fn is_settled(&self) -> bool {
        let keys = self.store.replicas().len() as u64;
        let up = || self.replicas.iter().filter(|replica| replica.is_up);
        up().count() as u64 == keys
            && up().all(|replica| {
                let quorum = replica.quorum.as_ref();
                replica.frozen_until.max(replica.partitioned_until) <= self.now
                    && replica.watched.is_some()
                    && quorum.is_some_and(|quorum| quorum.partition.count == keys)
            })
    }
}

// Clients

impl Simulation {
    fn open(&mut self, replica: usize, client: usize, start: u32) {
        if self.clients[client] != start {
            return;
        }
        let stream = StreamId(self.streams.len() as u64);
        self.streams.push(Stream {
            client,
            replica,
            is_open: true,
        });
        let limit = Limit {
            actor_type: "limited".into(),
            name: None,
            max_concurrent: 4,
        };
        let subscription = Subscription {
            namespace: "ns".into(),
            app_id: format!("app-{}", client % 2),
            address: Some([10, 0, 0, u8::try_from(client).unwrap()].into()),
            accept: vec![TargetType::ActorReminder, TargetType::Job],
            actor_types: vec!["free".into(), "limited".into()],
            limits: vec![limit],
        };
        self.handle(
            replica,
            Event::Opened {
                stream,
                subscription,
            },
        );
    }

    /// Stops a client. Each replica closes the client's stream after a random delay.
    pub(crate) fn stop_client(&mut self, client: usize) {
        self.clients[client] += 1;
        for index in 0..self.streams.len() {
            let stream = &mut self.streams[index];
            if stream.client == client && stream.is_open {
                stream.is_open = false;
                let replica = stream.replica;
                let wait = self.draw(8_000);
                self.after(wait, replica, ReplicaTask::Close(StreamId(index as u64)));
            }
        }
    }

    fn deliver(&mut self, replica: usize, stream: StreamId, id: u64, trigger: Trigger) {
        // The clock may be set back while a reminder waits for its turn.
        let has_waited = trigger.version.name.contains("limited");
        let is_due = trigger.due <= self.clock(replica);
        assert!(is_due || has_waited, "{:?} is early", trigger.version);
        let found = &self.replicas[replica];
        let key = found.replica.key();
        let incarnation = found.incarnation;
        let is_leased = self.store.is_leased(self.now, key, incarnation);
        let was_set = found.skew != 0 || self.now >= HEALED;
        assert!(is_leased || was_set, "{key} fires without a lease");
        if !self.is_settled() {
            self.unsettled = self.now;
        }
        let delivery = Delivery {
            at: self.now,
            replica,
            stream,
            is_acknowledged: false,
        };
        let before = self.jobs.deliver(&trigger, delivery);
        if let Some(before) = before {
            let was_closed = !before.is_acknowledged && !self.is_open(before.stream);
            let is_allowed = was_closed || self.unsettled >= before.at;
            let version = &trigger.version;
            let now = self.now;
            assert!(
                is_allowed,
                "{version:?} was delivered again at {now}, after {before:?}"
            );
        }
        let outcome = match self.draw(20) {
            // The client never responds.
            0 if self.now < HEALED => return,
            1..4 => Outcome::Failed,
            _ => Outcome::Success,
        };
        self.soon(replica, ReplicaTask::Respond(stream, id, trigger, outcome));
    }

    fn respond(
        &mut self,
        replica: usize,
        stream: StreamId,
        id: u64,
        trigger: &Trigger,
        outcome: Outcome,
    ) {
        if self.is_open(stream) {
            let receiver = (replica, self.clock(replica));
            self.jobs.respond(trigger, receiver, stream, outcome);
            let event = Event::Acknowledged {
                stream,
                id,
                outcome,
            };
            self.handle(replica, event);
        }
    }

    fn is_open(&self, stream: StreamId) -> bool {
        let index = usize::try_from(stream.0).expect("the stream ID must fit in usize");
        self.streams[index].is_open
    }

    /// Stops a replica's process and closes its streams.
    pub(crate) fn stop_replica(&mut self, replica: usize) {
        self.replicas[replica].is_up = false;
        let streams = self.streams.iter_mut();
        for stream in streams.filter(|stream| stream.replica == replica) {
            stream.is_open = false;
        }
    }

    pub(crate) fn start_replica(&mut self, replica: usize) {
        if !self.replicas[replica].is_up {
            let incarnation = self.replicas[replica].incarnation + 1;
            let uid = self.draw(u64::MAX);
            self.replicas[replica] = SimulatedReplica::new(replica, uid, incarnation);
            self.soon(replica, ReplicaTask::Start);
            for client in 0..CLIENTS {
                self.soon(replica, ReplicaTask::Open(client, self.clients[client]));
            }
        }
    }
}
