//! Holds back an activity or a child workflow until daprd has saved the step that started it.
//!
//! daprd starts both before it saves the step (`pkg/actors/targets/workflow/orchestrator/run.go`). If
//! the step is then interrupted, their results can reach the history ahead of their starts. The app
//! ignores such a result forever, and the workflow stalls (docs/adr/0027).
//!
//! A job does not name its step. It therefore waits for all steps of its workflow that were stored
//! before it, may have been sent, and have not succeeded.
//!
//! A fan-in stores one step for each result. The first of them processes all results, and each of the
//! others makes daprd read the whole history for nothing. They are sent a few at a time, so that the
//! workflow's next activity does not wait for all of them.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use jiff::{SignedDuration, Timestamp};

use crate::{
    engine::{Trigger, Version},
    job::Outcome,
    name,
};

/// The time after which a workflow whose steps fail or hang no longer holds back any job. A step can
/// fail for as long as an app that it calls is down.
const PATIENCE: SignedDuration = SignedDuration::from_mins(1);
/// An interrupted step is due again within this time, unless it was overwritten by a later timer.
const RETRY_TIME: SignedDuration = SignedDuration::from_secs(5);
/// The number of unsaved steps at which a workflow's further events wait. daprd runs one step at a time.
const MAX_STEPS: usize = 8;

/// The workflows with steps that may have started something without saving that.
#[derive(Debug, Default)]
pub(super) struct UnsavedSteps {
    /// The workflows by [`name::workflow_instance`].
    workflows: HashMap<String, Workflow>,
    /// The revision at which the current load began. Earlier steps may be unsaved and not loaded yet.
    load: Option<i64>,
    awaiting_load: Vec<Trigger>,
    /// The jobs that no longer wait.
    released: VecDeque<Trigger>,
}

#[derive(Debug, Default)]
struct Workflow {
    /// The revision after which each unsaved step may have started jobs, by its name.
    /// A step that is overwritten keeps its revision.
    steps: HashMap<Arc<str>, i64>,
    waiting: Vec<Trigger>,
    /// The newest revision among the jobs that the steps have started.
    started: i64,
    /// The steps for events that wait until there are fewer than [`MAX_STEPS`].
    events: VecDeque<Trigger>,
    /// The time since which the steps have run without a success. `None` while they wait for a stream.
    since: Option<Timestamp>,
}

// === impl UnsavedSteps ===

impl UnsavedSteps {
    pub(super) fn begin_load(&mut self, revision: i64) {
        self.load = Some(revision);
        // The load reports these steps as unsaved, so they would wait for themselves.
        for workflow in self.workflows.values_mut() {
            self.released.append(&mut workflow.events);
        }
    }

    /// Records a due job that the store has reported. Another process may have sent it before the load.
    pub(super) fn loaded(&mut self, name: &str, revision: i64) {
        if self.predates_load(revision) {
            self.add(&name.into(), revision);
        }
    }

    pub(super) fn finish_load(&mut self) {
        self.load = None;
        self.released.extend(self.awaiting_load.drain(..));
    }

    /// Records that a job may have been sent. Does nothing unless the job is a workflow step.
    pub(super) fn add(&mut self, name: &Arc<str>, revision: i64) {
        if let Some(instance) = name::workflow_instance(name) {
            let workflow = self.workflows.entry(instance.to_owned()).or_default();
            workflow.steps.entry(name.clone()).or_insert(revision);
        }
    }

    /// Records that a job is being sent.
    pub(super) fn send(&mut self, now: Timestamp, trigger: &Trigger) {
        self.add(&trigger.version.name, trigger.version.revision);
        if let Some(workflow) = self.workflow_of(&trigger.version.name) {
            workflow.since.get_or_insert(now);
        }
    }

    /// Records the outcome of a delivery.
    pub(super) fn resolve(&mut self, now: Timestamp, name: &str, outcome: Outcome) {
        let Some(workflow) = self.workflow_of(name) else {
            return;
        };
        match outcome {
            Outcome::Success => {
                workflow.since = Some(now);
                self.remove(name);
            }
            Outcome::Undeliverable => workflow.since = None,
            Outcome::Failed => {}
        }
    }

    /// Forgets a step that has succeeded or was deleted.
    pub(super) fn remove(&mut self, name: &str) {
        if let Some(instance) = name::workflow_instance(name)
            && let Some(workflow) = self.workflows.get_mut(instance)
            && workflow.steps.remove(name).is_some()
        {
            self.released.extend(workflow.take_events(MAX_STEPS));
            self.released.extend(workflow.take_ready());
            if workflow.steps.is_empty() {
                self.workflows.remove(instance);
            }
        }
    }

    /// Returns the trigger if it may be delivered now. Otherwise keeps it for [`Self::release`].
    pub(super) fn admit(&mut self, now: Timestamp, trigger: Trigger) -> Option<Trigger> {
        let Some(instance) = name::starting_workflow(&trigger.version.name) else {
            return Some(trigger);
        };
        let revision = trigger.version.revision;
        if self.predates_load(revision) {
            self.awaiting_load.push(trigger);
            return None;
        }
        let Some(workflow) = self.workflows.get_mut(&instance) else {
            return Some(trigger);
        };
        workflow.started = workflow.started.max(revision);
        if workflow.is_stuck(now) || workflow.steps.values().all(|step| *step >= revision) {
            return Some(trigger);
        }
        workflow.waiting.push(trigger);
        None
    }

    /// Like [`Self::admit`], for a step that reports an event. Such steps are interchangeable, because
    /// each processes the whole inbox. A step that may have been sent never waits.
    pub(super) fn admit_event(&mut self, now: Timestamp, trigger: Trigger) -> Option<Trigger> {
        let Version { name, revision } = &trigger.version;
        if !name::is_workflow_event(name) || self.predates_load(*revision) {
            return Some(trigger);
        }
        let is_busy = |workflow: &&mut Workflow| {
            workflow.steps.len() >= MAX_STEPS
                && !workflow.steps.contains_key(name)
                && !workflow.is_stuck(now)
        };
        let Some(workflow) = self.workflow_of(name).filter(is_busy) else {
            return Some(trigger);
        };
        workflow.events.push_back(trigger);
        None
    }

    pub(super) fn has_released(&self) -> bool {
        !self.released.is_empty()
    }

    /// Returns the next job that no longer waits. Pass it to [`Self::admit`] again.
    pub(super) fn release(&mut self) -> Option<Trigger> {
        self.released.pop_front()
    }

    /// Releases the jobs of workflows that are stuck, and obsolete jobs. Forgets the steps that will not
    /// be repeated. `due_of` returns the due time of a stored job.
    pub(super) fn sweep(&mut self, now: Timestamp, due_of: impl Fn(&str) -> Option<Timestamp>) {
        self.workflows.retain(|_, workflow| {
            let is_running = workflow.since.is_some();
            let is_pending = |due: Timestamp| is_running || due.duration_since(now) <= RETRY_TIME;
            let steps = workflow.steps.len();
            workflow
                .steps
                .retain(|name, _| due_of(name).is_some_and(is_pending));
            if workflow.steps.len() < steps {
                // The next events repeat the work of the forgotten steps, so they hold the same jobs.
                workflow.started = 0;
            }
            let is_stuck = workflow.is_stuck(now);
            let max_steps = if is_stuck { usize::MAX } else { MAX_STEPS };
            self.released.extend(workflow.take_events(max_steps));
            self.released.extend(workflow.take_ready());
            let is_released = |trigger: &mut Trigger| is_stuck || trigger.is_obsolete();
            self.released
                .extend(workflow.waiting.extract_if(.., is_released));
            !workflow.steps.is_empty()
        });
    }

    fn predates_load(&self, revision: i64) -> bool {
        self.load.is_some_and(|load| revision <= load)
    }

    fn workflow_of(&mut self, step: &str) -> Option<&mut Workflow> {
        self.workflows.get_mut(name::workflow_instance(step)?)
    }
}

// === impl Workflow ===

impl Workflow {
    fn is_stuck(&self, now: Timestamp) -> bool {
        self.since
            .is_some_and(|since| now.duration_since(since).abs() >= PATIENCE)
    }

    /// Removes and returns waiting events until the workflow has `max_steps` unsaved steps. Such a step
    /// has not been sent yet, so it cannot have started any of the known jobs.
    fn take_events(&mut self, max_steps: usize) -> Vec<Trigger> {
        let mut taken = Vec::new();
        while self.steps.len() < max_steps
            && let Some(trigger) = self.events.pop_front()
        {
            if !trigger.is_obsolete() {
                let Version { name, revision } = trigger.version.clone();
                self.steps.entry(name).or_insert(revision.max(self.started));
            }
            taken.push(trigger);
        }
        taken
    }

    /// Removes and returns the jobs that were stored before all unsaved steps.
    fn take_ready(&mut self) -> Vec<Trigger> {
        if self.waiting.is_empty() {
            return Vec::new();
        }
        let oldest = self.steps.values().copied().min().unwrap_or(i64::MAX);
        let is_ready = |trigger: &mut Trigger| trigger.version.revision <= oldest;
        self.waiting.extract_if(.., is_ready).collect()
    }
}
