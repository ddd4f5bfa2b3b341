//! The room that the actor types of a namespace take: whoever has an identity there may tell any number.

use tonic::Status;
use trilby_net::{Quota, Share};
use trilby_placement_core::Host;

/// What the actor types of a namespace may take, in KiB: those of 10,000 hosts with 30 types each.
const MAX_KIB: usize = 32 << 10;
/// What each takes beside its name, in bytes.
const TYPE_BYTES: usize = 64;

/// The room for actor types, by namespace.
#[derive(Debug)]
pub(crate) struct TypesQuota(Quota<String>);

/// What the actor types of a stream take of it.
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
    /// Takes what the types of a host need, until it is dropped. Fails if that is not left.
    pub(crate) fn take(&self, host: &Host) -> Result<ActorTypes, Status> {
        let (kib, namespace) = (kib(host), &host.namespace);
        match self.0.try_take_many(namespace.clone(), kib) {
            Some(share) => Ok(ActorTypes { kib, _share: share }),
            None => Err(Status::resource_exhausted(format!(
                "the actor types of namespace {namespace} take more than {} MiB",
                MAX_KIB >> 10
            ))),
        }
    }
}

// === impl ActorTypes ===

impl ActorTypes {
    /// Whether there is room for the types of a host.
    pub(crate) fn covers(&self, host: &Host) -> bool {
        kib(host) <= self.kib
    }
}

fn kib(host: &Host) -> usize {
    let bytes = host.entities.iter().map(|name| name.len() + TYPE_BYTES);
    bytes.sum::<usize>().div_ceil(1 << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_one_namespace_fills_is_not_anothers() {
        let quota = TypesQuota::default();
        let host = |namespace: &str, types| Host {
            namespace: namespace.into(),
            entities: vec!["x".repeat(1000); types],
            ..Host::default()
        };
        let mut taken: Vec<_> = (0..10)
            .map(|_| quota.take(&host("greedy", 3000)).unwrap())
            .collect();
        let refused = quota.take(&host("greedy", 3000)).unwrap_err();
        assert_eq!(refused.code(), tonic::Code::ResourceExhausted);
        assert!(quota.take(&host("other", 3000)).is_ok());
        let last = taken.pop().unwrap();
        assert!(last.covers(&host("greedy", 2999)) && !last.covers(&host("greedy", 3001)));
        drop(last);
        assert!(quota.take(&host("greedy", 3000)).is_ok());
    }
}
