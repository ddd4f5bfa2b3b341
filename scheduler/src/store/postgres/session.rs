//! The task that executes all writes, all reads of the horizon and all lease statements.
//!
//! The task uses one connection, and reports each result before it executes the next statement. The
//! dispatcher therefore sees the changes in the order in which the database has applied them.

use std::time::Duration;

use tokio::{
    sync::mpsc::UnboundedReceiver,
    time::{Instant, sleep_until},
};
use tokio_util::sync::CancellationToken;
use trilby_k8s::PodEvents;
use trilby_runtime::Backoff;

use super::{
    batch::{self, Request},
    connection::{Connection, Connector},
    fault::{Cause, Fault},
    leadership::Leadership,
    operation::{self, Reply},
    rows, schema,
};
use crate::{dispatcher::DispatcherHandle, events};

/// Minimum and maximum backoff between connection attempts.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(2)];
/// Interval at which the leader checks that the database is durable.
const DURABILITY_INTERVAL: Duration = Duration::from_mins(10);

pub(super) struct Session<'s> {
    pub(super) connector: &'s Connector,
    pub(super) requests: &'s mut UnboundedReceiver<Request>,
    pub(super) leadership: Leadership<'s>,
    pub(super) dispatcher: DispatcherHandle,
    pub(super) pod_events: &'s PodEvents,
    /// True if the last attempt to add a job found the disk full.
    pub(super) is_full: bool,
}

impl Session<'_> {
    /// Runs until `stopping` is canceled, and then releases the lease. Reconnects after every fault.
    pub(super) async fn run(mut self, stopping: &CancellationToken) {
        let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
        while let Some(connected) = stopping.run_until_cancelled(connect(self.connector)).await {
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
        let mut durability_check = Instant::now();
        while !stopping.is_cancelled() {
            if lease_check <= Instant::now() {
                lease_check = Instant::now() + self.leadership.check(&connection).await?;
            }
            if durability_check <= Instant::now() && self.leadership.fence().epoch.is_some() {
                durability_check = Instant::now() + DURABILITY_INTERVAL;
                if let Some(warning) = schema::durability_warning(&connection).await? {
                    events::database_not_durable(self.pod_events, warning);
                }
            }
            // The choice among the ready branches is random, so reads and writes take turns.
            tokio::select! {
                () = stopping.cancelled() => {}
                () = sleep_until(lease_check) => {}
                fault = connection.closed() => return Err(fault),
                Some(read) = self.leadership.next_read() => {
                    self.dispatcher.send(rows::read(&connection, read).await?).await;
                }
                Some(batch) = batch::next(self.requests) => self.commit(&connection, batch).await?,
            }
        }
        self.leadership.hand_over(&connection).await
    }

    /// Executes a batch. After a fault, the batch may or may not have been applied.
    async fn commit(&mut self, connection: &Connection, batch: Vec<Request>) -> Result<(), Fault> {
        match self.execute(connection, &batch).await {
            Ok(replies) => self.complete(batch, replies).await,
            Err(fault) if fault.cause == Cause::Full => {
                return self.commit_separately(connection, batch).await;
            }
            Err(fault) => {
                for request in batch {
                    let _ = request.replies.send(Err(fault.cause.status()));
                }
                return Err(fault);
            }
        }
        Ok(())
    }

    /// Executes each request in its own transaction, so that jobs can finish and be deleted while
    /// the disk has no room for new ones.
    async fn commit_separately(
        &mut self,
        connection: &Connection,
        batch: Vec<Request>,
    ) -> Result<(), Fault> {
        for request in batch {
            match self
                .execute(connection, std::slice::from_ref(&request))
                .await
            {
                Ok(replies) => self.complete(vec![request], replies).await,
                Err(fault) if fault.cause == Cause::Full => {
                    if !std::mem::replace(&mut self.is_full, true) {
                        events::store_full(self.pod_events, &fault.to_string());
                    }
                    let _ = request.replies.send(Err(fault.into()));
                }
                Err(fault) => return Err(fault),
            }
        }
        Ok(())
    }

    async fn execute(
        &self,
        connection: &Connection,
        batch: &[Request],
    ) -> Result<Vec<Reply>, Fault> {
        let operations: Vec<_> = batch.iter().flat_map(|one| &one.operations).collect();
        if operations.is_empty() {
            return Ok(Vec::new());
        }
        operation::execute(connection, self.leadership.fence(), &operations).await
    }

    /// Reports the changes to the dispatcher, and then answers the callers.
    async fn complete(&mut self, batch: Vec<Request>, replies: Vec<Reply>) {
        let mut replies = replies.into_iter();
        for request in batch {
            let own: Vec<_> = replies.by_ref().take(request.operations.len()).collect();
            for (operation, reply) in request.operations.iter().zip(&own) {
                for event in operation.events(reply) {
                    self.dispatcher.send(event).await;
                }
            }
            if request.adds_jobs() && std::mem::take(&mut self.is_full) {
                events::store_recovered(self.pod_events);
            }
            // The caller may have given up.
            let _ = request.replies.send(Ok(own));
        }
    }
}

async fn connect(connector: &Connector) -> Result<Connection, Fault> {
    let connection = connector.connect().await?;
    schema::prepare(&connection).await?;
    Ok(connection)
}
