//! Who owns which jobs, agreed on through leased keys in etcd.
//!
//! Each replica counts the leadership keys and writes the total into its own. Once all totals are
//! the number of keys, there is a quorum: every replica has seen the others, and has stopped firing
//! by any older count.

use prost::{DecodeError, Message};
use prost_types::Any;

use crate::{
    name,
    record::{Host, Leadership},
};

/// One replica in one incarnation.
#[derive(Clone, Debug)]
pub struct Replica {
    key: String,
    uid: u64,
    address: String,
    group_commit: bool,
}

/// A leadership key as read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeadershipKey {
    /// The key.
    pub key: String,
    /// A [`Leadership`], encoded.
    pub value: Vec<u8>,
}

/// What a replica must do about the leadership keys it has read.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Put the own key with this value, attached to the lease, if it does not exist.
    Join(Vec<u8>),
    /// Replace the own key's value, attached to the lease, if it still is the one that was read.
    Update {
        /// What was read.
        previous: Vec<u8>,
        /// What to put.
        value: Vec<u8>,
    },
    /// Read the keys again after the next change of any of them: another has to agree first, or
    /// another process holds the own key, such as a predecessor whose lease has not expired.
    Wait,
    /// All agree. Unchanged for as long as the same quorum comes of each later reading; with any
    /// other step, or another quorum, firing must stop.
    Quorum(Quorum),
}

/// What all replicas have agreed on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quorum {
    /// The own part of the jobs.
    pub partition: Partition,
    /// The addresses of all replicas, in the order of their keys, as `WatchHosts` lists them.
    pub hosts: Vec<String>,
    /// The own part of each concurrency limit. Its index is that of the own address among the
    /// sorted ones.
    pub share: Partition,
}

/// One of `count` equal parts; by default the whole.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Partition {
    /// Which part, from 0.
    pub index: u64,
    /// How many there are.
    pub count: u64,
}

// === impl Quorum ===

impl Quorum {
    /// The addresses of the other replicas.
    pub fn others(&self) -> Vec<String> {
        let numbered = (0..).zip(&self.hosts);
        let others = numbered.filter(|(index, _)| *index != self.partition.index);
        others.map(|(_, address)| address.clone()).collect()
    }
}

// === impl Partition ===

impl Partition {
    /// Whether a job with this partition id is in this part.
    pub fn owns(self, partition_id: u64) -> bool {
        self.count <= 1 || partition_id % self.count == self.index
    }

    /// The part of a concurrency limit: the parts add up to the limit, but none is zero.
    pub fn limit(self, limit: u32) -> u32 {
        let count = u32::try_from(self.count.max(1)).unwrap_or(u32::MAX);
        let rest = u64::from(limit % count);
        (limit / count + u32::from(self.index < rest)).max(1)
    }
}

// === impl Replica ===

impl Replica {
    /// A replica with this id (`--id`) whose rpcs are served at this address. `uid` is drawn at
    /// random for each incarnation.
    pub fn new(id: &str, uid: u64, address: String) -> Self {
        let key = format!("{}{id}", name::LEADERSHIP);
        Self {
            key,
            uid,
            address,
            group_commit: false,
        }
    }

    /// Sets whether this replica allows jobs to share a revision. By default it does not.
    #[must_use]
    pub fn with_group_commit(self, group_commit: bool) -> Self {
        Self {
            group_commit,
            ..self
        }
    }

    /// Returns true if this replica and all replicas in `keys` allow jobs to share a revision.
    pub fn may_group_commit(&self, keys: &[LeadershipKey]) -> bool {
        let allows = |key: &LeadershipKey| {
            Leadership::decode(&*key.value).is_ok_and(|replica| replica.group_commit)
        };
        self.group_commit && keys.iter().all(allows)
    }

    /// Returns true if no other replica in `keys` is certain to keep shared revisions from Dapr's
    /// scheduler after this one has exited.
    pub fn must_separate_before_exit(&self, keys: &[LeadershipKey]) -> bool {
        !self.may_group_commit(keys) || keys.iter().all(|found| found.key == self.key)
    }

    /// The own leadership key.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// What to do, given all keys below `dapr/leadership`, in any order.
    ///
    /// # Errors
    /// If a value is no [`Leadership`] with a [`Host`]; such a key has to be removed by hand.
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
        self.quorum(keys).map(Step::Quorum)
    }

    /// Returns the step that keeps all replicas from a quorum until the next regular step: a total
    /// of zero, which matches no number of keys. Returns `None` if this replica has not joined.
    pub fn veto(&self, keys: &[LeadershipKey]) -> Option<Step> {
        let own = keys.iter().find(|found| found.key == self.key)?;
        let is_own = Leadership::decode(&*own.value).is_ok_and(|found| found.uid == self.uid);
        is_own.then(|| Step::Update {
            previous: own.value.clone(),
            value: self.value(0),
        })
    }

    fn value(&self, total: usize) -> Vec<u8> {
        let host = Host {
            address: self.address.clone(),
        };
        let leadership = Leadership {
            total: total as u64,
            uid: self.uid,
            replica_data: Any::from_msg(&host).ok(),
            group_commit: self.group_commit,
        };
        leadership.encode_to_vec()
    }

    fn quorum(&self, keys: &[LeadershipKey]) -> Result<Quorum, DecodeError> {
        let mut keys: Vec<_> = keys.iter().collect();
        keys.sort_by(|one, other| one.key.cmp(&other.key));
        let hosts = keys
            .iter()
            .map(|found| address(&found.value))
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
        })
    }
}

fn address(value: &[u8]) -> Result<String, DecodeError> {
    let data = Leadership::decode(value)?.replica_data.unwrap_or_default();
    Ok(data.to_msg::<Host>()?.address)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn replica(id: u64) -> Replica {
        Replica::new(&format!("m-{id}"), id, format!("10.0.0.{}:50006", 9 - id))
    }

    fn put(keys: &mut Vec<LeadershipKey>, replica: &Replica, value: Vec<u8>) {
        keys.retain(|found| found.key != replica.key);
        let key = replica.key.clone();
        keys.insert(0, LeadershipKey { key, value });
    }

    /// Lets each replica act on the keys until none has anything to do.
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
    fn replicas_that_come_and_go_agree_on_parts() {
        let (mut keys, replicas) = (Vec::new(), [replica(0), replica(1), replica(2)]);
        for count in [1, 2, 3] {
            let quorums = settle(&mut keys, &replicas[..count]);
            for (index, quorum) in quorums.iter().enumerate() {
                let (index, count) = (index as u64, count as u64);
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
        let waits = replicas[1].next_step(&keys).unwrap();
        assert!(matches!(waits, Step::Update { .. }), "{waits:?}");
        assert_eq!(settle(&mut keys, &replicas[1..])[0].hosts.len(), 2);
    }

    #[test]
    fn nobody_fires_before_all_have_counted_anew() {
        let (mut keys, [one, two]) = (Vec::new(), [replica(0), replica(1)]);
        settle(&mut keys, std::slice::from_ref(&one));
        let Step::Join(value) = two.next_step(&keys).unwrap() else {
            panic!("the second one joins");
        };
        put(&mut keys, &two, value);
        assert_eq!(two.next_step(&keys), Ok(Step::Wait));
        assert!(matches!(one.next_step(&keys), Ok(Step::Update { .. })));
    }

    #[test]
    fn a_veto_holds_even_if_the_number_of_replicas_returns_to_the_old_total() {
        let (mut keys, [one, two, three]) = (Vec::new(), [replica(0), replica(1), replica(2)]);
        settle(&mut keys, &[one.clone(), two.clone()]);
        assert_eq!(three.veto(&keys), None);
        let Some(Step::Update { value, .. }) = one.veto(&keys) else {
            panic!("a member can veto");
        };
        put(&mut keys, &one, value);
        keys.retain(|found| found.key != two.key);
        put(&mut keys, &three, three.value(2));
        assert_eq!(three.next_step(&keys), Ok(Step::Wait));
        assert_eq!(settle(&mut keys, &[one, three]).len(), 2);
    }

    #[test]
    fn only_a_replica_with_a_successor_of_its_kind_may_leave_shared_revisions() {
        let [one, two] = [0, 1].map(|id| replica(id).with_group_commit(true));
        let must_separate = |replicas: &[Replica]| {
            let mut keys = Vec::new();
            settle(&mut keys, replicas);
            one.must_separate_before_exit(&keys)
        };
        assert!(must_separate(std::slice::from_ref(&one)));
        assert!(!must_separate(&[one.clone(), two.clone()]));
        assert!(must_separate(&[one.clone(), two.clone(), replica(2)]));
    }

    /// Also after a crash, until the lease of the predecessor has expired.
    #[test]
    fn another_process_with_the_same_id_waits() {
        let (mut keys, first) = (Vec::new(), replica(0));
        settle(&mut keys, std::slice::from_ref(&first));
        let other = Replica::new("m-0", 77, first.address.clone());
        assert_eq!(other.next_step(&keys), Ok(Step::Wait));
        assert!(matches!(other.next_step(&[]), Ok(Step::Join(_))));
    }

    #[test]
    fn a_foreign_key_is_an_error() {
        let (mut keys, replica) = (Vec::new(), replica(0));
        settle(&mut keys, std::slice::from_ref(&replica));
        let (key, value) = ("dapr/leadership/x".into(), b"x".to_vec());
        keys.push(LeadershipKey { key, value });
        assert!(replica.next_step(&keys).is_err());
    }

    proptest! {
        #[test]
        fn exactly_one_part_has_each_job(partition_id: u64, count in 1_u64..9) {
            let parts = (0..count).map(|index| Partition { index, count });
            prop_assert_eq!(parts.filter(|part| part.owns(partition_id)).count(), 1);
        }

        #[test]
        fn parts_of_a_limit_add_up_but_none_is_zero(limit in 1_u32.., count in 1_u64..9) {
            let parts = (0..count).map(|index| Partition { index, count }.limit(limit));
            let sum: u64 = parts.map(u64::from).sum();
            prop_assert_eq!(sum, u64::from(limit).max(count));
        }
    }
}
