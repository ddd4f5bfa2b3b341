//! The stores for jobs. The rest of the scheduler sees only the trait [`JobStore`](interface::JobStore)
//! and the [`StoreFlags`] that choose its implementation.
//!
//! Every store must pass the tests in `store/contract.rs`.

mod choice;
#[cfg(test)]
mod contract;
mod environment;
mod etcd;
mod interface;
mod postgres;

pub use self::etcd::launch;
#[cfg(test)]
pub(crate) use self::etcd::testing::{unreachable, with_empty_store};
pub(crate) use self::{
    choice::StoreFlags,
    environment::{Environment, Member},
    interface::{Hosts, Import, REDIRECT_DELAY, Store, Subscribers, exported},
};
