//! The job store on etcd (docs/adr/0011), or on the file store that implements etcd's API.
//!
//! Each module uses only those below it:
//!
//! | Module | Responsibility |
//! |---|---|
//! | [`open`] | Starts what the [`flags`] select |
//! | [`jobs`] | Stores jobs under Dapr's keys, and partitions them among the replicas |
//! | [`supervisor`] | Keeps this replica's etcd process running |
//! | [`replicas`] | Adds and removes members, and recovers a cluster that has lost its quorum |
//! | [`server`] | Manages the process and the data of this replica's member, or the file store |
//! | [`client`] | Calls etcd's API |

mod client;
mod events;
mod flags;
mod jobs;
mod open;
mod replicas;
mod server;
mod supervisor;
#[cfg(test)]
pub(super) mod testing;

pub use self::server::launch;
pub(super) use self::{
    flags::EtcdFlags,
    open::{open, requirements},
};
