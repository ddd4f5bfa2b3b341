//! The writer thread. Requests that arrive during a commit are stored together in the next commit.

use std::sync::Arc;

use prost::Message;
use tokio::sync::{mpsc, oneshot};
use trilby_proto::etcd::TxnResponse;

use crate::{
    error::Error,
    shared::{METADATA, Shared},
    transaction::{Transactions, Work},
};

/// Total size at which a group of requests is complete and ready to commit, in bytes. The last
/// request can take the group above this size.
const MAX_GROUP_BYTES: usize = 4 * 1024 * 1024;

#[derive(Debug)]
pub(crate) struct Command {
    pub(crate) work: Work,
    pub(crate) reply: oneshot::Sender<Result<TxnResponse, Error>>,
}

/// The state of the thread that performs all writes.
pub(crate) struct Writer {
    shared: Arc<Shared>,
    queue: mpsc::Receiver<Command>,
}

/// The result of a group: one response per request, or the index and error of a rejected request.
type Outcome = Result<Vec<TxnResponse>, (usize, Error)>;

// === impl Writer ===

impl Writer {
    pub(crate) fn new(shared: Arc<Shared>, queue: mpsc::Receiver<Command>) -> Self {
        Self { shared, queue }
    }

    /// Processes requests until the store stops, and returns the reason for stopping.
    pub(crate) fn run(mut self) -> Error {
        while let Some(group) = self.next_group() {
            if let Err(error) = self.store(group) {
                return error;
            }
        }
        Error::Stopped
    }

    fn next_group(&mut self) -> Option<Vec<Command>> {
        let first = self.queue.blocking_recv()?;
        let mut bytes = size(&first);
        let mut group = vec![first];
        while bytes < MAX_GROUP_BYTES
            && let Ok(next) = self.queue.try_recv()
        {
            bytes += size(&next);
            group.push(next);
        }
        Some(group)
    }

    /// Commits a group of requests and replies to each caller. If a request is rejected, its caller
    /// receives the error. The group is then retried without that request.
    fn store(&self, mut group: Vec<Command>) -> Result<(), Error> {
        loop {
            match self.commit(&group)? {
                Ok(responses) => {
                    for (command, response) in group.into_iter().zip(responses) {
                        // The caller may have stopped waiting.
                        let _ = command.reply.send(Ok(response));
                    }
                    return Ok(());
                }
                Err((at, error)) => {
                    let _ = group.remove(at).reply.send(Err(error));
                }
            }
        }
    }

    fn commit(&self, group: &[Command]) -> Result<Outcome, Error> {
        let Shared {
            leases,
            history,
            revision,
            ..
        } = &*self.shared;
        let database = self.shared.database()?;
        let before = *revision.borrow();
        let writing = database.begin_write()?;
        let mut transactions = Transactions::new(&writing, leases, history, before)?;
        let mut responses = Vec::with_capacity(group.len());
        for (at, command) in group.iter().enumerate() {
            match transactions.apply(&command.work) {
                Ok(response) => responses.push(response),
                Err(error @ Error::Storage(_)) => return Err(error),
                Err(error) => {
                    history.lock().revert(before);
                    return Ok(Err((at, error)));
                }
            }
        }
        let after = transactions.revision;
        let growth = transactions.growth;
        drop(transactions);
        if after > before {
            writing.open_table(METADATA)?.insert("revision", after)?;
            writing.commit()?;
            self.shared.space.record(growth);
            revision.send_replace(after);
        }
        Ok(Ok(responses))
    }
}

fn size(command: &Command) -> usize {
    match &command.work {
        Work::Transact(request) => request.encoded_len(),
        Work::Revoke(_) => 0,
    }
}
