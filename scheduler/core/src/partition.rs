//! Divides the jobs and the concurrency limits among replicas that all fire jobs.
//!
//! daprd declares limits only for the steps and the activities of workflows. One replica owns these
//! jobs of an app, so that it can enforce the limits alone (docs/adr/0029). The partition ID assigns
//! all other jobs.

use crate::name;

/// A multiple of every number of replicas up to six.
const WORKFLOW_BUCKETS: u64 = 60;

/// Returns the partition ID for a new version of the job with this composed name.
///
/// The ID is `random`, except that all steps of one workflow get the same owner. Only that owner knows
/// whether the workflow is paused, and the ID decides about the owner unless [`Quorum::assigns_by_app`].
pub fn partition_id(name: &str, random: u64) -> u64 {
    let Some(instance) = name::workflow_instance(name) else {
        return random;
    };
    random % (u64::MAX / WORKFLOW_BUCKETS) * WORKFLOW_BUCKETS + hash(instance) % WORKFLOW_BUCKETS
}

/// Every replica must compute the same hash, which the standard library does not promise.
fn hash(text: &str) -> u64 {
    let mix = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    text.bytes().fold(0xcbf2_9ce4_8422_2325, mix) >> 8
}

/// The membership that all replicas have agreed on, as seen by one replica. The default value is a
/// single replica that owns everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Quorum {
    /// This replica's partition of the jobs.
    pub partition: Partition,
    /// The addresses of all replicas, in the order of their leadership keys. `WatchHosts` returns
    /// this list.
    pub hosts: Vec<String>,
    /// This replica's share of a concurrency limit whose jobs have several owners. The share's index
    /// is the position of this replica's address in the sorted list of addresses.
    pub share: Partition,
    /// True if one replica owns the workflow steps and the activities of an app, whatever their
    /// partition IDs are. False while a replica lacks this rule, as Dapr's scheduler does.
    pub assigns_by_app: bool,
}

/// One of `count` equal shares of something that the replicas divide: either the jobs or a
/// concurrency limit. The default value is a single share that covers everything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Partition {
    /// Zero-based index of this partition.
    pub index: u64,
    /// Total number of partitions.
    pub count: u64,
}

// === impl Quorum ===

impl Quorum {
    /// Returns true if this replica owns the job with this composed name and partition ID.
    pub fn owns(&self, name: &str, partition_id: u64) -> bool {
        self.partition
            .owns(self.app_of(name).map_or(partition_id, hash))
    }

    /// Returns this replica's share of the concurrency limits of `consumer` (an actor type).
    pub(crate) fn share_of(&self, consumer: &str) -> Partition {
        match self.app_of(consumer) {
            Some(_) => Partition::default(),
            None => self.share,
        }
    }

    fn app_of<'n>(&self, name: &'n str) -> Option<&'n str> {
        if !self.assigns_by_app {
            return None;
        }
        name::workflow_app(name)
    }

    /// Returns the addresses of the other replicas.
    pub fn others(&self) -> Vec<String> {
        let numbered = (0..).zip(&self.hosts);
        let others = numbered.filter(|(index, _)| *index != self.partition.index);
        others.map(|(_, address)| address.clone()).collect()
    }
}

// === impl Partition ===

impl Partition {
    /// Returns true if a job with this partition ID belongs to this partition.
    fn owns(self, partition_id: u64) -> bool {
        self.count <= 1 || partition_id % self.count == self.index
    }

    /// Returns this partition's share of a concurrency limit.
    ///
    /// The shares add up to the limit, except that every share is at least 1.
    pub fn limit(self, limit: u32) -> u32 {
        let count = u32::try_from(self.count.max(1)).unwrap_or(u32::MAX);
        let rest = u64::from(limit % count);
        (limit / count + u32::from(self.index < rest)).max(1)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn step(instance: u32, reminder: &str) -> String {
        format!("actorreminder||ns||dapr.internal.ns.app.workflow||order-{instance}||{reminder}")
    }

    #[test]
    fn workflows_are_spread_over_the_replicas() {
        for owner in 0..3 {
            let ids = (0..900).map(|instance| partition_id(&step(instance, "start"), 0));
            let owned = ids.filter(|id| id % 3 == owner).count();
            assert!((250..350).contains(&owned), "{owned}");
        }
    }

    fn owner(name: &str, partition_id: u64, assigns_by_app: bool) -> u64 {
        let quorum = |index| Quorum {
            partition: Partition { index, count: 3 },
            assigns_by_app,
            ..Quorum::default()
        };
        let owners = (0..3).filter(|index| quorum(*index).owns(name, partition_id));
        let [owner] = owners.collect::<Vec<_>>().try_into().unwrap();
        owner
    }

    fn reminder(app: u32, kind: &str) -> String {
        format!("actorreminder||ns||dapr.internal.ns.app-{app}.{kind}||id||name")
    }

    #[test]
    fn apps_are_spread_over_the_replicas() {
        for index in 0..3 {
            let owners = (0..900).map(|app| owner(&reminder(app, "activity"), 0, true));
            let owned = owners.filter(|owner| *owner == index).count();
            assert!((250..350).contains(&owned), "{owned}");
        }
    }

    proptest! {
        #[test]
        fn steps_and_activities_of_an_app_have_one_owner(app: u32, ids: [u64; 2]) {
            let step = owner(&reminder(app, "workflow"), ids[0], true);
            prop_assert_eq!(step, owner(&reminder(app, "activity"), ids[1], true));
        }

        #[test]
        fn the_partition_id_assigns_all_other_jobs(app: u32, id: u64) {
            prop_assert_eq!(owner(&reminder(app, "activity"), id, false), id % 3);
            prop_assert_eq!(owner(&reminder(app, "retentioner"), id, true), id % 3);
            prop_assert_eq!(owner("actorreminder||ns||my.activity||id||name", id, true), id % 3);
            prop_assert_eq!(owner("app||ns||dapr.internal.ns.a.activity||name", id, true), id % 3);
        }

        #[test]
        fn steps_of_a_workflow_have_one_owner(instance: u32, random: [u64; 2], count in 1_u64..7) {
            let start = partition_id(&step(instance, "start"), random[0]);
            let event = partition_id(&step(instance, "new-event"), random[1]);
            prop_assert_eq!(start % count, event % count);
        }

        #[test]
        fn exactly_one_partition_owns_each_job(partition_id: u64, count in 1_u64..9) {
            let parts = (0..count).map(|index| Partition { index, count });
            prop_assert_eq!(parts.filter(|part| part.owns(partition_id)).count(), 1);
        }

        #[test]
        fn shares_of_a_limit_add_up_and_are_at_least_one(limit in 1_u32.., count in 1_u64..9) {
            let parts = (0..count).map(|index| Partition { index, count }.limit(limit));
            let sum: u64 = parts.map(u64::from).sum();
            prop_assert_eq!(sum, u64::from(limit).max(count));
        }
    }
}
