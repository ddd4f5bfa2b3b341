//! A client for etcd's API, with timeouts, retries and authentication.

mod credentials;
mod external;
pub(super) mod fence;
mod lease;
mod members;
mod operations;
mod pages;
pub(super) mod request;
mod watch;

pub(super) use self::{
    credentials::Credentials,
    external::external,
    lease::Lease,
    members::{Members, has_started, is_at, label, report_failure, wait_until_voter},
    operations::Client,
    pages::{Page, Pages},
    watch::Watch,
};
