//! Divides the jobs and the concurrency limits among replicas that all fire jobs.

use crate::name;

/// A multiple of every number of replicas up to six.
const WORKFLOW_BUCKETS: u64 = 60;

/// Returns the partition ID for a new version of the job with this composed name.
///
/// The ID is `random`, except that all steps of one workflow get the same owner. Only that owner knows
/// whether the workflow is paused.
pub fn partition_id(name: &str, random: u64) -> u64 {
    let Some(instance) = name::workflow_instance(name) else {
        return random;
    };
    // Every replica must compute the same hash, which the standard library does not promise.
    let mix = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    let bucket = (instance.bytes().fold(0xcbf2_9ce4_8422_2325, mix) >> 8) % WORKFLOW_BUCKETS;
    random % (u64::MAX / WORKFLOW_BUCKETS) * WORKFLOW_BUCKETS + bucket
}

/// The membership that all replicas have agreed on, as seen by one replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quorum {
    /// This replica's partition of the jobs.
    pub partition: Partition,
    /// The addresses of all replicas, in the order of their leadership keys. `WatchHosts` returns
    /// this list.
    pub hosts: Vec<String>,
    /// This replica's share of each concurrency limit. The share's index is the position of this
    /// replica's address in the sorted list of addresses.
    pub share: Partition,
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
    pub fn owns(self, partition_id: u64) -> bool {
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

    proptest! {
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
