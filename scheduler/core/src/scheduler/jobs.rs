//! The jobs in memory, and the commands that their changes cause.

use super::{
    explanation::{Decision, Explanation},
    messages::Command,
};
use crate::engine::{Engine, State, StoredJob};

/// The part of the state machine that both kinds of ownership change.
#[derive(Debug)]
pub(super) struct Jobs {
    pub(super) engine: Engine,
    /// The commands that the caller has not collected yet.
    pub(super) commands: Vec<Command>,
    /// True if the caller wants a [`Command::Explain`] for each decision.
    pub(super) is_explained: bool,
}

impl Jobs {
    pub(super) fn new(engine: Engine) -> Self {
        Self {
            engine,
            commands: Vec::new(),
            is_explained: false,
        }
    }

    /// Adds a job that was loaded, created or changed.
    pub(super) fn put(&mut self, job: StoredJob) {
        let name = job.name.clone();
        match self.engine.put(job) {
            Ok(write) => {
                self.commands.extend(write.map(Command::Write));
                self.explain(&name, Decision::Loaded);
            }
            Err(error) => self.commands.push(Command::Skip { name, error }),
        }
    }

    /// Removes a job that the store has reported as deleted.
    pub(super) fn delete(&mut self, name: &str) {
        // The store also reports the deletion that a finished job has requested itself.
        let is_unexpected = |(state, _)| state != State::Finishing;
        let is_explained = self.is_explained && self.engine.state(name).is_some_and(is_unexpected);
        self.engine.delete(name);
        if is_explained {
            self.explain(name, Decision::Removed);
        }
    }

    /// Reports a decision that has taken effect, if the caller wants explanations.
    pub(super) fn explain(&mut self, job: &str, decision: Decision) {
        if self.is_explained {
            self.commands.push(Command::Explain(Box::new(Explanation {
                job: job.to_owned(),
                decision,
                snapshot: self.engine.snapshot(job),
            })));
        }
    }
}
