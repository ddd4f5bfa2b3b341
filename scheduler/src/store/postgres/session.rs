//! The task that executes all writes, all reads of the horizon and all lease statements.
//!
//! The task uses one connection, and reports each result before it executes the next statement. The
//! dispatcher therefore sees the changes in the order in which the database has applied them.
//!
//! A statement that the server rejects had no effect, so the connection and the term continue. Only
//! a fault that affects all statements, or that leaves an outcome unknown, ends them.

use std::time::Duration;

use tokio::{
    sync::mpsc::UnboundedReceiver,
    time::{Instant, sleep_until},
};
use tokio_util::sync::CancellationToken;
use trilby_k8s::PodEvents;
use trilby_runtime::Backoff;
use trilby_scheduler_core::election::RENEW_INTERVAL;

use super::{
    batch::{self, Request},
    connection::Connection,
    database::Database,
    events::database_not_durable,
    fault::{Cause, Fault},
    leadership::Leadership,
    operation::{self, Operation, Reply},
    role::Roles,
    schema,
};
use crate::{dispatcher::DispatcherHandle, events};

/// Minimum and maximum backoff between connection attempts.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(2)];
/// Interval at which the leader checks that the database is durable.
const DURABILITY_INTERVAL: Duration = Duration::from_mins(10);

pub(super) struct Session<'s> {
    pub(super) database: &'s Database,
    pub(super) requests: &'s mut UnboundedReceiver<Request>,
    pub(super) leadership: Leadership<'s>,
    pub(super) dispatcher: DispatcherHandle,
    pub(super) roles: &'s Roles,
    pub(super) pod_events: &'s PodEvents,
    /// True if the last attempt to add a job found the disk full.
    pub(super) is_full: bool,
}

impl Session<'_> {
    /// Runs until `stopping` is canceled, and then releases the lease. Reconnects after every fault.
    pub(super) async fn run(mut self, stopping: &CancellationToken) {
        let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
        while let Some(connected) = stopping.run_until_cancelled(self.database.open()).await {
            let started = Instant::now();
            let result = match connected {
                Ok(connection) => self.serve(connection, stopping).await,
                Err(fault) => Err(fault),
            };
            let Err(fault) = result else {
                break;
            };
            self.leadership.disconnect(&fault);
            if started.elapsed() > RETRY_INTERVALS[1] {
                backoff.reset();
            }
            stopping.run_until_cancelled(backoff.wait()).await;
        }
        self.leadership.withdraw();
    }

    async fn serve(
        &mut self,
        mut connection: Connection,
        stopping: &CancellationToken,
    ) -> Result<(), Fault> {
        let mut lease_check = Instant::now();
        let mut url_check = Instant::now() + RENEW_INTERVAL;
        let mut durability_check = Instant::now();
        while !stopping.is_cancelled() {
            if lease_check <= Instant::now() {
                lease_check = Instant::now() + self.leadership.check(&connection).await?;
                // This follows a renewal, so that the watermark covers the last write.
                if url_check <= Instant::now() {
                    url_check = Instant::now() + RENEW_INTERVAL / 2;
                    self.database.check_url(&connection).await?;
                }
            }
            if durability_check <= Instant::now() && self.leadership.is_leader() {
                durability_check = Instant::now() + DURABILITY_INTERVAL;
                self.check_durability(&connection).await?;
            }
            let is_usable = self.roles.current().is_available();
            // The choice among the ready branches is random, so reads and writes take turns.
            tokio::select! {
                () = stopping.cancelled() => {}
                () = sleep_until(lease_check) => {}
                fault = connection.closed() => return Err(fault),
                Some(step) = self.leadership.next_read() => {
                    self.leadership.read(&connection, step).await?;
                }
                Some(batch) = batch::next(self.requests), if is_usable => {
                    self.commit(&connection, batch).await?;
                    if self.leadership.must_renew() {
                        lease_check = Instant::now();
                    }
                }
            }
        }
        self.leadership.hand_over(&connection).await
    }

    async fn check_durability(&self, connection: &Connection) -> Result<(), Fault> {
        match schema::durability_warning(connection).await {
            Ok(None) => {}
            Ok(Some(warning)) => database_not_durable(self.pod_events, warning),
            Err(fault) if fault.is_rejection() => self.roles.reject(&fault),
            Err(fault) => return Err(fault),
        }
        Ok(())
    }

    /// Executes a batch. After a fault, the batch may or may not have been applied.
    async fn commit(&mut self, connection: &Connection, batch: Vec<Request>) -> Result<(), Fault> {
        let operations = batch.iter().flat_map(|request| &request.operations);
        let operations: Vec<_> = operations.map(|operation| &**operation).collect();
        if operations.is_empty() {
            return Ok(());
        }
        match operation::execute(connection, self.leadership.fence(), &operations).await {
            Ok(replies) => {
                self.complete(batch, replies).await;
                Ok(())
            }
            Err(fault) => {
                for request in batch {
                    let _ = request.replies.send(Err(fault.cause.status()));
                }
                Err(fault)
            }
        }
    }

    /// Reports the changes to the dispatcher, and then answers the callers.
    async fn complete(&mut self, batch: Vec<Request>, replies: Vec<Reply>) {
        let mut replies = replies.into_iter();
        for request in batch {
            let own: Vec<_> = replies.by_ref().take(request.operations.len()).collect();
            for (operation, reply) in request.operations.iter().zip(&own) {
                self.record(operation, reply);
                if let Some(event) = operation.event(reply) {
                    self.dispatcher.send(event).await;
                }
            }
            // The caller may have given up.
            let _ = request.replies.send(Ok(own));
        }
    }

    fn record(&mut self, operation: &Operation, reply: &Reply) {
        match reply {
            Reply::Failed(fault) if fault.cause == Cause::Full => {
                let was_full = std::mem::replace(&mut self.is_full, true);
                if !was_full {
                    events::store_full(self.pod_events, &fault.to_string());
                }
            }
            Reply::Failed(fault) => self.roles.reject(fault),
            _ if reply.is_change() => {
                self.leadership.record_write();
                if operation.bytes() > 0 && std::mem::take(&mut self.is_full) {
                    events::store_recovered(self.pod_events);
                }
            }
            _ => {}
        }
    }
}
