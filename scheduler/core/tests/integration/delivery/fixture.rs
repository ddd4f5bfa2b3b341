//! A test fixture with one replica that owns all jobs.

use jiff::{SignedDuration, Timestamp};
use prost::Message;
use prost_types::Any;
use trilby_scheduler_core::{
    Command, Event, JobMetadata, Outcome, Ownership, Partition, PartitionEvent, Quorum, Scheduler,
    Spec, StoredJob, StreamId, Subscription, Trigger, Write, WriteResult, name,
    record::{Job, JobTargetMetadata, Target, TargetActorReminder, TargetJob},
    streams::{GateMetric, Limit, TargetType},
};

/// A replica and the commands that it has issued. The test can clear the recorded commands.
pub(crate) struct Fixture {
    pub(crate) scheduler: Scheduler,
    pub(crate) now: Timestamp,
    revision: i64,
    streams: u64,
    pub(crate) sent: Vec<(StreamId, u64, Trigger)>,
    pub(crate) writes: Vec<Write>,
    pub(crate) outcomes: Vec<(TargetType, Outcome)>,
    pub(crate) gates: Vec<GateMetric>,
    pub(crate) others: Vec<Command>,
}

/// Returns an app job that is due immediately.
pub(crate) fn job(app_id: &str) -> (JobMetadata, Spec) {
    due(metadata(app_id, Target::Job(TargetJob {}), None))
}

/// Returns an app job that is due immediately and then every second.
pub(crate) fn every_second(app_id: &str) -> (JobMetadata, Spec) {
    let (metadata, spec) = job(app_id);
    let schedule = Some("@every 1s".into());
    (metadata, Spec { schedule, ..spec })
}

/// Returns an actor reminder that is due immediately.
pub(crate) fn reminder(actor_type: &str, key: Option<&str>) -> (JobMetadata, Spec) {
    due(metadata("app", actor(actor_type, "id"), key))
}

/// Returns a reminder for the actor with this ID that is due immediately.
pub(crate) fn reminder_of(actor_type: &str, id: &str) -> (JobMetadata, Spec) {
    due(metadata("app", actor(actor_type, id), None))
}

fn actor(actor_type: &str, id: &str) -> Target {
    Target::Actor(TargetActorReminder {
        id: id.into(),
        r#type: actor_type.into(),
    })
}

fn metadata(app_id: &str, target: Target, key: Option<&str>) -> JobMetadata {
    JobMetadata {
        app_id: app_id.into(),
        namespace: "ns".into(),
        target: Some(JobTargetMetadata {
            target: Some(target),
        }),
        concurrency_key: key.map(Into::into),
    }
}

fn due(metadata: JobMetadata) -> (JobMetadata, Spec) {
    let spec = Spec {
        due_time: Some("0s".into()),
        metadata: Any::from_msg(&metadata).ok(),
        ..Spec::default()
    };
    (metadata, spec)
}

pub(crate) fn subscription(app_id: &str, actor_types: &[&str]) -> Subscription {
    Subscription {
        namespace: "ns".into(),
        app_id: app_id.into(),
        actor_types: actor_types.iter().map(ToString::to_string).collect(),
        ..Subscription::default()
    }
}

/// Returns a subscription to the actor type `type`, with limits as `(concurrency key, maximum)`.
pub(crate) fn limited(limits: &[(Option<&str>, u32)]) -> Subscription {
    let limits = limits.iter().map(|(name, max_concurrent)| Limit {
        actor_type: "type".into(),
        name: name.map(Into::into),
        max_concurrent: *max_concurrent,
    });
    Subscription {
        limits: limits.collect(),
        ..subscription("app", &["type"])
    }
}

impl Fixture {
    pub(crate) fn new() -> Self {
        Self::with_reminder_retry_time(SignedDuration::ZERO)
    }

    pub(crate) fn with_reminder_retry_time(time: SignedDuration) -> Self {
        let mut fixture = Self {
            scheduler: Scheduler::new(Ownership::Partitioned, time),
            now: "2026-01-01T00:00:00Z".parse().unwrap(),
            revision: 0,
            streams: 0,
            sent: Vec::new(),
            writes: Vec::new(),
            outcomes: Vec::new(),
            gates: Vec::new(),
            others: Vec::new(),
        };
        let until = fixture.now + SignedDuration::from_mins(10);
        fixture.handle(Event::Leased { until });
        fixture.load(Partition::default(), []);
        fixture
    }

    pub(crate) fn load(&mut self, part: Partition, jobs: impl IntoIterator<Item = StoredJob>) {
        self.begin_load(part);
        for job in jobs {
            self.handle(PartitionEvent::Put(job));
        }
        self.handle(PartitionEvent::Loaded);
    }

    pub(crate) fn begin_load(&mut self, part: Partition) {
        self.handle(PartitionEvent::Quorum {
            quorum: Quorum {
                partition: part,
                share: part,
                ..Quorum::default()
            },
            revision: i64::MAX,
        });
    }

    pub(crate) fn put(&mut self, name: &str, job: (JobMetadata, Spec)) -> StoredJob {
        let stored = self.store(name, job);
        self.handle(PartitionEvent::Put(stored.clone()));
        stored
    }

    /// Returns a new version of a job without reporting it to the replica.
    pub(crate) fn store(&mut self, name: &str, (metadata, spec): (JobMetadata, Spec)) -> StoredJob {
        self.revision += 1;
        let job = Job::new(spec, self.now, 7).unwrap();
        StoredJob {
            name: name::compose(&metadata, name).unwrap(),
            revision: self.revision,
            value: job.encode_to_vec(),
            counter: None,
        }
    }

    pub(crate) fn open(&mut self, subscription: Subscription) -> StreamId {
        self.streams += 1;
        let stream = StreamId(self.streams);
        self.handle(Event::Opened {
            stream,
            subscription,
        });
        stream
    }

    pub(crate) fn acknowledge(&mut self, stream: StreamId, id: u64, outcome: Outcome) {
        self.handle(Event::Acknowledged {
            stream,
            id,
            outcome,
        });
    }

    /// Reports all pending writes as successful.
    pub(crate) fn write(&mut self) {
        for write in std::mem::take(&mut self.writes) {
            self.revision += 1;
            let revision = self.revision;
            let result = WriteResult::Applied { revision };
            self.handle(Event::Written { write, result });
        }
    }

    /// Handles an event, and then fires all due jobs.
    pub(crate) fn handle(&mut self, event: impl Into<Event>) {
        let commands = self.scheduler.handle(self.now, event.into());
        self.execute(commands);
        self.wait(0);
    }

    pub(crate) fn sweep(&mut self) {
        let commands = self.scheduler.sweep(self.now);
        self.execute(commands);
    }

    pub(crate) fn wait(&mut self, seconds: i64) {
        self.now += SignedDuration::from_secs(seconds);
        while self.scheduler.wait(self.now).is_zero() {
            self.fire();
        }
    }

    pub(crate) fn fire(&mut self) {
        let commands = self.scheduler.fire_due(self.now);
        self.execute(commands);
    }

    /// Returns the stream and the plain name of each job that was sent since the last call.
    pub(crate) fn names(&mut self) -> Vec<(StreamId, String)> {
        let sent = std::mem::take(&mut self.sent).into_iter();
        let name = |trigger: Trigger| trigger.version.name.rsplit("||").next().unwrap().into();
        sent.map(|(stream, _, trigger)| (stream, name(trigger)))
            .collect()
    }

    fn execute(&mut self, commands: Vec<Command>) {
        for command in commands {
            match command {
                Command::Send {
                    stream,
                    id,
                    trigger,
                } => self.sent.push((stream, id, trigger)),
                Command::Write(write) => self.writes.push(write),
                Command::Count {
                    target, outcome, ..
                } => self.outcomes.push((target, outcome)),
                Command::Gate(metric) => self.gates.push(metric),
                other => self.others.push(other),
            }
        }
    }
}
