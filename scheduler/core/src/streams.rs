//! Routes due jobs to the open `WatchJobs` streams, and tracks the outcome of each delivery.
//!
//! A *consumer* is an app or an actor type, identified by the name prefix of its jobs. The streams
//! of one consumer are served round-robin. A job is undeliverable if its consumer has no stream, or
//! if the stream closes before acknowledging it. Concurrency limits are enforced by [`gates`].

mod gates;
mod id;
mod interruptions;
mod route;
mod subscription;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    net::IpAddr,
    sync::Arc,
};

use jiff::{SignedDuration, Timestamp};

pub use self::gates::GateMetric;
pub use self::id::StreamId;
pub use self::subscription::{Limit, Subscription, SubscriptionError, TargetType};
use self::{
    gates::{Gates, Permit},
    interruptions::Reservation,
    route::Route,
    subscription::MAX_LIMITS,
};
use crate::{engine::Trigger, horizon::Size, job::Outcome, partition::Quorum};

/// Number of obsolete deliveries that a stream may keep in flight. A deleted reminder can still be
/// running, so its delivery keeps counting toward the concurrency limits.
const MAX_OBSOLETE: usize = 1_000;

/// An output of [`Streams`] that the caller must handle.
#[derive(Clone, Debug)]
pub enum Output {
    /// Send a job to a stream.
    Send {
        /// The destination stream.
        stream: StreamId,
        /// The delivery ID that the stream uses in its acknowledgment. Starts at 1 for each stream.
        id: u64,
        /// The job to send.
        trigger: Trigger,
    },
    /// A delivery has completed.
    Resolved {
        /// The job that the delivery was for.
        trigger: Trigger,
        /// The stream that the job was assigned to, or `None` if no stream accepted it.
        stream: Option<StreamId>,
        /// The result of the delivery.
        outcome: Outcome,
        /// Time since the job was passed to [`Streams::deliver`], including any wait caused by a
        /// concurrency limit.
        latency: SignedDuration,
    },
    /// The job with this name has begun to wait for a concurrency limit.
    Throttled(Arc<str>),
    /// A job was overwritten or deleted while it waited for a concurrency limit, and is not sent.
    Abandoned(Trigger),
    /// A metric of a concurrency limit has changed.
    Gate(GateMetric),
}

/// The open streams of one replica, with their routes and concurrency limits.
#[derive(Debug, Default)]
pub struct Streams {
    quorum: Quorum,
    open: HashMap<StreamId, Stream>,
    /// The streams of each app or actor type, keyed by the name prefix of its jobs.
    routes: HashMap<String, Route>,
    gates: HashMap<String, Gates<Handover>>,
    /// The actor types whose gates collect their jobs. See [`interruptions`].
    collecting: BTreeSet<String>,
    /// The permits of the jobs whose streams have closed, by the job's name.
    reserved: HashMap<Arc<str>, Reservation>,
    /// A stream with this much in flight gets a job only if no other stream has less.
    busy_size: Option<Size>,
    outputs: Vec<Output>,
}

#[derive(Debug)]
struct Stream {
    address: Option<IpAddr>,
    consumers: BTreeSet<String>,
    limits: Vec<(String, Limit)>,
    last_id: u64,
    in_flight: BTreeMap<u64, (Handover, Permit)>,
    /// The size of the jobs in `in_flight`.
    load: Size,
}

/// A due job and the time at which it was passed to [`Streams::deliver`].
#[derive(Debug)]
struct Handover {
    trigger: Trigger,
    since: Timestamp,
    bytes: usize,
}

// === impl Stream ===

impl Stream {
    fn complete(&mut self, id: u64) -> Option<(Handover, Permit)> {
        let (handover, permit) = self.in_flight.remove(&id)?;
        self.load.remove(handover.bytes);
        Some((handover, permit))
    }
}

// === impl Streams ===

impl Streams {
    /// Opens a stream. Returns the name prefixes of the jobs that the stream accepts, one prefix
    /// per app or actor type.
    ///
    /// # Errors
    /// Fails if the subscription lists a target type twice, matches no jobs, or exceeds the maximum
    /// number of concurrency limits.
    pub fn open(
        &mut self,
        now: Timestamp,
        stream: StreamId,
        subscription: Subscription,
    ) -> Result<BTreeSet<String>, SubscriptionError> {
        let address = subscription.address;
        let consumers = subscription.consumers()?;
        let limits: Vec<_> = subscription.into_limits().collect();
        let limited: BTreeSet<_> = limits
            .iter()
            .map(|(consumer, _)| consumer.clone())
            .collect();
        let known = limited
            .iter()
            .filter_map(|consumer| self.gates.get(consumer));
        if limits.len().max(known.map(Gates::len).sum()) > MAX_LIMITS {
            return Err(SubscriptionError::Limits);
        }
        for (consumer, limit) in &limits {
            let gates = self.gates.entry(consumer.clone());
            let gates = gates.or_insert_with(|| Gates::new(limit.actor_type.clone()));
            gates.add(limit);
        }
        for consumer in &consumers {
            if !self.is_served(consumer) {
                self.collect(consumer);
            }
            let route = self.routes.entry(consumer.clone()).or_default();
            route.add(stream, address);
        }
        let opened = Stream {
            address,
            consumers: consumers.clone(),
            limits,
            last_id: 0,
            in_flight: BTreeMap::new(),
            load: Size::default(),
        };
        self.open.insert(stream, opened);
        // The new stream may have raised a limit.
        for consumer in limited {
            self.send_waiting(now, &consumer);
        }
        Ok(consumers)
    }

    /// Avoids streams that have `size` in flight. The horizon limits the jobs in flight, so a
    /// sidecar that never responds would otherwise use up the share of the others.
    pub(crate) fn avoid_above(&mut self, size: Size) {
        self.busy_size = Some(size);
    }

    pub(crate) fn is_open(&self, stream: StreamId) -> bool {
        self.open.contains_key(&stream)
    }

    /// Returns the number of open streams.
    pub fn count(&self) -> usize {
        self.open.len()
    }

    /// Returns the number of open streams that accept the jobs of `consumer`.
    pub(crate) fn count_of(&self, consumer: &str) -> usize {
        self.routes
            .get(consumer)
            .map_or(0, |route| route.streams().len())
    }

    pub(crate) fn consumers(&self) -> impl Iterator<Item = &str> {
        self.routes.keys().map(String::as_str)
    }

    /// Returns true if at least one open stream accepts the jobs of `consumer` (an app or actor
    /// type).
    pub fn is_served(&self, consumer: &str) -> bool {
        self.routes.contains_key(consumer)
    }

    /// Removes and returns the outputs produced since the last call.
    pub fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.outputs)
    }

    /// Sends a due job to a stream, or queues the job if a concurrency limit is reached. Reports
    /// the job as undeliverable if no stream accepts it.
    pub fn deliver(&mut self, now: Timestamp, trigger: Trigger) {
        let handover = Handover {
            bytes: trigger.size(),
            trigger,
            since: now,
        };
        let consumer = handover.trigger.consumer();
        if !self.is_served(consumer) {
            return self.resolve(now, handover, None, Outcome::Undeliverable);
        }
        if let Some(reservation) = self.reserved.remove(&handover.trigger.version.name) {
            return self.send(now, handover, reservation.permit);
        }
        let Some(gates) = self.gates.get_mut(consumer) else {
            return self.send(now, handover, Permit::default());
        };
        let consumer = consumer.to_owned();
        let key = handover.trigger.concurrency_key();
        if let Some(permit) = gates.enter(&key, self.quorum.share_of(&consumer)) {
            self.send(now, handover, permit);
        } else {
            let name = handover.trigger.version.name.clone();
            self.outputs.push(Output::Throttled(name));
            gates.wait(key, handover);
        }
        self.report(&consumer);
    }

    /// Completes a delivery. Does nothing if the stream has no delivery in flight with this ID.
    pub fn acknowledge(&mut self, now: Timestamp, stream: StreamId, id: u64, outcome: Outcome) {
        let open = self.open.get_mut(&stream);
        if let Some((handover, permit)) = open.and_then(|open| open.complete(id)) {
            let consumer = handover.trigger.consumer().to_owned();
            self.resolve(now, handover, Some(stream), outcome);
            self.leave(&consumer, &permit);
            self.send_waiting(now, &consumer);
        }
    }

    /// Closes a stream, and reports its unacknowledged jobs as undeliverable. Returns the name
    /// prefixes of the jobs that the stream accepted or limited.
    pub fn close(&mut self, now: Timestamp, stream: StreamId) -> BTreeSet<String> {
        let Some(closed) = self.open.remove(&stream) else {
            return BTreeSet::new();
        };
        for consumer in &closed.consumers {
            let route = self.routes.get_mut(consumer);
            if route.is_some_and(|route| !route.remove(stream)) {
                self.routes.remove(consumer);
            }
        }
        self.avoid_sidecar(&closed);
        for (consumer, limit) in &closed.limits {
            if let Some(gates) = self.gates.get_mut(consumer) {
                gates.remove(limit);
            }
        }
        for (handover, permit) in closed.in_flight.into_values() {
            self.reserve(now, &handover.trigger, permit);
            self.resolve(now, handover, Some(stream), Outcome::Undeliverable);
        }
        let limited = closed.limits.into_iter().map(|(consumer, _)| consumer);
        let consumers: BTreeSet<_> = closed.consumers.into_iter().chain(limited).collect();
        for consumer in &consumers {
            self.send_waiting(now, consumer);
        }
        consumers
    }

    /// Forgets the waiting jobs that are obsolete. Also forgets the oldest obsolete deliveries of a
    /// stream that has more than [`MAX_OBSOLETE`] of them.
    pub(crate) fn sweep(&mut self, now: Timestamp) {
        for consumer in self.gates.keys().cloned().collect::<Vec<_>>() {
            if let Some(gates) = self.gates.get_mut(&consumer) {
                gates.retain_waiting(|Handover { trigger, .. }| {
                    let is_obsolete = trigger.is_obsolete();
                    if is_obsolete {
                        self.outputs.push(Output::Abandoned(trigger.clone()));
                    }
                    !is_obsolete
                });
            }
            self.report(&consumer);
        }
        let surplus = self.open.iter().flat_map(|(stream, open)| {
            let newest_first = open.in_flight.iter().rev();
            let obsolete = newest_first.filter(|(_, (handover, _))| handover.trigger.is_obsolete());
            obsolete.skip(MAX_OBSOLETE).map(|(id, _)| (*stream, *id))
        });
        for (stream, id) in surplus.collect::<Vec<_>>() {
            self.acknowledge(now, stream, id, Outcome::Undeliverable);
        }
    }

    /// Routes the unacknowledged jobs of a closed stream away from its sidecar.
    fn avoid_sidecar(&mut self, closed: &Stream) {
        let Some(address) = closed.address else {
            return;
        };
        let mut by_consumer: HashMap<_, Vec<_>> = HashMap::new();
        for (Handover { trigger, .. }, _) in closed.in_flight.values() {
            let jobs = by_consumer.entry(trigger.consumer()).or_default();
            jobs.push(trigger.version.name.clone());
        }
        for (consumer, jobs) in by_consumer {
            if let Some(route) = self.routes.get_mut(consumer) {
                route.avoid(address, jobs);
            }
        }
    }

    /// Sends the waiting jobs of `consumer` (an app or actor type), as far as the concurrency
    /// limits now allow. If `consumer` has no stream left, reports its waiting jobs as
    /// undeliverable.
    fn send_waiting(&mut self, now: Timestamp, consumer: &str) {
        while let Some(gates) = self.gates.get_mut(consumer) {
            if self.routes.contains_key(consumer) {
                let Some((handover, permit)) = gates.next(self.quorum.share_of(consumer)) else {
                    break;
                };
                self.send(now, handover, permit);
            } else {
                let Some(handover) = gates.evict() else {
                    break;
                };
                self.resolve(now, handover, None, Outcome::Undeliverable);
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
        let next = self.choose(&handover.trigger);
        let open = next.and_then(|id| Some((id, self.open.get_mut(&id)?)));
        let Some((id, stream)) = open else {
            self.leave(handover.trigger.consumer(), &permit);
            return self.resolve(now, handover, None, Outcome::Undeliverable);
        };
        stream.last_id += 1;
        self.outputs.push(Output::Send {
            stream: id,
            id: stream.last_id,
            trigger: handover.trigger.clone(),
        });
        stream.load.add(handover.bytes);
        stream.in_flight.insert(stream.last_id, (handover, permit));
    }

    /// Returns the stream whose turn it is, or the least loaded stream if that one is busy.
    fn choose(&mut self, trigger: &Trigger) -> Option<StreamId> {
        let route = self.routes.get_mut(trigger.consumer())?;
        let next = route.next(&trigger.version.name)?;
        let load = |id: &StreamId| self.open.get(id).map_or_default(|open| open.load);
        let is_busy = |id: &StreamId| self.busy_size.is_some_and(|size| load(id).reaches(size));
        if !is_busy(&next) {
            return Some(next);
        }
        route
            .streams()
            .min_by_key(|id| (is_busy(id), load(id).jobs))
    }

    fn resolve(
        &mut self,
        now: Timestamp,
        handover: Handover,
        stream: Option<StreamId>,
        outcome: Outcome,
    ) {
        self.outputs.push(Output::Resolved {
            latency: now.duration_since(handover.since),
            trigger: handover.trigger,
            stream,
            outcome,
        });
    }

    /// Moves the concurrency metrics of `consumer` (an actor type) to the outputs. Also removes the
    /// state of that actor type's concurrency limits if they are unused.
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
