//! Limits the memory used by the actor types of a namespace. Any client with an identity in the
//! namespace can report an arbitrary number of types.

use tonic::Status;
use trilby_net::{Quota, Share};
use trilby_placement_core::Host;

/// The maximum size of the actor types of one namespace, in KiB. This is enough for 10,000 hosts
/// with 30 types each.
const MAX_KIB: usize = 32 << 10;
/// The overhead of one actor type in addition to its name, in bytes.
const TYPE_OVERHEAD_BYTES: usize = 64;

/// The memory quota for actor types, by namespace.
#[derive(Debug)]
pub(crate) struct TypesQuota(Quota<String>);

/// The part of the quota that is reserved for the actor types of one stream.
#[derive(Debug)]
pub(crate) struct ActorTypes {
    kib: usize,
    _share: Share<String>,
}

// === impl TypesQuota ===

impl Default for TypesQuota {
    fn default() -> Self {
        Self(Quota::new(MAX_KIB))
    }
}

impl TypesQuota {
    /// Reserves quota for the actor types of a host until the result is dropped. Fails with
    /// `RESOURCE_EXHAUSTED` if the namespace does not have enough quota left.
    pub(crate) fn take(&self, host: &Host) -> Result<ActorTypes, Status> {
        let (kib, namespace) = (kib(host), &host.namespace);
        match self.0.try_take_many(namespace.clone(), kib) {
            Some(share) => Ok(ActorTypes { kib, _share: share }),
            None => Err(Status::resource_exhausted(format!(
                "the actor types of namespace {namespace} exceed the limit of {} MiB",
                MAX_KIB >> 10
            ))),
        }
    }
}

// === impl ActorTypes ===

impl ActorTypes {
    /// Returns true if this reservation is large enough for the actor types of `host`.
    pub(crate) fn covers(&self, host: &Host) -> bool {
        kib(host) <= self.kib
    }
}

fn kib(host: &Host) -> usize {
    let bytes = host
        .entities
        .iter()
        .map(|name| name.len() + TYPE_OVERHEAD_BYTES);
    bytes.sum::<usize>().div_ceil(1 << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quota_is_enforced_per_namespace() {
        let quota = TypesQuota::default();
        let host = |namespace: &str, types| Host {
            namespace: namespace.into(),
            entities: vec!["x".repeat(1000); types],
            ..Host::default()
        };
        let mut taken: Vec<_> = (0..10)
            .map(|_| quota.take(&host("greedy", 3000)).unwrap())
            .collect();
        let status = quota.take(&host("greedy", 3000)).unwrap_err();
        assert_eq!(status.code(), tonic::Code::ResourceExhausted);
        assert!(quota.take(&host("other", 3000)).is_ok());
        let last = taken.pop().unwrap();
        assert!(last.covers(&host("greedy", 2999)) && !last.covers(&host("greedy", 3001)));
        drop(last);
        assert!(quota.take(&host("greedy", 3000)).is_ok());
    }
}
