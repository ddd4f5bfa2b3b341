//! Decides whether an etcd cluster may be rebuilt from the data of one replica, and from which.
//!
//! A rebuild discards the data of all other replicas. If those replicas were only cut off, there
//! would also be two clusters that fire the same jobs. Every replica must therefore either report
//! its state, or be declared lost by the administrator.
//!
//! A replica knows when it last had a quorum, but not whether the others continued without it. A
//! few seconds suffice to miss changes, and the time since then also includes the outage. No age is
//! therefore safe, and the administrator must always accept the time of the data.

mod refusal;
#[cfg(test)]
mod tests;

use jiff::{SignedDuration, Timestamp};
use prost::Message;

pub use self::refusal::{Evidence, Refusal};
use crate::{job::Ticks, record::Job, restore::plan::progress};

/// The number at which [`count_due`] stops, because each tick of a cron schedule takes time to
/// find.
pub const MAX_COUNTED_DELIVERIES: u64 = 10_000_000;
const MIB: u64 = 1024 * 1024;
/// The largest difference between the last quorums of two replicas that have failed together.
const SAME_FAILURE: SignedDuration = SignedDuration::from_secs(10);

/// The state of one replica's etcd member and volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// The member is part of a quorum.
    HasQuorum,
    /// The member votes and has readable data, but no quorum. Only such a member can be the
    /// survivor.
    Voter,
    /// The member has readable data, but had not become a voter yet.
    Learner,
    /// The data is readable, but etcd exits repeatedly.
    EtcdFails,
    /// The data is not readable.
    Corrupt,
    /// The data changed while it was read, so the member is starting or has regained a quorum.
    Changing,
    /// The replica is running, and its volume is empty.
    Empty,
    /// The replica is rebuilding the cluster from its own data.
    Recovering,
    /// The replica does not respond.
    Unreachable,
}

/// What is known about one configured replica.
#[derive(Clone, Copy, Debug)]
pub struct Inspection<'r> {
    /// The replica's ID.
    pub id: &'r str,
    /// The state of the replica's member and volume.
    pub condition: Condition,
    /// The latest revision in the data, or 0 if no data was read.
    pub revision: i64,
    /// The IDs of the voting members according to the data. During scaling, they differ from the
    /// configured replicas. The ID of a member that has never started is empty.
    pub voters: &'r [String],
    /// A time until which the replica has received all changes, if the replica has recorded one.
    pub last_quorum: Option<Timestamp>,
    /// The free space on the volume.
    pub free_bytes: u64,
    /// The free space that a rebuild from this replica needs.
    pub needed_bytes: u64,
}

/// The administrator's choices.
#[derive(Clone, Copy, Debug, Default)]
pub struct Choices<'c> {
    /// The IDs of the unreachable replicas whose data is destroyed.
    pub lost: &'c [String],
    /// The ID of the replica whose data to keep.
    pub survivor: Option<&'c str>,
    /// The time of the oldest acceptable data. Data of unknown age counts as data of 1970.
    pub accepted_time: Option<Timestamp>,
}

/// What a recovery would do.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan<'r> {
    /// The replica whose data is kept. `None` if the cluster has a quorum or no replica qualifies.
    pub survivor: Option<&'r str>,
    /// The replicas that copy the survivor's data.
    pub joining: Vec<&'r str>,
    /// The replicas that cannot take part until their volumes are replaced. Empty unless another
    /// replica has a quorum or is the survivor, because these volumes could hold the last copy.
    pub damaged: Vec<&'r str>,
    /// The reason why the recovery must not proceed.
    pub refusal: Option<Refusal>,
}

/// Plans a recovery. `replicas` describes every configured replica, and `backup` is the time of the
/// newest scheduled backup.
pub fn plan<'r>(
    replicas: &[Inspection<'r>],
    backup: Option<Timestamp>,
    choices: &Choices<'_>,
) -> Plan<'r> {
    use Condition::{Corrupt, Empty, EtcdFails, Learner, Voter};
    let mut plan = Plan::default();
    match survivor(replicas, choices) {
        Err(refusal) => {
            plan.refusal = Some(refusal);
            return plan;
        }
        Ok(None) => {}
        Ok(Some(survivor)) => {
            plan.survivor = Some(survivor.id);
            plan.joining = ids(replicas, &[Voter, Learner, Empty]);
            plan.joining.retain(|id| *id != survivor.id);
            let evidence = evidence(survivor, replicas, backup);
            plan.refusal = objection(survivor, evidence, choices.accepted_time);
        }
    }
    plan.damaged = ids(replicas, &[EtcdFails, Corrupt]);
    plan
}

/// Adds the deliveries of an encoded job that are due at `now` to `total`. `counter` is the encoded
/// counter that is stored under the job's name.
pub fn count_due(total: &mut u64, record: &[u8], counter: &[u8], now: Timestamp) {
    let job = Job::decode(record).unwrap_or_default();
    if let Ok(ticks) = Ticks::new(&job) {
        let left = MAX_COUNTED_DELIVERIES.saturating_sub(*total);
        *total += ticks.skip(&mut progress(record, counter), now, left);
    }
}

/// Returns the replica whose data to keep, or `None` if the cluster has a quorum.
fn survivor<'s, 'r>(
    replicas: &'s [Inspection<'r>],
    choices: &Choices<'_>,
) -> Result<Option<&'s Inspection<'r>>, Refusal> {
    let named = choices.lost.iter().map(String::as_str);
    let unconfigured = unconfigured(replicas);
    let is_unknown = |id: &&str| !is_configured(replicas, id) && !unconfigured.contains(id);
    if let Some(unknown) = named.chain(choices.survivor).find(is_unknown) {
        return Err(Refusal::Unknown(unknown.to_owned()));
    }
    if !ids(replicas, &[Condition::HasQuorum]).is_empty() {
        return check_single_cluster(replicas).map(|()| None);
    }
    check_accounted_for(replicas, choices.lost)?;
    let mut voters = having(replicas, &[Condition::Voter]);
    if let Some(chosen) = choices.survivor {
        let unusable = || Refusal::ChosenIsUnusable(chosen.to_owned());
        let found = voters.find(|voter| voter.id == chosen);
        return found.map(Some).ok_or_else(unusable);
    }
    let Some(survivor) = newest(voters) else {
        let readable = newest_readable(replicas).map(|replica| replica.id.to_owned());
        return Err(readable.map_or(Refusal::NoData, Refusal::OnlyReadable));
    };
    let voters = ids(replicas, &[Condition::Voter]);
    if voters.len() > survivor.voters.len() / 2 {
        return Err(Refusal::Majority {
            voters: voters.join(","),
            newest: survivor.id.to_owned(),
        });
    }
    Ok(Some(survivor))
}

/// Fails if two replicas have quorums in different clusters. That happens if a replica with an empty
/// volume has once been started without its peers.
fn check_single_cluster(replicas: &[Inspection<'_>]) -> Result<(), Refusal> {
    let running = || having(replicas, &[Condition::HasQuorum]);
    for replica in running().filter(|replica| !replica.voters.is_empty()) {
        let is_foreign = |other: &&Inspection<'_>| replica.voters.iter().all(|id| id != other.id);
        if let Some(other) = running().find(is_foreign) {
            return Err(Refusal::Split(replica.id.to_owned(), other.id.to_owned()));
        }
    }
    Ok(())
}

/// Fails if the data of a replica is unknown, and was not declared lost.
fn check_accounted_for(replicas: &[Inspection<'_>], lost: &[String]) -> Result<(), Refusal> {
    let not_lost = |id: &&str| lost.iter().all(|lost| lost != id);
    let check = |ids: Vec<&str>, refusal: fn(String) -> Refusal| {
        if ids.is_empty() {
            return Ok(());
        }
        Err(refusal(ids.join(",")))
    };
    check(ids(replicas, &[Condition::Recovering]), Refusal::Recovering)?;
    check(ids(replicas, &[Condition::Changing]), Refusal::Changing)?;
    let mut unreachable = ids(replicas, &[Condition::Unreachable]);
    unreachable.retain(not_lost);
    check(unreachable, Refusal::Unreachable)?;
    let mut unconfigured = unconfigured(replicas);
    unconfigured.retain(not_lost);
    check(unconfigured, Refusal::Unconfigured)
}

/// Returns the voters in the newest data that are not configured. A scale-down without a quorum
/// leaves such members behind, with their volumes.
fn unconfigured<'r>(replicas: &[Inspection<'r>]) -> Vec<&'r str> {
    let voters = newest_readable(replicas).map_or(&[][..], |replica| replica.voters);
    let ids = voters.iter().map(String::as_str);
    ids.filter(|id| !id.is_empty() && !is_configured(replicas, id))
        .collect()
}

fn is_configured(replicas: &[Inspection<'_>], id: &str) -> bool {
    replicas.iter().any(|replica| replica.id == id)
}

/// Returns the most useful sign that the cluster has continued without the survivor, if any.
fn evidence(
    survivor: &Inspection<'_>,
    replicas: &[Inspection<'_>],
    backup: Option<Timestamp>,
) -> Option<Evidence> {
    let newer = newest_readable(replicas).filter(|replica| replica.revision > survivor.revision);
    // `None` is less than any time.
    if let Some(backup) = backup
        && survivor.last_quorum.is_some_and(|last| last < backup)
        && newer.is_none_or(|replica| replica.last_quorum < Some(backup))
    {
        return Some(Evidence::Backup(backup));
    }
    if let Some(replica) = newer {
        return Some(Evidence::Replica(replica.id.to_owned()));
    }
    // A replica whose data is readable and not newer has received nothing that the survivor lacks.
    let corrupt = having(replicas, &[Condition::Corrupt]);
    let later = corrupt.filter_map(|replica| replica.last_quorum).max()?;
    (later.duration_since(survivor.last_quorum?) > SAME_FAILURE).then_some(Evidence::Quorum(later))
}

/// Returns the reason not to rebuild from the survivor. Outdated data is reported before a lack of
/// space, because the remedy for a lack of space preserves that data.
fn objection(
    survivor: &Inspection<'_>,
    evidence: Option<Evidence>,
    accepted_time: Option<Timestamp>,
) -> Option<Refusal> {
    let id = survivor.id.to_owned();
    let time = survivor.last_quorum.unwrap_or(Timestamp::UNIX_EPOCH);
    let is_accepted = accepted_time.is_some_and(|accepted| accepted <= time);
    if !is_accepted && let Some(evidence) = evidence {
        return Some(Refusal::Outdated { id, time, evidence });
    }
    if survivor.free_bytes < survivor.needed_bytes {
        return Some(Refusal::NoSpace {
            id,
            needed_mib: survivor.needed_bytes.div_ceil(MIB),
            free_mib: survivor.free_bytes / MIB,
        });
    }
    (!is_accepted).then_some(Refusal::NotAccepted { id, time })
}

fn having<'s, 'r>(
    replicas: &'s [Inspection<'r>],
    conditions: &'static [Condition],
) -> impl Iterator<Item = &'s Inspection<'r>> {
    let replicas = replicas.iter();
    replicas.filter(move |replica| conditions.contains(&replica.condition))
}

fn ids<'r>(replicas: &[Inspection<'r>], conditions: &'static [Condition]) -> Vec<&'r str> {
    let replicas = having(replicas, conditions);
    replicas.map(|replica| replica.id).collect()
}

/// The ID breaks ties, so that all replicas come to the same decision.
fn newest<'s, 'r>(
    replicas: impl Iterator<Item = &'s Inspection<'r>>,
) -> Option<&'s Inspection<'r>> {
    replicas.max_by_key(|replica| (replica.revision, replica.last_quorum, replica.id))
}

/// A learner that has not received any data has the revision 0.
fn newest_readable<'s, 'r>(replicas: &'s [Inspection<'r>]) -> Option<&'s Inspection<'r>> {
    newest(replicas.iter().filter(|replica| replica.revision > 0))
}
