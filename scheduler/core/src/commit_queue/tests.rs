use proptest::prelude::*;
use rstest::rstest;

use super::*;
use crate::{Spec, Version, record::Counter};

const START: Duration = Duration::from_secs(1);

fn name(job: usize) -> Arc<str> {
    format!("app||shop||app||{job}").into()
}

fn progress(job: usize, change: Change) -> Write {
    let version = Version {
        revision: 1,
        name: name(job),
    };
    Write { version, change }
}

fn count() -> Change {
    Change::Count {
        counter: Counter::default(),
        replaces: 0,
    }
}

fn push_jobs(queue: &mut CommitQueue<usize>, now: Duration, jobs: impl IntoIterator<Item = usize>) {
    for job in jobs {
        queue.push_job(now, name(job), 100, job);
    }
}

/// Returns a queue with one transaction in flight.
fn busy_queue() -> (CommitQueue<usize>, Ticket) {
    let mut queue = CommitQueue::new(1);
    push_jobs(&mut queue, START, [0]);
    let ticket = queue.pop(START).unwrap().ticket;
    (queue, ticket)
}

#[test]
fn a_single_client_never_waits() {
    let (mut queue, ticket) = busy_queue();
    let now = START + MAX_WAIT;
    queue.complete(now, ticket);
    push_jobs(&mut queue, now, [1]);
    assert_eq!(queue.pop(now).unwrap().jobs, [1]);
}

#[test]
fn writes_that_arrive_during_a_transaction_share_the_next_one() {
    let (mut queue, ticket) = busy_queue();
    push_jobs(&mut queue, START, [1, 2]);
    assert!(queue.pop(START).is_none());
    queue.complete(START, ticket);
    assert_eq!(queue.pop(START).unwrap().jobs, [1, 2]);
}

#[rstest]
#[case::fast_disk(MIN_PAUSE / 2, Duration::ZERO)]
#[case::typical_disk(MIN_PAUSE, MIN_PAUSE)]
#[case::slow_disk(MAX_PAUSE * 10, MAX_PAUSE)]
fn concurrent_clients_wait_for_at_most_one_more_commit(
    #[case] commit: Duration,
    #[case] pause: Duration,
) {
    let mut queue = CommitQueue::new(1);
    push_jobs(&mut queue, START, [1, 2]);
    let ticket = queue.pop(START).unwrap().ticket;
    queue.complete(START + commit, ticket);
    push_jobs(&mut queue, START + commit, [3]);
    assert_eq!(queue.deadline(), Some(START + commit + pause));
}

#[test]
fn a_transaction_that_hangs_delays_other_writes_only_briefly() {
    let (mut queue, _ticket) = busy_queue();
    push_jobs(&mut queue, START, [1]);
    assert_eq!(queue.deadline(), Some(START + MAX_WAIT));
}

#[test]
fn a_full_group_does_not_wait() {
    let (mut queue, _ticket) = busy_queue();
    push_jobs(&mut queue, START, 1..=MAX_JOBS);
    assert_eq!(queue.pop(START).unwrap().jobs.len(), MAX_JOBS);
}

#[test]
fn a_finished_job_is_deleted_with_the_next_write_or_after_a_delay() {
    let mut queue = CommitQueue::new(1);
    queue.push_progress(START, progress(1, Change::Finish));
    assert_eq!(queue.deadline(), Some(START + FINISH_DELAY));
    push_jobs(&mut queue, START, [2]);
    let group = queue.pop(START).unwrap();
    assert_eq!((group.jobs.len(), group.progress.len()), (1, 1));
}

#[test]
fn a_job_is_deleted_before_its_name_is_used_again() {
    let mut queue = CommitQueue::new(1);
    queue.push_progress(START, progress(1, Change::Finish));
    push_jobs(&mut queue, START, [1]);
    let first = queue.pop(START).unwrap();
    assert_eq!((first.jobs.len(), first.progress.len()), (0, 1));
    queue.complete(START, first.ticket);
    assert_eq!(queue.pop(START).unwrap().jobs, [1]);
}

#[test]
fn a_backlog_of_progress_does_not_block_job_writes() {
    let mut queue = CommitQueue::new(1);
    (1..1000).for_each(|job| queue.push_progress(START, progress(job, count())));
    assert_eq!(queue.pop(START).unwrap().progress.len(), MAX_WRITES);
    assert_eq!(queue.deadline(), None);
    push_jobs(&mut queue, START, [0]);
    assert_eq!(queue.pop(START + MAX_WAIT).unwrap().jobs, [0]);
}

#[rstest]
#[case::any_job_in_a_small_store("1h", None, 0, true)]
#[case::a_workflow_step("0s", None, MAX_STORED_JOBS, true)]
#[case::a_later_job("1h", None, MAX_STORED_JOBS, false)]
#[case::a_repeating_job("0s", Some("@hourly"), MAX_STORED_JOBS, false)]
fn large_store_shares_revisions_only_for_short_lived_jobs(
    #[case] due_time: &str,
    #[case] schedule: Option<&str>,
    #[case] stored_jobs: usize,
    #[case] expected: bool,
) {
    let spec = Spec {
        due_time: Some(due_time.to_owned()),
        schedule: schedule.map(str::to_owned),
        ..Spec::default()
    };
    let now = Timestamp::UNIX_EPOCH;
    let job = Job::new(spec, now, 1).unwrap();
    assert_eq!(may_share_revision(&job, now, stored_jobs), expected);
}

proptest! {
    #[test]
    fn every_job_write_is_sent_once_in_order_in_a_group_that_etcd_accepts(
        sizes in prop::collection::vec((0..80_usize, 0..=CommitQueue::<()>::MAX_JOB_BYTES), 0..200),
        scale in 1..100_usize,
        counted in 0..300_usize,
    ) {
        let mut queue = CommitQueue::new(1);
        (0..counted).for_each(|job| queue.push_progress(START, progress(job, count())));
        let writes: Vec<_> = sizes.into_iter().map(|(job, bytes)| (job, bytes / scale)).collect();
        for &(job, bytes) in &writes {
            queue.push_job(START, name(job), bytes, (job, bytes));
        }
        let (mut sent, mut stored) = (Vec::new(), 0);
        while let Some(group) = queue.deadline().and_then(|deadline| queue.pop(deadline)) {
            let jobs = group.jobs.iter().map(|(job, _)| name(*job));
            let names = jobs.chain(group.progress.iter().map(|write| write.version.name.clone()));
            let size = group.jobs.len() + group.progress.len();
            prop_assert_eq!(names.collect::<HashSet<_>>().len(), size);
            prop_assert!((1..=MAX_WRITES).contains(&size));
            let bytes: usize = group.jobs.iter().map(|(_, bytes)| bytes).sum();
            prop_assert!(bytes <= BYTES_PER_LOG_ENTRY);
            stored += group.progress.len();
            sent.extend(group.jobs);
            queue.complete(START, group.ticket);
        }
        prop_assert_eq!((sent, stored), (writes, counted));
    }
}
