//! The reasons for refusing a recovery, with their remedies.

use jiff::Timestamp;

/// How to use a backup without harm. After a rebuild, the outdated jobs would fire before a restore
/// could replace them.
const RESTORE: &str = "start an empty scheduler and restore that backup, as \
                       docs/guides/disaster-recovery.md#restore-instead-of-rebuilding describes";
/// The effects of a rebuild from data that lacks changes.
const HARM: &str = "new jobs are lost, deleted jobs come back, and deliveries are repeated";

/// The reason why the cluster is not rebuilt. Lists of replica IDs are comma-separated.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The administrator named a replica that is not configured.
    #[error("the scheduler has no replica named {0}")]
    Unknown(String),
    /// These replicas do not respond, and were not declared lost.
    #[error(
        "{0} did not respond and may still have data; start every replica, with an empty volume \
         if its volume is lost, or confirm that the data is destroyed with --lost={0}"
    )]
    Unreachable(String),
    /// These voting members are not configured, and were not declared lost.
    #[error(
        "the voters {0} are no longer configured and may have newer data; restore the previous \
         replica count or peers, or confirm that their data is destroyed with --lost={0}"
    )]
    Unconfigured(String),
    /// The first replica is in a cluster that does not include the second one.
    #[error(
        "{0} and {1} run separate clusters, so each has only some of the jobs; save the jobs of the \
         cluster that was started last with `trilby scheduler backup` on one of its replicas, \
         replace its volumes, and add that backup with `trilby scheduler restore --merge`"
    )]
    Split(String, String),
    /// This replica is already rebuilding the cluster.
    #[error(
        "a recovery is already running on {0}; wait for it, and run this command again to check"
    )]
    Recovering(String),
    /// The data of these replicas changed while it was read.
    #[error("the data of {0} is still changing; run this command again")]
    Changing(String),
    /// No replica has readable data.
    #[error(
        "no replica has readable data; start an empty scheduler, and run `trilby scheduler restore`"
    )]
    NoData,
    /// No replica can be the survivor, and this one has the newest readable data.
    #[error(
        "no replica is a voter whose etcd starts; save the jobs with `trilby scheduler backup \
         --from={0} FILE`, and unless you have a newer backup, {RESTORE}"
    )]
    OnlyReadable(String),
    /// The administrator chose a replica that cannot be the survivor.
    #[error(
        "{0} is not a voter with readable data and an etcd that starts; choose another replica \
         with --from, or omit that flag"
    )]
    ChosenIsUnusable(String),
    /// The usable voters are enough for a quorum.
    #[error(
        "the usable voters ({voters}) are enough for a quorum; check their logs and the network \
         between them, or keep only the newest data with --from={newest}"
    )]
    Majority {
        /// The IDs of these voters.
        voters: String,
        /// The ID of the voter with the newest data.
        newest: String,
    },
    /// The cluster has continued without the survivor.
    #[error(
        "the data of {id} is outdated, because {evidence}.\nAfter a rebuild from {id}, {HARM}. \
         To rebuild nevertheless, add --accept-data-as-of={time}"
    )]
    Outdated {
        /// The ID of the survivor.
        id: String,
        /// The time of the survivor's data.
        time: Timestamp,
        /// The sign that there were later changes.
        evidence: Evidence,
    },
    /// The survivor's volume has no space for a copy of the data.
    #[error(
        "a rebuild needs {needed_mib} MiB on the volume of {id}, which has only {free_mib} MiB \
         free; enlarge the volume, or save the jobs with `trilby scheduler backup --from={id} \
         FILE`, and unless you have a newer backup, {RESTORE}"
    )]
    NoSpace {
        /// The ID of the survivor.
        id: String,
        /// The free space that the rebuild needs.
        needed_mib: u64,
        /// The free space on the volume.
        free_mib: u64,
    },
    /// Nothing shows whether the survivor has missed changes, and its time was not accepted.
    #[error(
        "it is unknown whether the other replicas continued without {id} after its last quorum. \
         If they did, then after a rebuild {HARM}. Choose one:\n  \
         - If jobs stopped firing at the time of that quorum, add --accept-data-as-of={time}.\n  \
         - If jobs kept firing, or if you are unsure, take the newer of your latest backup and \
         `trilby scheduler backup --from={id} FILE`. Then {RESTORE}"
    )]
    NotAccepted {
        /// The ID of the survivor.
        id: String,
        /// The time of the survivor's data.
        time: Timestamp,
    },
}

/// A sign that the cluster has continued without the survivor. Its text includes the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Evidence {
    /// A scheduled backup began at this time, after the survivor's last quorum.
    #[error("the scheduled backup of {0} is newer. Download it, {RESTORE}")]
    Backup(Timestamp),
    /// This replica has newer data that is readable.
    #[error(
        "{0} has newer data. Save it with `trilby scheduler backup --from={0} FILE`, {RESTORE}"
    )]
    Replica(String),
    /// A replica whose data is corrupt had a quorum at this time.
    #[error(
        "the other replicas still had a quorum at {0}. Take the newer of your latest backup and \
         one from `trilby scheduler backup --from`, {RESTORE}"
    )]
    Quorum(Timestamp),
}
