//! Writes for all callers: what comes while the disk is busy is stored together.

use std::sync::Arc;

use prost::Message;
use tokio::sync::{mpsc, oneshot};
use trilby_proto::etcd::TxnResponse;

use crate::{
    error::Error,
    shared::{NUMBERS, Shared},
    transaction::{Transactions, Work},
};

/// Requests that are stored together, in bytes; the last one may be larger.
const GROUP: usize = 4 * 1024 * 1024;

#[derive(Debug)]
pub(crate) struct Command {
    pub(crate) work: Work,
    pub(crate) reply: oneshot::Sender<Result<TxnResponse, Error>>,
}

/// The thread that writes.
pub(crate) struct Writer {
    shared: Arc<Shared>,
    queue: mpsc::Receiver<Command>,
}

/// What came of a group: an answer for each, or the one that is refused.
type Outcome = Result<Vec<TxnResponse>, (usize, Error)>;

// === impl Writer ===

impl Writer {
    pub(crate) fn new(shared: Arc<Shared>, queue: mpsc::Receiver<Command>) -> Self {
        Self { shared, queue }
    }

    /// Returns why it ended.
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
        let (mut bytes, mut group) = (size(&first), vec![first]);
        while bytes < GROUP
            && let Ok(next) = self.queue.try_recv()
        {
            bytes += size(&next);
            group.push(next);
        }
        Some(group)
    }

    /// Whoever is refused is told so, and the others are stored without them.
    fn store(&self, mut group: Vec<Command>) -> Result<(), Error> {
        loop {
            match self.commit(&group)? {
                Ok(answers) => {
                    for (command, answer) in group.into_iter().zip(answers) {
                        // Who asked may have gone.
                        let _ = command.reply.send(Ok(answer));
                    }
                    return Ok(());
                }
                Err((at, refusal)) => {
                    let _ = group.remove(at).reply.send(Err(refusal));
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
        let (database, before) = (self.shared.database()?, *revision.borrow());
        let writing = database.begin_write()?;
        let mut transactions = Transactions::new(&writing, leases, history, before)?;
        let mut answers = Vec::with_capacity(group.len());
        for (at, command) in group.iter().enumerate() {
            match transactions.answer(&command.work) {
                Ok(answer) => answers.push(answer),
                Err(error @ Error::Storage(_)) => return Err(error),
                Err(refusal) => {
                    history.lock().revert(before);
                    return Ok(Err((at, refusal)));
                }
            }
        }
        let (after, growth) = (transactions.revision, transactions.growth);
        drop(transactions);
        if after > before {
            writing.open_table(NUMBERS)?.insert("revision", after)?;
            writing.commit()?;
            self.shared.space.record(growth);
            revision.send_replace(after);
        }
        Ok(Ok(answers))
    }
}

fn size(command: &Command) -> usize {
    match &command.work {
        Work::Transact(request) => request.encoded_len(),
        Work::Revoke(_) => 0,
    }
}
