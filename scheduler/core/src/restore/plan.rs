//! Decides what a restore does with each job, and sums up the effects for the user.
//!
//! A restore makes these decisions twice: first to show the [`Plan`], and then to carry it out. They
//! depend only on the backup and the current jobs, so an interrupted restore resumes in the same way.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use prost::Message;

use super::workflow::Reminder;
use crate::{
    job::Ticks,
    name::namespace_and_target,
    record::{Counter, Job, partition_id},
    usage::size,
};

/// Maximum number of names in a [`Group`].
const MAX_EXAMPLES: usize = 10;

/// The user's choices. The default restores every missing job unchanged.
#[derive(Debug, Default)]
pub struct Choices {
    /// If true, existing jobs that differ from the backup are overwritten or deleted.
    pub replaces: bool,
    /// The ticks up to this time were delivered, and are skipped.
    pub delivered_until: Option<Timestamp>,
    /// A job that the backup shows as due before this time was not being delivered, so
    /// `delivered_until` does not apply to it.
    pub stalled_before: Option<Timestamp>,
    /// The choice for the other ticks that are due. It does not apply to workflows.
    pub missed_ticks: MissedTicks,
    /// If true, the [steps](super::workflow::Kind::is_step) of workflows are left out.
    pub skips_steps: bool,
    /// The workflow instances whose reminders are left out.
    pub reused: Reused,
}

/// How many of a job's overdue ticks are delivered after a restore.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MissedTicks {
    /// None of them.
    Skip,
    /// Only the latest one.
    Once,
    /// All of them, in order.
    #[default]
    All,
}

/// The workflow instances that have begun a new run since the backup.
#[derive(Debug, Default)]
pub enum Reused {
    /// No instance.
    #[default]
    None,
    /// Possibly every instance.
    All,
    /// These instances, in the form of [`Reminder::instance`].
    Listed(BTreeSet<String>),
}

/// A job in the backup.
#[derive(Clone, Copy, Debug)]
pub struct Saved<'j> {
    /// The encoded [`Job`].
    pub record: &'j [u8],
    /// The encoded [`Counter`], which is empty if the job has never fired.
    pub progress: &'j [u8],
}

/// A job in the store.
#[derive(Clone, Copy, Debug)]
pub struct Existing {
    /// The number that identifies this version of the job.
    pub partition_id: u64,
    /// The number of ticks that the job has completed.
    pub ticks: u32,
    /// The job's [`size`].
    pub bytes: u64,
    /// True if an earlier attempt of the same restore has stored the job.
    pub is_held: bool,
}

/// The effect of a restore on one job name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The backup's job is added.
    Restored,
    /// The backup's job takes the place of an existing job.
    Replaced,
    /// The existing job stays as it is.
    Kept,
    /// The existing job is deleted.
    Deleted,
    /// The backup's job is not added.
    LeftOut,
}

/// The decision for one job name.
#[derive(Debug, PartialEq, Eq)]
pub struct Decision {
    /// The effect for the user.
    pub effect: Effect,
    /// If true, the job in the store must be deleted first.
    pub deletes: bool,
    /// If set, the backup's job must be stored with this encoded [`Counter`].
    pub stores: Option<Vec<u8>>,
    /// Set if the job belongs to a workflow.
    pub reminder: Option<Reminder>,
}

/// A number of jobs, and some of the namespaces, apps or instances to which they belong.
#[derive(Debug, Default)]
pub struct Group {
    /// The number of jobs.
    pub jobs: u64,
    /// The first few names.
    pub examples: BTreeSet<String>,
    /// True if the jobs have more names than `examples`.
    pub has_more: bool,
}

/// The numbers of jobs in one namespace.
#[derive(Clone, Copy, Debug, Default)]
pub struct Namespace {
    /// The number of jobs in the backup.
    pub saved: u64,
    /// The number of jobs in the store, without the held jobs.
    pub existing: u64,
}

/// The sum of all decisions.
#[derive(Debug, Default)]
pub struct Plan {
    /// The jobs with each [`Effect`], and their namespaces.
    effects: [Group; 5],
    /// Every namespace that has jobs in the backup or in the store.
    pub namespaces: BTreeMap<String, Namespace>,
    /// The number of existing jobs that are another version than the backup's, or have less progress.
    pub differing: u64,
    /// The number of existing jobs that the backup does not have, or that are left out.
    pub surplus: u64,
    /// The overdue ticks that are delivered at once, without those of workflows.
    pub due_ticks: u64,
    /// The overdue ticks that are skipped.
    pub skipped_ticks: u64,
    /// The jobs that were [stalled](Choices::stalled_before), and their namespaces.
    pub stalled: Group,
    /// The reminders of workflows that are delivered at once.
    pub due_reminders: u64,
    /// The restored steps of workflows, and their instances.
    pub steps: Group,
    /// All restored reminders of workflows, and their instances.
    pub reminders: Group,
    /// The reminders of workflows that are left out or deleted, and their instances.
    pub lost_reminders: Group,
    /// The number of bytes by which the jobs in the store grow.
    pub growth: i64,
}

/// The state with which a job of the backup continues.
#[derive(Debug)]
struct Continuation {
    counter: Counter,
    due: u64,
    skipped: u64,
    /// True if all of the job's remaining ticks are skipped.
    has_ended: bool,
    is_stalled: bool,
}

/// Returns the progress of an encoded job, given the encoded counter that is stored under its name.
pub fn progress(record: &[u8], counter: &[u8]) -> Counter {
    let job_partition_id = partition_id(record).unwrap_or_default();
    let counter = Counter::decode(counter).ok();
    let current = counter.filter(|counter| counter.job_partition_id == job_partition_id);
    current.unwrap_or(Counter {
        job_partition_id,
        ..Counter::default()
    })
}

// === impl Choices ===

impl Choices {
    fn leaves_out(&self, reminder: &Reminder) -> bool {
        let is_reused = match &self.reused {
            Reused::None => false,
            Reused::All => true,
            Reused::Listed(instances) => instances.contains(&reminder.instance),
        };
        is_reused || (self.skips_steps && reminder.kind.is_step())
    }

    /// Skips the ticks that the user does not want. An invalid job has no ticks.
    fn continuation(&self, job: Saved<'_>, is_workflow: bool, now: Timestamp) -> Continuation {
        let mut counter = progress(job.record, job.progress);
        let ticks = Job::decode(job.record).ok();
        let ticks = ticks.and_then(|job| Ticks::new(&job).ok());
        let mut skipped = 0;
        let mut is_stalled = false;
        if !is_workflow && let Some(ticks) = &ticks {
            let due = ticks.next(&counter).zip(self.stalled_before);
            is_stalled = due.is_some_and(|(due, limit)| due < limit);
            if !is_stalled && let Some(until) = self.delivered_until {
                skipped += ticks.skip(&mut counter, until, u64::MAX);
            }
            let unwanted = match self.missed_ticks {
                MissedTicks::Skip => u64::MAX,
                MissedTicks::Once => ticks.due(counter, now).saturating_sub(1),
                MissedTicks::All => 0,
            };
            skipped += ticks.skip(&mut counter, now, unwanted);
        }
        Continuation {
            counter,
            due: ticks.as_ref().map_or(0, |ticks| ticks.due(counter, now)),
            skipped,
            is_stalled,
            has_ended: skipped > 0 && ticks.is_some_and(|ticks| ticks.next(&counter).is_none()),
        }
    }
}

// === impl Existing ===

impl Existing {
    /// Returns true if storing the backup's job with `counter` would gain nothing.
    fn covers(self, counter: Counter) -> bool {
        // A held job has more progress only if an earlier attempt has skipped more ticks.
        let is_ahead = self.ticks > counter.count && !self.is_held;
        self.partition_id == counter.job_partition_id && (self.ticks == counter.count || is_ahead)
    }
}

// === impl Group ===

impl Group {
    /// Counts a job that belongs to `name`.
    pub fn add(&mut self, name: &str) {
        self.jobs += 1;
        if self.examples.len() < MAX_EXAMPLES {
            self.examples.insert(name.to_owned());
        } else {
            self.has_more |= !self.examples.contains(name);
        }
    }
}

// === impl Plan ===

impl Plan {
    /// Returns the jobs with this effect, and their namespaces.
    pub fn with(&self, effect: Effect) -> &Group {
        &self.effects[effect as usize]
    }

    /// Decides about a composed name that the backup, the store or both have, and counts the effects.
    pub fn decide(
        &mut self,
        name: &str,
        saved: Option<Saved<'_>>,
        stored: Option<Existing>,
        choices: &Choices,
        now: Timestamp,
    ) -> Decision {
        let reminder = Reminder::parse(name);
        let is_left_out = reminder.as_ref().is_some_and(|one| choices.leaves_out(one));
        let selected = if is_left_out { None } else { saved };
        let next = selected.map(|job| choices.continuation(job, reminder.is_some(), now));
        let wanted = next.as_ref().filter(|next| !next.has_ended);
        let is_covered = stored.zip(wanted);
        let is_covered = is_covered.is_some_and(|(job, wanted)| job.covers(wanted.counter));
        let exists = stored.is_some_and(|job| !job.is_held);
        let effect = match (wanted, exists) {
            (Some(_), false) => Effect::Restored,
            (None, false) => Effect::LeftOut,
            (_, true) if is_covered || !choices.replaces => Effect::Kept,
            (Some(_), true) => Effect::Replaced,
            (None, true) => Effect::Deleted,
        };
        self.count_job(name, effect, saved.is_some(), exists);
        self.differing += u64::from(exists && wanted.is_some() && !is_covered);
        self.surplus += u64::from(exists && wanted.is_none());
        // A job that `replaces` keeps is as outdated as the backup's, apart from its further ticks.
        if effect != Effect::Kept || choices.replaces {
            let ahead = match stored.zip(wanted) {
                Some((job, next)) if effect == Effect::Kept => {
                    job.ticks.saturating_sub(next.counter.count)
                }
                _ => 0,
            };
            self.count_deliveries(name, effect, next.as_ref(), ahead, reminder.as_ref());
        }

        let changes = effect != Effect::Kept && !is_covered;
        let deleted = if changes { stored } else { None };
        let added = if changes { saved.zip(wanted) } else { None };
        self.growth -= deleted.map_or(0, |job| job.bytes.cast_signed());
        self.growth += added.map_or(0, |(job, _)| (size(name, job.record) as u64).cast_signed());
        Decision {
            effect,
            deletes: deleted.is_some(),
            stores: added.map(|(job, wanted)| match wanted.skipped {
                0 => job.progress.to_vec(),
                _ => wanted.counter.encode_to_vec(),
            }),
            reminder,
        }
    }

    fn count_job(&mut self, name: &str, effect: Effect, is_saved: bool, exists: bool) {
        let (namespace, _) = namespace_and_target(name);
        self.effects[effect as usize].add(namespace);
        let jobs = self.namespaces.entry(namespace.to_owned()).or_default();
        jobs.saved += u64::from(is_saved);
        jobs.existing += u64::from(exists);
    }

    fn count_deliveries(
        &mut self,
        name: &str,
        effect: Effect,
        next: Option<&Continuation>,
        ticks_ahead: u32,
        reminder: Option<&Reminder>,
    ) {
        let due = next.map_or(0, |next| next.due.saturating_sub(ticks_ahead.into()));
        let Some(Reminder { instance, kind }) = reminder else {
            let skipped = next.map_or(0, |next| next.skipped);
            self.due_ticks = self.due_ticks.saturating_add(due);
            self.skipped_ticks = self.skipped_ticks.saturating_add(skipped);
            if next.is_some_and(|next| next.is_stalled) {
                self.stalled.add(namespace_and_target(name).0);
            }
            return;
        };
        if matches!(effect, Effect::LeftOut | Effect::Deleted) {
            self.lost_reminders.add(instance);
            return;
        }
        self.due_reminders = self.due_reminders.saturating_add(due);
        self.reminders.add(instance);
        if kind.is_step() {
            self.steps.add(instance);
        }
    }
}
