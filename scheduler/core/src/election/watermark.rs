//! Decides whether a database has every write that the scheduler has acknowledged.
//!
//! A database cannot know that it is an outdated copy, so the scheduler remembers how far the writes
//! have come, and compares that *watermark* with each lease that it reads.

use std::time::Duration;

use prost::Message;
use serde::{Deserialize, Serialize};

use super::{Lease, RENEW_INTERVAL};

/// The writes that a promoted standby of the database may lack. Its primary is gone and is about to
/// be overwritten, so refusing the standby would only prolong the outage.
const MAX_FAILOVER_LOSS: Duration = Duration::from_secs(30);

/// The newest write that is known to be stored. The default means that no job was ever written.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Watermark {
    /// The [`Lease::installation`] of the database.
    #[prost(int64, tag = "1")]
    pub installation: i64,
    /// The [`Lease::last_write`] of the database.
    #[prost(int64, tag = "2")]
    pub last_write: i64,
    /// The latest [`Lease::epoch`] that was seen.
    #[prost(int64, tag = "3")]
    pub epoch: i64,
    /// The [`Lease::location`] of the database.
    #[prost(string, tag = "4")]
    pub location: String,
}

/// What a database lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The writes of about this time, because an asynchronous standby was promoted. The scheduler
    /// may use the database.
    Failover(Duration),
    /// The writes of about this time. The time is zero if the database was used as a copy.
    Outdated(Duration),
    /// All jobs, because the database has no schema, or that of another installation.
    Everything,
}

impl Watermark {
    /// Returns the watermark of a database with this lease.
    pub fn of(lease: &Lease) -> Self {
        Self {
            installation: lease.installation,
            last_write: lease.last_write,
            epoch: lease.epoch,
            location: lease.location.clone(),
        }
    }

    /// Replaces this watermark with `other` if `other` is newer.
    pub fn raise(&mut self, other: Self) {
        if (other.last_write, other.epoch) > (self.last_write, self.epoch) {
            *self = other;
        }
    }

    /// Returns true if the two watermarks are for the jobs of different installations.
    pub fn is_unrelated_to(&self, other: &Self) -> bool {
        self.installation != other.installation && self.last_write > 0 && other.last_write > 0
    }

    /// Returns what a database lacks, given its lease or `None` if it has no schema. Writes up to
    /// the renewal `accepted` do not count, because an operator has accepted their loss.
    ///
    /// The lease must have been read after this watermark was known.
    pub fn loss(&self, lease: Option<&Lease>, accepted: i64) -> Option<Loss> {
        if self.last_write <= accepted {
            return None;
        }
        let Some(lease) = lease.filter(|lease| lease.installation == self.installation) else {
            return Some(Loss::Everything);
        };
        if lease.last_write >= self.last_write {
            return None;
        }
        let missed = self.last_write.saturating_sub(lease.renewals).max(0);
        let time = RENEW_INTERVAL.saturating_mul(missed.try_into().unwrap_or(u32::MAX));
        // A previous primary that has returned is in an earlier epoch.
        let is_promoted = lease.location == self.location && lease.epoch == self.epoch;
        Some(if is_promoted && time <= MAX_FAILOVER_LOSS {
            Loss::Failover(time)
        } else {
            Loss::Outdated(time)
        })
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn current() -> Lease {
        Lease {
            installation: 7,
            location: "db".into(),
            epoch: 3,
            renewals: 100,
            last_write: 100,
            ..Lease::default()
        }
    }

    fn behind(renewals: i64) -> Lease {
        Lease {
            renewals: 100 - renewals,
            last_write: 50,
            ..current()
        }
    }

    fn moved(lease: Lease) -> Lease {
        let location = "copy".into();
        Lease { location, ..lease }
    }

    const fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[rstest]
    #[case::same(current(), None)]
    #[case::newer(Lease { last_write: 101, ..current() }, None)]
    #[case::complete_copy(moved(current()), None)]
    #[case::copy_without_the_last_write(moved(behind(1)), Some(Loss::Outdated(seconds(2))))]
    #[case::idle_since_the_copy(moved(behind(-500)), Some(Loss::Outdated(seconds(0))))]
    #[case::promoted_standby(behind(15), Some(Loss::Failover(seconds(30))))]
    #[case::restored_in_place(behind(16), Some(Loss::Outdated(seconds(32))))]
    #[case::previous_primary(Lease { epoch: 2, ..behind(1) }, Some(Loss::Outdated(seconds(2))))]
    #[case::other_installation(Lease { installation: 8, ..current() }, Some(Loss::Everything))]
    fn compares_a_database_with_the_watermark(#[case] lease: Lease, #[case] loss: Option<Loss>) {
        assert_eq!(Watermark::of(&current()).loss(Some(&lease), 0), loss);
    }

    #[test]
    fn an_empty_database_is_refused_only_after_a_write() {
        assert_eq!(Watermark::default().loss(None, 0), None);
        let loss = Watermark::of(&current()).loss(None, 0);
        assert_eq!(loss, Some(Loss::Everything));
    }

    #[test]
    fn an_accepted_loss_does_not_cover_later_writes() {
        let watermark = Watermark::of(&current());
        assert_eq!(watermark.loss(None, 100), None);
        assert_eq!(watermark.loss(None, 99), Some(Loss::Everything));
    }

    #[test]
    fn a_watermark_never_falls() {
        let mut watermark = Watermark::of(&current());
        watermark.raise(Watermark::of(&Lease {
            epoch: 9,
            ..behind(1)
        }));
        assert_eq!(watermark, Watermark::of(&current()));
    }
}
