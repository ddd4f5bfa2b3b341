//! Decides which of the jobs that a load reads are reported to the engine.
//!
//! A load has three concurrent sources. The *changes* are all writes after the load's start. The
//! *pages* contain all jobs in the order of their names. *Prefetched* jobs are read ahead of their
//! page. Every change is reported at once. Another source reports a job only if no source has done
//! so, because the job may have fired and finished in the meantime.

use std::collections::HashSet;

use crate::StoredJob;

/// The state of one load of all stored jobs.
#[derive(Debug)]
pub struct Load {
    /// The revision after which the changes begin.
    start: i64,
    /// The name of the last job in the pages so far.
    position: String,
    /// The jobs after `position` that were changed or prefetched.
    reported: HashSet<String>,
}

// === impl Load ===

impl Load {
    /// Begins a load whose changes are the writes after revision `start`.
    pub fn new(start: i64) -> Self {
        Self {
            start,
            position: String::new(),
            reported: HashSet::new(),
        }
    }

    /// Records that a job was written or deleted.
    pub fn changed(&mut self, name: &str) {
        if *name > *self.position {
            self.reported.insert(name.to_owned());
        }
    }

    /// Returns the jobs of the next page that must be reported.
    pub fn page(&mut self, mut jobs: Vec<StoredJob>) -> Vec<StoredJob> {
        if let Some(last) = jobs.last() {
            self.position.clone_from(&last.name);
        }
        jobs.retain(|job| !self.reported.remove(&job.name) && job.revision <= self.start);
        jobs
    }

    /// Returns the prefetched jobs that must be reported.
    pub fn prefetched(&mut self, mut jobs: Vec<StoredJob>) -> Vec<StoredJob> {
        jobs.retain(|job| {
            let is_ahead = job.name > self.position && job.revision <= self.start;
            is_ahead && self.reported.insert(job.name.clone())
        });
        jobs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: i64 = 10;

    fn jobs(names: &str, revision: i64) -> Vec<StoredJob> {
        let job = |name: &str| StoredJob {
            name: name.to_owned(),
            revision,
            ..StoredJob::default()
        };
        names.split(' ').map(job).collect()
    }

    fn names(jobs: Vec<StoredJob>) -> Vec<String> {
        jobs.into_iter().map(|job| job.name).collect()
    }

    #[test]
    fn a_job_that_changed_while_it_was_read_is_not_reported() {
        let mut load = Load::new(START);
        load.changed("b");
        load.changed("y");
        assert_eq!(names(load.page(jobs("a b c", START))), ["a", "c"]);
        assert_eq!(names(load.prefetched(jobs("x y", START))), ["x"]);
    }

    #[test]
    fn a_job_written_after_the_start_is_left_to_the_changes() {
        let mut load = Load::new(START);
        assert!(load.prefetched(jobs("x", START + 1)).is_empty());
        assert!(load.page(jobs("a", START + 1)).is_empty());
    }

    #[test]
    fn a_job_is_reported_by_its_page_or_by_a_prefetch_but_not_by_both() {
        let mut load = Load::new(START);
        assert_eq!(names(load.page(jobs("a b", START))), ["a", "b"]);
        assert_eq!(names(load.prefetched(jobs("b c c", START))), ["c"]);
        assert_eq!(names(load.page(jobs("c d", START))), ["d"]);
    }
}
