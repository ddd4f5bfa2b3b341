//! The open streams of `WatchJobs`: which of them gets a due job, and what became of it.
//!
//! Streams that take the same jobs take turns. What a stream has not acknowledged when it ends is
//! undeliverable, and so is what has no stream. Limits of concurrency are in [`gates`].

mod gates;
mod route;
mod subscription;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use jiff::{SignedDuration, Timestamp};

pub use self::gates::GateMetric;
pub use self::subscription::{Limit, Subscription, SubscriptionError, TargetType};
use self::{
    gates::{Gates, Permit},
    route::Route,
    subscription::MAX_LIMITS,
};
use crate::{engine::Trigger, job::Outcome, membership::Partition};

/// A stream, numbered by the shell; never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(pub u64);

/// What comes of an event.
#[derive(Clone, Debug)]
pub enum Output {
    /// Send a job to a stream.
    Send {
        /// Where to.
        stream: StreamId,
        /// What the stream acknowledges it by: 1, 2, 3 and so on.
        id: u64,
        /// What.
        trigger: Trigger,
    },
    /// A delivery has ended.
    Resolved {
        /// What was delivered.
        trigger: Trigger,
        /// How it ended.
        outcome: Outcome,
        /// From when the job was handed over, with the time it waited at a gate.
        latency: SignedDuration,
    },
    /// A gate's figures have changed.
    Gate(GateMetric),
}

/// See the module's text.
#[derive(Debug, Default)]
pub struct Streams {
    share: Partition,
    open: HashMap<StreamId, Stream>,
    /// By what the names of jobs start with.
    routes: HashMap<String, Route>,
    gates: HashMap<String, Gates<Handover>>,
    outputs: Vec<Output>,
}

#[derive(Debug)]
struct Stream {
    consumers: BTreeSet<String>,
    limits: Vec<(String, Limit)>,
    last_id: u64,
    in_flight: BTreeMap<u64, (Handover, Permit)>,
}

/// A job that is due, and since when it has been here.
#[derive(Debug)]
struct Handover {
    trigger: Trigger,
    since: Timestamp,
}

// === impl Streams ===

impl Streams {
    /// Opens a stream. Returns what the names of jobs start with that it takes.
    ///
    /// # Errors
    /// If the stream must be refused.
    pub fn open(
        &mut self,
        now: Timestamp,
        stream: StreamId,
        subscription: Subscription,
    ) -> Result<BTreeSet<String>, SubscriptionError> {
        let consumers = subscription.consumers()?;
        let limits: Vec<_> = subscription.into_limits().collect();
        let limited: BTreeSet<_> = limits
            .iter()
            .map(|(consumer, _)| consumer.clone())
            .collect();
        let known = limited.iter().filter_map(|it| self.gates.get(it));
        if limits.len().max(known.map(Gates::len).sum()) > MAX_LIMITS {
            return Err(SubscriptionError::Limits);
        }
        for consumer in &consumers {
            self.routes.entry(consumer.clone()).or_default().add(stream);
        }
        for (consumer, limit) in &limits {
            let gates = self.gates.entry(consumer.clone());
            let gates = gates.or_insert_with(|| Gates::new(limit.actor_type.clone()));
            gates.add(limit);
        }
        let opened = Stream {
            consumers: consumers.clone(),
            limits,
            last_id: 0,
            in_flight: BTreeMap::new(),
        };
        self.open.insert(stream, opened);
        // It may have raised a limit.
        for consumer in limited {
            self.send_waiting(now, &consumer);
        }
        Ok(consumers)
    }

    /// How many streams are open.
    pub fn count(&self) -> usize {
        self.open.len()
    }

    /// Whether a stream takes the jobs whose names start with this.
    pub fn is_served(&self, consumer: &str) -> bool {
        self.routes.contains_key(consumer)
    }

    /// Returns true if a concurrency limit would make this job wait.
    pub fn is_throttled(&self, trigger: &Trigger) -> bool {
        let gates = self.gates.get(trigger.consumer());
        gates.is_some_and(|gates| !gates.are_open(&trigger.concurrency_key(), self.share))
    }

    /// What has come of the calls since the last time.
    pub fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.outputs)
    }

    /// Hands over a job that is due.
    pub fn deliver(&mut self, now: Timestamp, trigger: Trigger) {
        let handover = Handover {
            trigger,
            since: now,
        };
        let consumer = handover.trigger.consumer();
        if !self.is_served(consumer) {
            return self.resolve(now, handover, Outcome::Undeliverable);
        }
        let Some(gates) = self.gates.get_mut(consumer) else {
            return self.send(now, handover, Permit::default());
        };
        let consumer = consumer.to_owned();
        let key = handover.trigger.concurrency_key();
        if let Some(permit) = gates.enter(&key, self.share) {
            self.send(now, handover, permit);
        } else {
            gates.wait(key, handover);
        }
        self.report(&consumer);
    }

    /// Ends a delivery. Ignored if the stream has none with this id.
    pub fn acknowledge(&mut self, now: Timestamp, stream: StreamId, id: u64, outcome: Outcome) {
        let stream = self.open.get_mut(&stream);
        if let Some((handover, permit)) = stream.and_then(|it| it.in_flight.remove(&id)) {
            let consumer = handover.trigger.consumer().to_owned();
            self.resolve(now, handover, outcome);
            self.leave(&consumer, &permit);
            self.send_waiting(now, &consumer);
        }
    }

    /// Closes a stream: nothing is sent to it from now on, and what it has not acknowledged is
    /// undeliverable.
    pub fn close(&mut self, now: Timestamp, stream: StreamId) {
        let Some(closed) = self.open.remove(&stream) else {
            return;
        };
        for consumer in &closed.consumers {
            let route = self.routes.get_mut(consumer);
            if route.is_some_and(|route| !route.remove(stream)) {
                self.routes.remove(consumer);
            }
        }
        for (consumer, limit) in &closed.limits {
            if let Some(gates) = self.gates.get_mut(consumer) {
                gates.remove(limit);
            }
        }
        for (handover, permit) in closed.in_flight.into_values() {
            self.leave(handover.trigger.consumer(), &permit);
            self.resolve(now, handover, Outcome::Undeliverable);
        }
        let limited = closed.limits.into_iter().map(|(consumer, _)| consumer);
        let consumers: BTreeSet<_> = closed.consumers.into_iter().chain(limited).collect();
        for consumer in consumers {
            self.send_waiting(now, &consumer);
        }
    }

    /// Takes another part of each limit, since the number of replicas has changed.
    pub fn set_share(&mut self, now: Timestamp, share: Partition) {
        self.share = share;
        for consumer in self.gates.keys().cloned().collect::<Vec<_>>() {
            self.send_waiting(now, &consumer);
        }
    }

    /// Sends what waits at gates and may pass, and gives up what has no stream any more.
    fn send_waiting(&mut self, now: Timestamp, consumer: &str) {
        while let Some(gates) = self.gates.get_mut(consumer) {
            if self.routes.contains_key(consumer) {
                let Some((handover, permit)) = gates.next(self.share) else {
                    break;
                };
                self.send(now, handover, permit);
            } else {
                let Some(handover) = gates.evict() else {
                    break;
                };
                self.resolve(now, handover, Outcome::Undeliverable);
            }
        }
        self.report(consumer);
    }

    fn leave(&mut self, consumer: &str, permit: &Permit) {
        if let Some(gates) = self.gates.get_mut(consumer) {
            gates.leave(permit);
        }
    }

    fn send(&mut self, now: Timestamp, handover: Handover, permit: Permit) {
        let route = self.routes.get_mut(handover.trigger.consumer());
        let next = route.and_then(Route::next);
        let open = next.and_then(|id| Some((id, self.open.get_mut(&id)?)));
        let Some((id, stream)) = open else {
            self.leave(handover.trigger.consumer(), &permit);
            return self.resolve(now, handover, Outcome::Undeliverable);
        };
        stream.last_id += 1;
        self.outputs.push(Output::Send {
            stream: id,
            id: stream.last_id,
            trigger: handover.trigger.clone(),
        });
        stream.in_flight.insert(stream.last_id, (handover, permit));
    }

    fn resolve(&mut self, now: Timestamp, handover: Handover, outcome: Outcome) {
        self.outputs.push(Output::Resolved {
            latency: now.duration_since(handover.since),
            trigger: handover.trigger,
            outcome,
        });
    }

    /// Passes on the figures of the gates, and forgets gates that nobody needs.
    fn report(&mut self, consumer: &str) {
        if let Some(gates) = self.gates.get_mut(consumer) {
            let metrics = std::mem::take(&mut gates.metrics);
            self.outputs.extend(metrics.into_iter().map(Output::Gate));
            if gates.is_empty() {
                self.gates.remove(consumer);
            }
        }
    }
}
