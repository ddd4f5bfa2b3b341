//! The keys under which the scheduler stores its state in etcd.

/// Prefix of the etcd keys that store jobs ([`crate::record::Job`]). The rest of the key is the
/// job's composed name.
pub const JOBS: &str = "dapr/jobs/";
/// Prefix of the etcd keys that store counters ([`crate::record::Counter`]). The rest of the key is
/// the job's composed name.
pub const COUNTERS: &str = "dapr/counters/";
/// Prefix of the etcd keys that store [`crate::record::Leadership`] records. The rest of the key is
/// the replica's ID.
pub const LEADERSHIP: &str = "dapr/leadership/";
/// The etcd key that stores the last [`crate::Restore`]. Dapr's scheduler does not have this
/// key. It sorts shortly after [`JOBS`], so that one watch reports it in order with the jobs.
pub const RESTORE: &str = "dapr/restore";
