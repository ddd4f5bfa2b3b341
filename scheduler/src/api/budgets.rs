//! Admits requests: applies the [`Limits`] of each namespace, and bounds the requests in progress.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;
use trilby_k8s::PodEvents;
use trilby_net::{Quota, Share};
use trilby_scheduler_core::{Priority, Usage, name::namespace_and_target};

use crate::{
    events,
    limits::{Limits, quantity},
};

/// Maximum time that a request waits behind other requests from the same namespace. Dapr's
/// scheduler has no such timeout, so it is longer than clients wait.
pub(crate) const QUEUE_TIMEOUT: Duration = Duration::from_mins(5);
/// Delay before a rejection is returned, so that a client that retries immediately uses little CPU.
const REJECTION_DELAY: Duration = Duration::from_secs(1);
/// Minimum interval between log lines about rejected requests.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of writes that one namespace can have in the store's queue. This limits how long one
/// namespace can delay the writes of other namespaces.
const MAX_WRITES: usize = 128;
/// A job counts as one more write toward [`MAX_WRITES`] for each this many bytes. The store renews leases
/// only after its queued writes, so a burst of large jobs could otherwise cost a replica its lease.
const BYTES_PER_WRITE: usize = 128 * 1024;
/// Weight of one bulk delete: it counts as this many writes toward [`MAX_WRITES`].
const BULK_WEIGHT: usize = 8;
/// Maximum number of unfinished list requests per namespace. A request is unfinished until the
/// client has read the response.
const MAX_LISTS: usize = 4;
/// Size above which a list is large, in bytes. A namespace has one large list in progress at a
/// time, whatever its size.
pub(super) const LARGE_LIST_BYTES: usize = 4 * 1024 * 1024;
/// Maximum number of unfinished get requests per namespace. A request is unfinished until the
/// client has read the response.
const MAX_GETS: usize = 16;

/// A reserved part of a namespace's budget. Dropping the permit releases the reservation.
pub(super) type Permit = Share<String>;

/// The admission state of this replica, for each namespace.
#[derive(Debug)]
pub(crate) struct Budgets {
    limits: Limits,
    has_mtls: bool,
    usage: Arc<Mutex<Usage>>,
    pod_events: PodEvents,
    /// The earliest time at which the next rejected request may be logged.
    next_log: Mutex<Instant>,
    writes: Quota<String>,
    lists: Quota<String>,
    list_reads: Quota<String>,
    large_lists: Quota<String>,
    gets: Quota<String>,
}

/// The error for a request that exceeds a namespace limit.
#[derive(Debug)]
pub(super) struct Rejection(pub(super) Status);

// === impl Budgets ===

impl Budgets {
    pub(crate) fn new(
        limits: Limits,
        has_mtls: bool,
        usage: Arc<Mutex<Usage>>,
        pod_events: PodEvents,
    ) -> Self {
        Self {
            limits,
            has_mtls,
            usage,
            pod_events,
            next_log: Mutex::new(Instant::now()),
            writes: Quota::new(MAX_WRITES),
            lists: Quota::new(MAX_LISTS),
            list_reads: Quota::new(1),
            large_lists: Quota::new(1),
            gets: Quota::new(MAX_GETS),
        }
    }

    pub(super) fn limits(&self) -> Limits {
        self.limits
    }

    /// Waits until the namespace may write a job of `size` bytes. `name` is the job's composed
    /// name.
    pub(super) async fn schedule(
        &self,
        name: &str,
        size: usize,
        priority: Priority,
    ) -> Result<Permit, Rejection> {
        let (namespace, _) = namespace_and_target(name);
        if self.limits.are_enforced {
            self.check_space(name, size, priority)?;
        }
        queue(&self.writes, namespace, 1 + size / BYTES_PER_WRITE).await
    }

    /// Waits until a job can be deleted. No quota applies to deletes.
    pub(super) async fn delete(&self, namespace: &str) -> Result<Permit, Rejection> {
        queue(&self.writes, namespace, 1).await
    }

    /// Waits until a range of jobs can be deleted.
    pub(super) async fn delete_all(&self, namespace: &str) -> Result<Permit, Rejection> {
        queue(&self.writes, namespace, BULK_WEIGHT).await
    }

    /// Waits until a job can be read. The permit must be held until the response is sent.
    pub(super) async fn get(&self, namespace: &str) -> Result<Permit, Rejection> {
        queue(&self.gets, tenant(namespace, self.has_mtls), 1).await
    }

    /// Waits until a list request may start. The permit must be held until the response is sent.
    pub(super) async fn list(&self, namespace: &str) -> Result<Permit, Rejection> {
        queue(&self.lists, tenant(namespace, self.has_mtls), 1).await
    }

    /// With tenant limits, waits until no other list of the namespace makes its first read. That
    /// read does not know the size of the jobs, so it can take tens of MiB. Several such reads at
    /// once delay the jobs of other namespaces.
    pub(super) async fn first_read(&self, namespace: &str) -> Result<Option<Permit>, Rejection> {
        if !self.limits.are_enforced {
            return Ok(None);
        }
        let tenant = tenant(namespace, self.has_mtls);
        queue(&self.list_reads, tenant, 1).await.map(Some)
    }

    /// Waits until a list may exceed [`LARGE_LIST_BYTES`]. The permit must be held until the
    /// response is sent.
    pub(super) async fn large_list(&self, namespace: &str) -> Result<Permit, Rejection> {
        queue(&self.large_lists, tenant(namespace, self.has_mtls), 1).await
    }

    /// Logs and publishes a rejection, waits for [`REJECTION_DELAY`], and returns the status for
    /// the client.
    pub(super) async fn reject(&self, Rejection(status): Rejection) -> Status {
        events::namespace_limit_reached(&self.pod_events, status.message(), self.may_log());
        sleep(REJECTION_DELAY).await;
        status
    }

    fn may_log(&self) -> bool {
        let mut next_log = self.next_log.lock();
        let now = Instant::now();
        let is_due = *next_log <= now;
        if is_due {
            *next_log = now + LOG_INTERVAL;
        }
        is_due
    }

    fn check_space(&self, name: &str, size: usize, priority: Priority) -> Result<(), Rejection> {
        let quota = self.limits.space;
        if self.usage.lock().fits(name, size, priority, quota) {
            return Ok(());
        }
        let (namespace, _) = namespace_and_target(name);
        let message = format!(
            "request rejected: namespace {namespace} has reached the scheduler's limit \
             --namespace-space-quota={}",
            quantity(quota)
        );
        Err(Rejection(Status::resource_exhausted(message)))
    }
}

/// Returns the key under which the memory of a namespace is counted. Without mTLS, a client can claim
/// any number of namespaces, so all of them share one key.
pub(super) fn tenant(namespace: &str, has_mtls: bool) -> &str {
    if has_mtls { namespace } else { "*" }
}

pub(super) async fn queue(
    quota: &Quota<String>,
    namespace: &str,
    weight: usize,
) -> Result<Permit, Rejection> {
    let permit = timeout(QUEUE_TIMEOUT, quota.take_many(namespace.to_owned(), weight)).await;
    permit.map_err(|_| {
        Rejection(Status::unavailable(format!(
            "request rejected: namespace {namespace} has too many requests in progress, or its \
             sidecars do not read their responses"
        )))
    })
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use rstest::rstest;
    use trilby_scheduler_core::Priority::NewWork;

    use super::*;
    use crate::Flags;

    const LARGE: usize = 3 * 1024 * 1024;
    const JOB: &str = "app||evil||a||job";

    fn budgets(argument: &str, has_mtls: bool) -> Budgets {
        let arguments = ["scheduler", argument].map(Into::into);
        let flags: Flags = trilby_config::args::parse_from(arguments).unwrap();
        let limits = flags.limits.limits();
        Budgets::new(limits, has_mtls, Arc::default(), PodEvents::default())
    }

    #[tokio::test(start_paused = true)]
    async fn limits_neither_delay_nor_reject_by_default() {
        let budgets = budgets("--namespace-space-quota=1Ki", true);
        for _ in 0..1_000 {
            let admitted = tokio::task::unconstrained(budgets.schedule(JOB, LARGE, NewWork));
            admitted.now_or_never().unwrap().unwrap();
        }
    }

    #[tokio::test]
    async fn a_burst_of_large_jobs_waits_outside_the_store() {
        let budgets = budgets("--tenant-limits=false", true);
        let admit = |_| budgets.schedule(JOB, LARGE, NewWork).now_or_never();
        let in_progress: Vec<_> = (0..100).map_while(admit).collect();
        assert_eq!(in_progress.len(), 5);
    }

    #[rstest]
    #[case("--tenant-limits=true", false)]
    #[case("--tenant-limits=false", true)]
    #[tokio::test]
    async fn tenant_limits_make_the_lists_of_a_namespace_take_turns(
        #[case] flag: &str,
        #[case] is_concurrent: bool,
    ) {
        let budgets = budgets(flag, true);
        let may_read = |namespace| budgets.first_read(namespace).now_or_never().is_some();
        let reading = budgets.first_read("evil").await.unwrap();
        assert_eq!(may_read("evil"), is_concurrent);
        assert!(may_read("other"));
        drop(reading);
        assert!(may_read("evil"));
    }

    #[rstest]
    #[case::with_mtls(true)]
    #[case::without_mtls(false)]
    #[tokio::test]
    async fn an_unread_large_list_delays_only_the_next_large_list(#[case] has_mtls: bool) {
        let budgets = budgets("--tenant-limits=false", has_mtls);
        let may_start = |namespace| budgets.large_list(namespace).now_or_never().is_some();
        let unread = budgets.large_list("evil").await.unwrap();
        assert!(!may_start("evil"));
        assert_eq!(may_start("other"), has_mtls);
        budgets.list("evil").await.unwrap();
        drop(unread);
        assert!(may_start("evil"));
    }
}
