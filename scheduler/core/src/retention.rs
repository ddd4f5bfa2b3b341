//! Decides which scheduled backups are deleted.

use jiff::{SignedDuration, Timestamp};

/// How long a backup from before a large loss of jobs is kept.
const GRACE_PERIOD: SignedDuration = SignedDuration::from_hours(30 * 24);
/// Number of the newest backups that are kept even if the next backup does not fit.
const MIN_KEPT: usize = 2;

/// The properties of a backup that determine how long it is kept.
#[derive(Clone, Copy, Debug)]
pub struct Backup {
    /// The time at which the backup began.
    pub time: Timestamp,
    /// The number of jobs in the backup.
    pub jobs: u64,
}

/// Returns the positions of the backups to delete. `backups` must begin with the newest backup.
///
/// The newest `keep` backups are kept. A scheduler that has lost its jobs keeps running, and its
/// empty backups must not replace the complete ones. Two kinds of backup are therefore kept for 30
/// days: one that has more than twice as many jobs as every newer one, and the largest one if it has
/// more than twice as many jobs as the newest.
pub fn expired(backups: &[Backup], keep: usize, now: Timestamp) -> Vec<usize> {
    let is_recent = |backup: &Backup| now.duration_since(backup.time) < GRACE_PERIOD;
    let recent = backups.iter().filter(|backup| is_recent(backup));
    let largest = recent.map(|backup| backup.jobs).max();
    let newest = backups.first().map_or(0, |backup| backup.jobs);
    let mut expired = Vec::new();
    let mut most_in_newer = 0_u64;
    for (position, backup) in backups.iter().enumerate() {
        let is_largest = Some(backup.jobs) == largest && backup.jobs > most_in_newer;
        let compared = if is_largest { newest } else { most_in_newer };
        let is_protected = is_recent(backup) && backup.jobs > compared.saturating_mul(2);
        if position >= keep && !is_protected {
            expired.push(position);
        }
        most_in_newer = most_in_newer.max(backup.jobs);
    }
    expired
}

/// Returns the position of the backup to delete if the volume has no room for the next one.
/// `backups` must begin with the newest backup.
///
/// That is the oldest backup, except for the newest two and those from before a large loss of jobs.
pub fn expendable(backups: &[Backup], now: Timestamp) -> Option<usize> {
    expired(backups, MIN_KEPT, now).pop()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::steady(&[100, 101, 99, 120], 1, &[2, 3])]
    #[case::fewer_than_kept(&[5], 1, &[])]
    #[case::store_was_lost(&[3, 0, 0, 100, 100], 1, &[2, 4])]
    #[case::taken_during_a_deletion(&[0, 0, 60, 100, 99], 1, &[4])]
    #[case::lost_jobs_were_restored(&[100, 0, 0, 100], 1, &[2, 3])]
    #[case::store_was_lost_long_ago(&[0, 0, 0, 100], 10, &[2, 3])]
    fn keeps_the_newest_backups_and_the_last_one_before_a_loss(
        #[case] jobs: &[u64],
        #[case] interval_days: i32,
        #[case] expected: &[usize],
    ) {
        let now: Timestamp = "2026-06-01T00:00:00Z".parse().unwrap();
        let backups = (0..).zip(jobs).map(|(position, &jobs)| Backup {
            time: now - SignedDuration::from_hours(24) * interval_days * position,
            jobs,
        });
        assert_eq!(expired(&backups.collect::<Vec<_>>(), 2, now), expected);
    }
}
