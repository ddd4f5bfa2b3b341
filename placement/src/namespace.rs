//! The task of one namespace. It passes stream messages to the state machine in
//! `trilby-placement-core`, and executes the resulting commands.

use std::{collections::HashMap, sync::Arc};

use tokio::{
    sync::mpsc,
    time::{Instant, timeout_at},
};
use tonic::Status;
use tracing::Instrument;
use trilby_k8s::PodEvents;
use trilby_placement_core::{
    Command, Event, MESSAGE_LIMIT, Namespace, Now, Order, StateTable, Step, StreamId,
};

use crate::{
    frame_cache::{FrameCache, Recipient},
    held_hosts::HeldHosts,
    send_queue::SendQueue,
    shared::{Config, Message, Shared},
    table_log::TableLog,
    wire::Frames,
};

pub(crate) struct Task {
    name: String,
    /// The value of the registry's `epoch` counter when the namespace was opened.
    epoch: u64,
    shared: Arc<Shared>,
    messages: mpsc::UnboundedReceiver<Message>,
    held: HeldHosts,
    queues: HashMap<StreamId, Arc<SendQueue>>,
    core: Namespace,
    log: Option<TableLog>,
    frames: FrameCache,
    started: Instant,
    stopped: bool,
}

/// The maximum number of messages that are handled before `flush` is called on the state machine.
const MAX_BATCH: usize = 256;

// === impl Task ===

impl Task {
    pub(crate) fn new(
        name: String,
        epoch: u64,
        core: Namespace,
        shared: Arc<Shared>,
        messages: mpsc::UnboundedReceiver<Message>,
    ) -> Self {
        Self {
            held: HeldHosts::new(name.clone(), Arc::clone(&shared)),
            name,
            epoch,
            shared,
            messages,
            queues: HashMap::new(),
            log: TableLog::if_enabled(&core),
            core,
            frames: FrameCache::default(),
            started: Instant::now(),
            stopped: false,
        }
    }

    /// Runs until the task is stopped, or until the namespace has no streams and no unreachable
    /// hosts that keep their actors.
    pub(crate) async fn run(self, events: PodEvents) {
        let span = tracing::info_span!("disseminate", namespace = self.name);
        self.serve(events).instrument(span).await;
    }

    async fn serve(mut self, events: PodEvents) {
        let mut batch = Vec::new();
        while self.receive(&mut batch).await {
            let counts = self.core.counts();
            batch
                .drain(..)
                .for_each(|message| self.handle_message(message));
            self.flush();
            self.held.report(&events);
            if self.core.counts() != counts {
                self.shared
                    .config
                    .gauges
                    .count(&self.name, self.core.counts());
            }
            let is_unused = self.queues.is_empty() && !self.core.awaits_hosts();
            if self.stopped || (is_unused && self.shared.close_unused(&self.name, self.epoch)) {
                return;
            }
        }
    }

    /// Waits for one of three events: messages arrive, an unreachable host is confirmed to have
    /// stopped, or the state machine's deadline passes. Returns false if the channel is closed.
    async fn receive(&mut self, batch: &mut Vec<Message>) -> bool {
        let messages = async {
            tokio::select! {
                count = self.messages.recv_many(batch, MAX_BATCH) => count != 0,
                name = self.held.next_gone() => {
                    batch.push(Message::Event(Event::Gone { name }));
                    true
                }
            }
        };
        match self.core.deadline() {
            Some(deadline) => timeout_at(self.started + deadline, messages).await != Ok(false),
            None => messages.await,
        }
    }

    fn now(&self) -> Now {
        self.started.elapsed()
    }

    fn handle_message(&mut self, message: Message) {
        match message {
            Message::Opened {
                stream,
                mut host,
                queue,
            } => {
                host.lease = self.shared.lease_of(&self.name, &host.name);
                self.queues.insert(stream, queue);
                self.event(Event::Opened { stream, host });
            }
            Message::Received {
                stream,
                host,
                _permit,
            } => {
                self.event(Event::Received { stream, host });
            }
            Message::Ended { stream, is_lost } => {
                self.queues.remove(&stream);
                self.event(if is_lost {
                    Event::Lost { stream }
                } else {
                    Event::Closed { stream }
                });
            }
            Message::Event(event) => self.event(event),
            // The receiver may have been dropped.
            Message::State(reply) => drop(reply.send(StateTable::from(&self.core))),
            Message::Stop(status) => self.stop(&status),
        }
    }

    fn event(&mut self, event: Event) {
        if let Some(log) = &mut self.log {
            log.event(&event);
        }
        let commands = self.core.handle(self.now(), event);
        self.execute(commands);
    }

    /// Handles the messages that are already queued. Messages that arrive later are left in the
    /// queue, so that a client cannot postpone a deadline by sending continuously.
    fn handle_queued_messages(&mut self) {
        for _ in 0..self.messages.len() {
            if let Ok(message) = self.messages.try_recv() {
                self.handle_message(message);
            }
        }
    }

    /// Finishes a batch of messages. If a deadline has passed, queued acknowledgments are handled
    /// first. This avoids closing streams that responded in time.
    fn flush(&mut self) {
        let now = self.now();
        if self.core.deadline().is_some_and(|deadline| deadline <= now) {
            self.handle_queued_messages();
            let commands = self.core.tick(now);
            self.execute(commands);
        }
        let commands = self.core.flush(now);
        self.execute(commands);
    }

    fn execute(&mut self, commands: Vec<Command>) {
        if let Some(log) = &mut self.log {
            log.commands(&commands, &self.core);
        }
        for command in commands {
            match command {
                Command::Send { stream, order } => self.send(stream, order),
                Command::Close { stream, timeout } => {
                    tracing::warn!("closing unresponsive stream: {timeout}");
                    if let Some(queue) = self.queues.remove(&stream) {
                        queue.end(Status::deadline_exceeded(timeout.to_string()));
                    }
                }
                Command::Hold {
                    name,
                    is_verified,
                    is_lost: true,
                } => self.held.hold(name, is_verified),
                Command::Hold {
                    name, is_verified, ..
                } => self.held.watch(name, is_verified),
                Command::Release { name, cause } => self.held.release(name, cause),
                Command::Replicate { version } => {
                    let rings = Arc::clone(self.core.settled());
                    self.shared
                        .replicate(&self.name, self.epoch, rings, version);
                }
            }
        }
    }

    fn send(&mut self, stream: StreamId, order: Order) {
        let Some(queue) = self.queues.get(&stream) else {
            return;
        };
        let recipient = Recipient {
            accepts_gzip: queue.accepts_gzip(),
            has_lease: self.core.has_lease(stream),
        };
        let config = &self.shared.config;
        let hosts = self.core.hosts();
        let encode = |order: Order| {
            let frames = Frames::new(order, hosts.table(), config.replication_factor);
            if order.step == Step::Update {
                report_table_size(config, &self.name, frames.uncompressed_len());
            }
            frames
        };
        let bytes = self
            .frames
            .bytes(order, hosts.revision(), recipient, encode);
        queue.send(order, bytes);
    }

    fn stop(&mut self, status: &Status) {
        self.stopped = true;
        if let Some(log) = &mut self.log {
            log.stop(status.message());
        }
        for (_, queue) in self.queues.drain() {
            queue.end(status.clone());
        }
    }
}

/// Updates the table size gauge, and logs if the table is near or above the limit. A sidecar that
/// receives an oversized table closes its stream, reconnects, and receives the same table again.
fn report_table_size(config: &Config, namespace: &str, bytes: usize) {
    config.gauges.table(namespace, bytes);
    let limit = MESSAGE_LIMIT;
    match TableSize::of(bytes) {
        TableSize::Ok => {}
        TableSize::NearLimit => tracing::warn!(
            bytes,
            limit,
            "the actor table is close to the size limit of sidecars; spread apps across more \
             namespaces"
        ),
        TableSize::TooBig => tracing::error!(
            bytes,
            limit,
            "the actor table exceeds the size limit of sidecars, so they cannot receive it"
        ),
    }
}

/// The size of a table relative to the message size limit of sidecars.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TableSize {
    Ok,
    /// Above three quarters of the limit.
    NearLimit,
    TooBig,
}

// === impl TableSize ===

impl TableSize {
    fn of(bytes: usize) -> Self {
        if bytes > MESSAGE_LIMIT {
            Self::TooBig
        } else if bytes > MESSAGE_LIMIT / 4 * 3 {
            Self::NearLimit
        } else {
            Self::Ok
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use futures::future::join_all;
    use tokio::{
        task::{JoinError, JoinSet, unconstrained},
        time::advance,
    };
    use tokio_util::sync::CancellationToken;
    use trilby_placement_core::Host;

    use super::*;
    use crate::{LeaderLease, Namespaces, Supervisor, namespaces::Membership, shared::test_config};

    #[test]
    fn warns_before_a_table_is_too_big() {
        let mebibyte = 1 << 20;
        let sizes = [
            3 * mebibyte,
            3 * mebibyte + 1,
            4 * mebibyte,
            4 * mebibyte + 1,
        ]
        .map(TableSize::of);
        assert_eq!(
            sizes,
            [
                TableSize::Ok,
                TableSize::NearLimit,
                TableSize::NearLimit,
                TableSize::TooBig
            ]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn queued_acknowledgments_are_handled_before_the_timeout() {
        let (namespaces, supervisor) = Namespaces::new(test_config(LeaderLease::unlimited()));
        let _supervisor = run(supervisor);
        let join = |entities: &[&str]| {
            let host = Host {
                entities: entities.iter().map(ToString::to_string).collect(),
                ..Host::default()
            };
            let queue = Arc::new(SendQueue::new(false));
            namespaces.join(host, queue).unwrap()
        };
        let mut members: Vec<_> = (0..2 * MAX_BATCH).map(|_| join(&[])).collect();
        members.push(join(&["counter"]));
        namespaces.state().await;

        let acknowledge =
            async |member: &mut Membership| member.send(Host::default()).await.unwrap();
        // `unconstrained` keeps this task from yielding, so the acknowledgments pile up in the
        // mailbox.
        unconstrained(join_all(members.iter_mut().map(acknowledge))).await;
        advance(namespaces.config().settings.timeout).await;

        let state = namespaces.state().await;
        assert_eq!(
            state.tables[""].hosts.len(),
            1,
            "the host's stream must not be closed"
        );
    }

    fn run(supervisor: Supervisor) -> JoinSet<Result<(), JoinError>> {
        let mut tasks = JoinSet::new();
        tasks.spawn(supervisor.run(CancellationToken::new()));
        tasks
    }

    /// Checks that all streams share one encoded copy of the table. Dapr's implementation builds
    /// and encodes the table separately for each stream.
    #[tokio::test]
    async fn all_streams_share_the_same_bytes() {
        let (namespaces, supervisor) = Namespaces::new(test_config(LeaderLease::unlimited()));
        let _supervisor = run(supervisor);
        let queues = [(); 2].map(|()| Arc::new(SendQueue::new(true)));
        let join = |queue| namespaces.join(Host::default(), Arc::clone(queue));
        let _members = queues.each_ref().map(|queue| join(queue).unwrap());
        for step in ["lock", "update", "unlock"] {
            let next = async |queue: &SendQueue| poll_fn(|context| queue.poll_frame(context)).await;
            let one = next(&queues[0]).await;
            let other = next(&queues[1]).await;
            assert_eq!(one.as_ptr(), other.as_ptr(), "{step}");
        }
    }
}
