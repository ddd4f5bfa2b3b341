//! The jobs in memory, and the commands that their changes cause.

use super::messages::Command;
use crate::engine::{Engine, StoredJob};

/// The part of the state machine that both kinds of ownership change.
#[derive(Debug)]
pub(super) struct Jobs {
    pub(super) engine: Engine,
    /// The commands that the caller has not collected yet.
    pub(super) commands: Vec<Command>,
}

impl Jobs {
    pub(super) fn new(engine: Engine) -> Self {
        Self {
            engine,
            commands: Vec::new(),
        }
    }

    /// Adds a job that was loaded, created or changed.
    pub(super) fn put(&mut self, job: StoredJob) {
        let name = job.name.clone();
        match self.engine.put(job) {
            Ok(write) => self.commands.extend(write.map(Command::Write)),
            Err(error) => self.commands.push(Command::Skip { name, error }),
        }
    }
}
