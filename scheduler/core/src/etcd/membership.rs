//! Assigns jobs to replicas. The replicas agree on the assignment through leased keys in etcd.
//!
//! Each replica counts the leadership keys and writes the total into its own key. There is a quorum
//! when every total equals the number of keys. At that point, every replica has seen the others and
//! has stopped firing jobs under its previous assignment.

use prost::{DecodeError, Message};
use prost_types::Any;

use super::keys::LEADERSHIP;
use crate::{
    partition::{Partition, Quorum},
    record::{Host, Leadership},
};

/// The identity of one scheduler replica, for the lifetime of one process.
#[derive(Clone, Debug)]
pub struct Replica {
    key: String,
    uid: u64,
    address: String,
}

/// A leadership key as it was read from the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeadershipKey {
    /// The full key, including the `dapr/leadership/` prefix.
    pub key: String,
    /// The encoded [`Leadership`].
    pub value: Vec<u8>,
}

/// The action that a replica must take after reading the leadership keys.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Create this replica's key with this value and attach it to the lease. Do nothing if the key
    /// exists.
    Join(Vec<u8>),
    /// Replace the value of this replica's key and attach the key to the lease. Do nothing if the
    /// value has changed since it was read.
    Update {
        /// The value that was read.
        previous: Vec<u8>,
        /// The new value.
        value: Vec<u8>,
    },
    /// Wait until a leadership key changes, and then read the keys again. Either another replica
    /// has not yet updated its replica count, or another process holds this replica's key. That
    /// process can be a predecessor whose lease has not expired.
    Wait,
    /// All replicas agree on the membership. This replica may fire jobs as long as each later read
    /// of the leadership keys yields the same quorum. Any other result means that it must stop
    /// firing.
    Quorum(Quorum),
}

// === impl Replica ===

impl Replica {
    /// Creates a replica with the given ID (`--id`) that serves RPCs at `address`. The caller must
    /// generate a random `uid` for each process.
    pub fn new(id: &str, uid: u64, address: String) -> Self {
        let key = format!("{LEADERSHIP}{id}");
        Self { key, uid, address }
    }

    /// Returns this replica's leadership key.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Returns the next action, given all keys under `dapr/leadership` in any order.
    ///
    /// # Errors
    /// Fails if a value is not a [`Leadership`] that contains a [`Host`]. Such a key must be
    /// deleted manually.
    pub fn next_step(&self, keys: &[LeadershipKey]) -> Result<Step, DecodeError> {
        let Some(own) = keys.iter().find(|found| found.key == self.key) else {
            return Ok(Step::Join(self.value(keys.len() + 1)));
        };
        let total = keys.len() as u64;
        let replicas = keys
            .iter()
            .map(|found| Leadership::decode(&*found.value))
            .collect::<Result<Vec<_>, _>>()?;
        if Leadership::decode(&*own.value)?.uid != self.uid {
            return Ok(Step::Wait);
        }
        let value = self.value(keys.len());
        if own.value != value {
            let previous = own.value.clone();
            return Ok(Step::Update { previous, value });
        }
        if replicas.iter().any(|replica| replica.total != total) {
            return Ok(Step::Wait);
        }
        let assigns_by_app = replicas.iter().all(|replica| replica.assigns_by_app);
        self.quorum(keys, assigns_by_app).map(Step::Quorum)
    }

    /// Returns the value of this replica's key while it counts `total` replicas.
    pub fn value(&self, total: usize) -> Vec<u8> {
        let host = Host {
            address: self.address.clone(),
        };
        let leadership = Leadership {
            total: total as u64,
            uid: self.uid,
            replica_data: Any::from_msg(&host).ok(),
            assigns_by_app: true,
        };
        leadership.encode_to_vec()
    }

    fn quorum(&self, keys: &[LeadershipKey], assigns_by_app: bool) -> Result<Quorum, DecodeError> {
        let mut keys: Vec<_> = keys.iter().collect();
        keys.sort_by(|one, other| one.key.cmp(&other.key));
        let hosts = keys
            .iter()
            .map(|found| found.address())
            .collect::<Result<Vec<_>, _>>()?;
        let mut sorted = hosts.clone();
        sorted.sort();
        let part = |index: Option<usize>| Partition {
            index: index.unwrap_or_default() as u64,
            count: keys.len() as u64,
        };
        Ok(Quorum {
            partition: part(keys.iter().position(|found| found.key == self.key)),
            share: part(sorted.iter().position(|address| *address == self.address)),
            hosts,
            assigns_by_app,
        })
    }
}

// === impl LeadershipKey ===

impl LeadershipKey {
    /// Returns the replica's gRPC address.
    ///
    /// # Errors
    /// Fails if the value is not a [`Leadership`] that contains a [`Host`].
    pub fn address(&self) -> Result<String, DecodeError> {
        let data = Leadership::decode(&*self.value)?.replica_data;
        Ok(data.unwrap_or_default().to_msg::<Host>()?.address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replica(id: u64) -> Replica {
        Replica::new(&format!("m-{id}"), id, format!("10.0.0.{}:50006", 9 - id))
    }

    fn put(keys: &mut Vec<LeadershipKey>, replica: &Replica, value: Vec<u8>) {
        keys.retain(|found| found.key != replica.key);
        let key = replica.key.clone();
        keys.insert(0, LeadershipKey { key, value });
    }

    /// Runs the membership protocol on all replicas until each replica reports a quorum.
    fn settle(keys: &mut Vec<LeadershipKey>, replicas: &[Replica]) -> Vec<Quorum> {
        for _ in 0..10 {
            let steps = replicas
                .iter()
                .map(|replica| replica.next_step(keys).unwrap());
            let steps: Vec<_> = steps.collect();
            if steps.iter().all(|step| matches!(step, Step::Quorum(_))) {
                let quorum = |step| match step {
                    Step::Quorum(quorum) => quorum,
                    _ => unreachable!(),
                };
                return steps.into_iter().map(quorum).collect();
            }
            for replica in replicas {
                match replica.next_step(keys).unwrap() {
                    Step::Join(value) | Step::Update { value, .. } => put(keys, replica, value),
                    Step::Wait | Step::Quorum(_) => {}
                }
            }
        }
        panic!("no quorum: {keys:?}");
    }

    #[test]
    fn replicas_agree_on_partitions_after_joins_and_leaves() {
        let mut keys = Vec::new();
        let replicas = [replica(0), replica(1), replica(2)];
        for count in [1, 2, 3] {
            let quorums = settle(&mut keys, &replicas[..count]);
            for (index, quorum) in quorums.iter().enumerate() {
                let index = index as u64;
                let count = count as u64;
                assert_eq!(quorum.partition, Partition { index, count });
                let share = count - 1 - index;
                assert_eq!(quorum.share.index, share, "addresses are in reverse order");
                assert_eq!(quorum.hosts[0], "10.0.0.9:50006");
                let own = format!("10.0.0.{}:50006", 9 - index);
                assert!(quorum.hosts.contains(&own) && !quorum.others().contains(&own));
                assert_eq!(quorum.others().len() as u64, count - 1);
            }
        }
        keys.retain(|found| found.key != replicas[0].key);
        let step = replicas[1].next_step(&keys).unwrap();
        assert!(matches!(step, Step::Update { .. }), "{step:?}");
        assert_eq!(settle(&mut keys, &replicas[1..])[0].hosts.len(), 2);
    }

    #[test]
    fn replicas_assign_by_app_only_if_all_of_them_can() {
        let mut keys = Vec::new();
        let replicas = [replica(0), replica(1)];
        assert!(settle(&mut keys, &replicas)[0].assigns_by_app);
        let dapr = Leadership {
            assigns_by_app: false,
            ..Leadership::decode(&*replicas[1].value(2)).unwrap()
        };
        put(&mut keys, &replicas[1], dapr.encode_to_vec());
        assert!(!settle(&mut keys, &replicas[..1])[0].assigns_by_app);
    }

    #[test]
    fn no_quorum_until_all_replicas_update_their_totals() {
        let mut keys = Vec::new();
        let [one, two] = [replica(0), replica(1)];
        settle(&mut keys, std::slice::from_ref(&one));
        let Step::Join(value) = two.next_step(&keys).unwrap() else {
            panic!("expected the second replica to join");
        };
        put(&mut keys, &two, value);
        assert_eq!(two.next_step(&keys), Ok(Step::Wait));
        assert!(matches!(one.next_step(&keys), Ok(Step::Update { .. })));
    }

    /// Checks that a second process with the same replica ID waits. If IDs are unique, a replica
    /// that restarts after a crash avoids this wait by revoking its predecessor's lease.
    #[test]
    fn another_process_with_the_same_id_waits() {
        let mut keys = Vec::new();
        let first = replica(0);
        settle(&mut keys, std::slice::from_ref(&first));
        let other = Replica::new("m-0", 77, first.address.clone());
        assert_eq!(other.next_step(&keys), Ok(Step::Wait));
        assert!(matches!(other.next_step(&[]), Ok(Step::Join(_))));
    }

    #[test]
    fn undecodable_leadership_key_is_an_error() {
        let mut keys = Vec::new();
        let replica = replica(0);
        settle(&mut keys, std::slice::from_ref(&replica));
        let key = "dapr/leadership/x".into();
        let value = b"x".to_vec();
        keys.push(LeadershipKey { key, value });
        assert!(replica.next_step(&keys).is_err());
    }
}
