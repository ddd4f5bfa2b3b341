//! Divides the jobs and the concurrency limits among replicas that all fire jobs.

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

    proptest! {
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
