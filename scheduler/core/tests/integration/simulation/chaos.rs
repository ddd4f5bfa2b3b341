//! Generates random client requests and failures.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use prost::{Message, Name};
use prost_types::Any;
use trilby_scheduler_core::{
    JobMetadata, Spec, name,
    record::{
        Constant, FailurePolicy, Job, JobTargetMetadata, Policy, Target, TargetActorReminder,
        TargetJob,
    },
};

use crate::simulation::{
    jobs::RETRY,
    simulator::{CLIENTS, REPLICAS, Simulation, Task},
    store::LEASE,
};

impl Simulation {
    /// Performs one random request or injects one random failure. Then schedules the next such
    /// event.
    pub(crate) fn fail(&mut self) {
        let wait = self.draw(800);
        self.at(self.now + wait, Task::Fail);
        let replica = usize::try_from(self.draw(REPLICAS as u64)).unwrap_or_default();
        let client = usize::try_from(self.draw(CLIENTS as u64)).unwrap_or_default();
        match self.draw(42) {
            0..24 => self.put_job(replica),
            24..26 => self.delete_job(),
            26..28 => {
                self.stop_client(client);
                let back = self.now + self.draw(10_000);
                self.at(back, Task::Connect(client));
            }
            28 => self.stop_replica(replica),
            29 => {
                self.stop_replica(replica);
                self.store.revoke(replica);
                self.replicas_changed();
            }
            30..33 => self.start_replica(replica),
            33 => self.replicas[replica].frozen_until = self.now + self.draw(15_000),
            34..36 => self.replicas[replica].skew = self.draw(10_000).cast_signed() - 5_000,
            36..38 => self.store_fails_until = self.now + self.draw(5_000),
            // The partition lasts up to three times the lease duration.
            38..40 => self.replicas[replica].partitioned_until = self.now + self.draw(3 * LEASE),
            _ => self.load(replica),
        }
    }

    /// Stops injecting failures, restarts stopped replicas, and reconnects all clients.
    pub(crate) fn heal(&mut self) {
        self.store_fails_until = self.now;
        for replica in 0..REPLICAS {
            self.start_replica(replica);
            let replica = &mut self.replicas[replica];
            replica.frozen_until = replica.frozen_until.min(self.now);
            replica.skew = 0;
        }
        for client in 0..CLIENTS {
            self.stop_client(client);
            self.at(self.now, Task::Connect(client));
        }
    }

    fn delete_job(&mut self) {
        if let Some(name) = self.store.first() {
            self.store.delete(&name);
            self.jobs.replace(&name);
            self.jobs_changed();
        }
    }

    /// Stores a new job, or a new version of an existing job.
    fn put_job(&mut self, replica: usize) {
        let metadata = self.metadata();
        let number = self.draw(20);
        let name = name::compose(&metadata, &format!("job-{number}")).expect("a valid name");
        let (spec, ticks) = self.spec(&metadata, self.clock(replica));
        let partition_id = self.draw(u64::MAX);
        let job = Job::new(spec, self.clock(replica), partition_id).expect("a valid job");
        let revision = self.store.put(&name, job.encode_to_vec());
        self.jobs.put(&name, revision, ticks);
        self.jobs_changed();
    }

    fn metadata(&mut self) -> JobMetadata {
        let reminder = |actor_type: &str| {
            Target::Actor(TargetActorReminder {
                id: "id".into(),
                r#type: actor_type.into(),
            })
        };
        let target = match self.draw(4) {
            0 => reminder("free"),
            1 => reminder("limited"),
            _ => Target::Job(TargetJob {}),
        };
        JobMetadata {
            app_id: format!("app-{}", self.draw(2)),
            namespace: "ns".into(),
            target: Some(JobTargetMetadata {
                target: Some(target),
            }),
            concurrency_key: None,
        }
    }

    /// Returns a random job and the times at which it is expected to fire.
    fn spec(&mut self, metadata: &JobMetadata, now: Timestamp) -> (Spec, BTreeSet<Timestamp>) {
        let millis = |count: u64| SignedDuration::from_millis(count.cast_signed());
        let due = (self.draw(2) == 0).then(|| self.draw(10_000));
        let period = 1_000 + self.draw(3_000);
        let count = 1 + self.draw(5);
        let repeats = (due.is_some() || self.draw(2) == 0, self.draw(3) == 0);
        let first = due.unwrap_or(period);
        let (schedule, ttl, ticks) = match repeats {
            (true, true) if due.is_some() => (None, None, 1),
            (true, _) => (Some(period), None, count),
            (false, _) => (Some(period), Some(count * period), count),
        };
        let retries = Constant {
            interval: RETRY
                .try_into()
                .ok()
                .and_then(|interval: std::time::Duration| interval.try_into().ok()),
            max_retries: Some(3),
        };
        let spec = Spec {
            schedule: schedule.map(|period| format!("@every {period}ms")),
            due_time: due.map(|due| format!("{due}ms")),
            ttl: ttl.map(|ttl| format!("{ttl}ms")),
            repeats: ttl
                .is_none()
                .then_some(u32::try_from(ticks).unwrap_or_default()),
            metadata: Some(Any {
                type_url: JobMetadata::type_url(),
                value: metadata.encode_to_vec(),
            }),
            payload: None,
            failure_policy: Some(FailurePolicy {
                policy: Some(Policy::Constant(retries)),
            }),
        };
        let times = (0..ticks).map(|tick| now + millis(first + tick * period));
        (spec, times.collect())
    }
}
