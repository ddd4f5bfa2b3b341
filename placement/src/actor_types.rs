//! Keeps the table of a namespace small enough for its sidecars. A sidecar that receives a larger
//! table reconnects forever, so one report too many would stop the actors of all apps.

use tonic::Status;
use trilby_net::{Quota, Share};
use trilby_placement_core::{Host, MESSAGE_LIMIT};

/// The size of a table's entries in bytes. The rest of a message holds its version and operation.
const MAX_BYTES: usize = MESSAGE_LIMIT - 1024;
/// Minimum step by which a reservation grows, in bytes. It bounds the number of a stream's shares.
const MIN_GROWTH_BYTES: usize = 128;

/// The space in the table of each namespace.
#[derive(Debug)]
pub(crate) struct TypesQuota(Quota<String>);

/// The part of the table that is reserved for the actor types of one stream.
#[derive(Debug, Default)]
pub(crate) struct ActorTypes {
    bytes: usize,
    shares: Vec<Share<String>>,
}

impl Default for TypesQuota {
    fn default() -> Self {
        Self(Quota::new(MAX_BYTES))
    }
}

impl TypesQuota {
    /// Grows `reserved` until it covers the actor types of `host`. Fails with `RESOURCE_EXHAUSTED`
    /// if the namespace's table has no room for them.
    pub(crate) fn reserve(&self, reserved: &mut ActorTypes, host: &Host) -> Result<(), Status> {
        let missing = match host.table_bytes().saturating_sub(reserved.bytes) {
            0 => return Ok(()),
            missing if reserved.shares.is_empty() => missing,
            missing => missing.max(MIN_GROWTH_BYTES),
        };
        let namespace = &host.namespace;
        let share = self
            .0
            .try_take_many(namespace.clone(), missing)
            .ok_or_else(|| {
                Status::resource_exhausted(format!(
                    "the actor table of namespace {namespace} has reached the {} MiB that sidecars \
                 accept; spread apps across more namespaces",
                    MESSAGE_LIMIT >> 20
                ))
            })?;
        reserved.bytes += missing;
        reserved.shares.push(share);
        Ok(())
    }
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
        let take = |host| {
            let mut reserved = ActorTypes::default();
            quota.reserve(&mut reserved, &host).map(|()| reserved)
        };
        let mut taken: Vec<_> = (0..10)
            .map(|_| take(host("greedy", 400)).unwrap())
            .collect();
        let status = take(host("greedy", 400)).unwrap_err();
        assert_eq!(status.code(), tonic::Code::ResourceExhausted);
        assert!(take(host("other", 400)).is_ok());
        let mut last = taken.pop().unwrap();
        quota.reserve(&mut last, &host("greedy", 401)).unwrap();
        drop(last);
        assert!(take(host("greedy", 400)).is_ok());
    }
}
