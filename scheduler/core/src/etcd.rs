//! The decisions that only the job store on etcd needs.

pub mod keys;
pub mod maintenance;
pub mod membership;
pub mod pagination;
pub mod recovery;
pub mod split;
