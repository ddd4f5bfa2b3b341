//! A leader and a model of its store. The model checks every delivery against the stored job.

use std::collections::{BTreeMap, VecDeque};

use jiff::{SignedDuration, Timestamp};
use prost::Message;
use trilby_scheduler_core::{
    Command, Event, JobMetadata, LeaderEvent, Outcome, Ownership, Scheduler, Spec, StoredCounter,
    StoredJob, StreamId, Subscription, Trigger, Write, WriteResult,
    engine::Change,
    horizon::{IndexEntry, IndexedJob, Limits, Page, PageRequest, Position, QueueId, Read, Size},
    name,
    record::Job,
    scheduler::Decision,
};

const fn size(jobs: usize, bytes: usize) -> Size {
    Size { jobs, bytes }
}

/// Limits that a few jobs reach.
pub(super) const LIMITS: Limits = Limits {
    queue: size(6, 4_000),
    total: size(12, 8_000),
    small_queue: size(2, 1_000),
    sent_per_stream: size(3, 4_000),
    unpaced_per_stream: 3,
};

pub(super) struct Leader {
    pub(super) scheduler: Scheduler,
    pub(super) decisions: Vec<Decision>,
    pub(super) now: Timestamp,
    pub(super) stored: BTreeMap<String, IndexedJob>,
    revision: i64,
    streams: u64,
    reads: VecDeque<Read>,
    /// The pages whose jobs were found, but are not read yet.
    deferred: VecDeque<Page>,
    writes: VecDeque<Write>,
    /// The results of executed writes. They reach the scheduler later than reads and new jobs do.
    results: VecDeque<Event>,
    /// The deliveries that are not acknowledged.
    pub(super) sent: VecDeque<(StreamId, u64, Trigger)>,
}

impl Leader {
    pub(super) fn new() -> Self {
        Self::with_limits(LIMITS)
    }

    pub(super) fn with_limits(limits: Limits) -> Self {
        let mut leader = Self {
            scheduler: Scheduler::new(Ownership::Leader(limits), SignedDuration::from_mins(2)),
            now: "2026-01-01T00:00:00Z".parse().unwrap(),
            decisions: Vec::new(),
            stored: BTreeMap::new(),
            revision: 0,
            streams: 0,
            reads: VecDeque::new(),
            deferred: VecDeque::new(),
            writes: VecDeque::new(),
            results: VecDeque::new(),
            sent: VecDeque::new(),
        };
        leader.handle(Event::Leased {
            until: Timestamp::MAX,
        });
        leader.handle(LeaderEvent::Elected { is_first: true });
        leader
    }

    /// Stores a job. Returns the event that reports it.
    pub(super) fn store(
        &mut self,
        name: &str,
        (metadata, spec): (JobMetadata, Spec),
    ) -> LeaderEvent {
        self.revision += 1;
        let name = name::compose(&metadata, name).unwrap();
        let value = Job::new(spec, self.now, 7).unwrap().encode_to_vec();
        let IndexEntry { queue, due, .. } = IndexEntry::new(&name, &value, &[], self.now);
        let job = StoredJob {
            name: name.clone(),
            revision: self.revision,
            value,
            counter: None,
        };
        let job = IndexedJob { job, queue, due };
        self.stored.insert(name, job.clone());
        LeaderEvent::Indexed(job)
    }

    pub(super) fn put(&mut self, name: &str, job: (JobMetadata, Spec)) {
        let event = self.store(name, job);
        self.handle(event);
    }

    pub(super) fn open(&mut self, subscription: Subscription) -> StreamId {
        self.streams += 1;
        let stream = StreamId(self.streams);
        self.handle(Event::Opened {
            stream,
            subscription,
        });
        stream
    }

    pub(super) fn close(&mut self, stream: StreamId) {
        self.sent.retain(|(other, ..)| *other != stream);
        self.handle(Event::Closed { stream });
    }

    /// Ends the term, lets `meanwhile` change the store, and begins a new term.
    pub(super) fn reconnect(&mut self, meanwhile: impl FnOnce(&mut Self)) {
        self.handle(LeaderEvent::Resigned);
        self.reads.clear();
        self.deferred.clear();
        meanwhile(self);
        self.handle(LeaderEvent::Elected { is_first: false });
    }

    /// Acknowledges the oldest delivery, and returns the job's plain name.
    pub(super) fn acknowledge(&mut self, outcome: Outcome) -> Option<String> {
        let (stream, id, trigger) = self.sent.pop_front()?;
        self.handle(Event::Acknowledged {
            stream,
            id,
            outcome,
        });
        Some(trigger.version.name.rsplit("||").next()?.to_owned())
    }

    pub(super) fn in_memory(&self) -> u32 {
        let summaries = self.scheduler.summaries(self.now);
        summaries.values().flat_map(|all| all.jobs.values()).sum()
    }

    /// Advances the clock, and lets the store answer until the scheduler has no more requests.
    pub(super) fn wait(&mut self, seconds: i64) {
        self.now += SignedDuration::from_secs(seconds);
        for _ in 0..10_000 {
            self.fire();
            if !(self.read() || self.finish_deferred() || self.write() || self.report()) {
                return;
            }
        }
        panic!("the scheduler keeps reading");
    }

    pub(super) fn fire(&mut self) {
        let commands = self.scheduler.fire_due(self.now);
        self.execute(commands);
    }

    /// Answers the oldest read, if there is one.
    pub(super) fn read(&mut self) -> bool {
        let event = match self.reads.pop_front() {
            Some(Read::Queues(consumers)) => LeaderEvent::Queues(self.queues(&consumers)),
            Some(Read::Page(request)) => LeaderEvent::Page(self.page(request)),
            None => return false,
        };
        self.handle(event);
        self.handle(LeaderEvent::ReadTaken);
        true
    }

    /// Searches for the jobs of the oldest read if it is for a page, but does not answer it yet.
    pub(super) fn defer(&mut self) {
        if let Some(Read::Page(request)) = self.reads.front().cloned() {
            self.reads.pop_front();
            self.deferred.push_back(self.page(request));
            self.handle(LeaderEvent::ReadTaken);
        }
    }

    /// Answers the oldest deferred read with those of its jobs that are still stored.
    pub(super) fn finish_deferred(&mut self) -> bool {
        let Some(mut page) = self.deferred.pop_front() else {
            return false;
        };
        let current = |found: &IndexedJob| {
            let stored = self.stored.get(&found.job.name)?;
            (stored.job.revision == found.job.revision).then(|| stored.clone())
        };
        page.jobs = page.jobs.iter().filter_map(current).collect();
        page.was_deferred = true;
        self.handle(LeaderEvent::Page(page));
        true
    }

    /// Executes the oldest write, if there is one.
    pub(super) fn write(&mut self) -> bool {
        let Some(write) = self.writes.pop_front() else {
            return false;
        };
        let result = self.apply(&write);
        self.results.push_back(Event::Written { write, result });
        true
    }

    /// Stores the oldest write as a previous leader would have, with an earlier due time.
    pub(super) fn preempt_write(&mut self, earlier_by: SignedDuration) {
        let mut write = self.writes[0].clone();
        if let Change::Count { due, .. } = &mut write.change {
            *due -= earlier_by;
        }
        self.apply(&write);
    }

    /// Reports the result of the oldest executed write, if there is one.
    pub(super) fn report(&mut self) -> bool {
        let result = self.results.pop_front();
        result.map(|event| self.handle(event)).is_some()
    }

    pub(super) fn handle(&mut self, event: impl Into<Event>) {
        let commands = self.scheduler.handle(self.now, event.into());
        self.execute(commands);
    }

    fn execute(&mut self, commands: Vec<Command>) {
        for command in commands {
            match command {
                Command::Read(read) => self.reads.push_back(read),
                Command::Write(write) => self.writes.push_back(write),
                Command::Send {
                    stream,
                    id,
                    trigger,
                } => {
                    self.check(&trigger);
                    self.sent.push_back((stream, id, trigger));
                }
                Command::Count { .. } | Command::Gate(_) => {}
                Command::Explain(explanation) => self.decisions.push(explanation.decision),
                other => panic!("{other:?}"),
            }
        }
    }

    /// Checks that a delivery is for the stored version, is due, and overlaps no other.
    fn check(&self, trigger: &Trigger) {
        let stored = &self.stored[&*trigger.version.name];
        assert_eq!(trigger.version.revision, stored.job.revision);
        assert!(trigger.due.as_microsecond() <= stored.due);
        assert!(stored.due <= self.now.as_microsecond());
        let is_sent = self
            .sent
            .iter()
            .any(|(.., sent)| sent.version == trigger.version);
        let is_written = self
            .writes
            .iter()
            .any(|write| write.version == trigger.version);
        assert!(!is_sent && !is_written, "{trigger:?} is repeated");
    }

    fn apply(&mut self, write: &Write) -> WriteResult {
        let name = &*write.version.name;
        let stored = self.stored.get_mut(name);
        let Some(stored) = stored.filter(|it| it.job.revision == write.version.revision) else {
            return WriteResult::JobModified;
        };
        self.revision += 1;
        let revision = self.revision;
        match write.change {
            Change::Finish => drop(self.stored.remove(name)),
            Change::Count { replaces, .. }
                if replaces != stored.job.counter.as_ref().map_or(0, |it| it.revision) =>
            {
                return WriteResult::CounterModified(stored.job.counter.clone());
            }
            Change::Count { counter, due, .. } => {
                let value = counter.encode_to_vec();
                stored.job.counter = Some(StoredCounter { revision, value });
                stored.due = stored.due.max(due.as_microsecond());
            }
        }
        WriteResult::Applied { revision }
    }

    fn index(&self) -> BTreeMap<(QueueId, Position), &IndexedJob> {
        let position = |job: &IndexedJob| Position {
            due: job.due,
            revision: job.job.revision,
        };
        let jobs = self.stored.values();
        jobs.map(|job| ((job.queue.clone(), position(job)), job))
            .collect()
    }

    fn queues(&self, consumers: &[String]) -> Vec<(QueueId, Position)> {
        let mut queues: Vec<_> = self.index().into_keys().collect();
        queues.retain(|(queue, _)| consumers.iter().any(|name| name == queue.consumer()));
        queues.dedup_by_key(|(queue, _)| queue.clone());
        queues
    }

    fn page(&self, request: PageRequest) -> Page {
        let index = self.index();
        let rest = index.range((request.queue.clone(), request.from)..);
        let mut jobs = Vec::new();
        let mut bytes = 0;
        let mut next = None;
        for ((_, position), job) in rest.take_while(|((queue, _), _)| *queue == request.queue) {
            let is_full = jobs.len() >= request.max.jobs || bytes >= request.max.bytes;
            if is_full || position.due > request.until {
                next = Some(*position);
                break;
            }
            bytes += job.job.name.len() + job.job.value.len();
            jobs.push((*job).clone());
        }
        Page {
            queue: request.queue,
            from: request.from,
            jobs,
            next,
            was_deferred: false,
        }
    }
}
