//! Admits requests: applies the [`Limits`] of each namespace, and bounds the requests in progress.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;
use trilby_k8s::PodEvents;
use trilby_net::{Quota, Share};
use trilby_scheduler_core::{Priority, RateLimiter, Usage, name::namespace_and_target};

use crate::{
    events,
    limits::{Limits, quantity},
    store::Hosts,
};

/// Number of bytes per job that do not count toward the write rate. The rate therefore never delays
/// jobs and reminders that have no large payload.
const FREE_BYTES: usize = 1024;
/// Maximum time for which the write rate delays a request. A request that would have to wait longer
/// is rejected.
const MAX_DELAY: Duration = Duration::from_secs(5);
/// Maximum time that a request waits behind other requests from the same namespace. Dapr's
/// scheduler has no such timeout, so it is longer than clients wait.
pub(crate) const QUEUE_TIMEOUT: Duration = Duration::from_mins(5);
/// Delay before a rejection is returned, so that a client that retries immediately uses little CPU.
const REJECTION_DELAY: Duration = Duration::from_secs(1);
/// Minimum interval between log lines about rejected requests.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of writes that one namespace can have in etcd's queue. This limits how long one
/// namespace can delay the writes of other namespaces.
const MAX_WRITES: usize = 128;
/// A job counts as one more write toward [`MAX_WRITES`] for each this many bytes. etcd renews leases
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
    hosts: Hosts,
    pod_events: PodEvents,
    /// The earliest time at which the next rejected request may be logged.
    next_log: Mutex<Instant>,
    /// The start of the clock of `write_rate`.
    epoch: Instant,
    write_rate: Mutex<RateLimiter>,
    writes: Quota<String>,
    lists: Quota<String>,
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
        hosts: Hosts,
        pod_events: PodEvents,
    ) -> Self {
        Self {
            limits,
            has_mtls,
            usage,
            hosts,
            pod_events,
            next_log: Mutex::new(Instant::now()),
            epoch: Instant::now(),
            write_rate: Mutex::default(),
            writes: Quota::new(MAX_WRITES),
            lists: Quota::new(MAX_LISTS),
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
            let delay = self.charge_write(namespace, size, priority)?;
            if !delay.is_zero() {
                sleep(delay).await;
                // Other jobs may have been stored during the delay.
                self.check_space(name, size, priority)?;
            }
        }
        queue(&self.writes, namespace, 1 + size / BYTES_PER_WRITE).await
    }

    /// Waits until a job can be deleted. No quota or rate limit applies to deletes.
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
        let message = limit_message(namespace, "namespace-space-quota", quota);
        Err(Rejection(Status::resource_exhausted(message)))
    }

    /// Charges a job to the namespace's write rate, and returns how long the request must wait.
    ///
    /// The jobs of running workflows are exempt. daprd stores them while it holds the workflow's
    /// lock, so a delay can make other calls time out, and their retries can run an activity twice.
    fn charge_write(
        &self,
        namespace: &str,
        size: usize,
        priority: Priority,
    ) -> Result<Duration, Rejection> {
        let bytes = size.saturating_sub(FREE_BYTES);
        if bytes == 0 || priority != Priority::NewWork {
            return Ok(Duration::ZERO);
        }
        // daprd spreads its calls evenly, so each replica enforces an equal share of the rate.
        let replicas = self.hosts.borrow().as_ref().map_or(1, Vec::len).max(1);
        let rate = self.limits.write_rate;
        let now = self.epoch.elapsed();
        let mut limiter = self.write_rate.lock();
        let delay = limiter.delay(namespace, now);
        if delay > MAX_DELAY {
            let message = limit_message(namespace, "namespace-write-rate", rate);
            return Err(Rejection(Status::unavailable(message)));
        }
        limiter.charge(namespace, (bytes * replicas) as u64, rate, now);
        Ok(delay)
    }
}

/// Returns the key under which the memory of a namespace is counted. Without mTLS, a client can claim
/// any number of namespaces, so all of them share one key.
pub(super) fn tenant(namespace: &str, has_mtls: bool) -> &str {
    if has_mtls { namespace } else { "*" }
}

fn limit_message(namespace: &str, flag: &str, limit: u64) -> String {
    let limit = quantity(limit);
    format!(
        "request rejected: namespace {namespace} has reached the scheduler's limit --{flag}={limit}"
    )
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
    use futures::{FutureExt, future::join_all};
    use rstest::rstest;
    use tokio::sync::watch;
    use tonic::Code;
    use trilby_scheduler_core::Priority::{NewWork, WorkflowStep};

    use super::*;
    use crate::Flags;

    const LARGE: usize = 3 * 1024 * 1024;
    const JOB: &str = "app||evil||a||job";

    /// Returns the budgets of one of three replicas.
    fn budgets(argument: &str, has_mtls: bool) -> Budgets {
        let arguments = ["scheduler", argument].map(Into::into);
        let flags: Flags = trilby_config::args::parse_from(arguments).unwrap();
        let (_, hosts) = watch::channel(Some(vec![String::new(); 3]));
        let limits = flags.limits.limits();
        Budgets::new(
            limits,
            has_mtls,
            Arc::default(),
            hosts,
            PodEvents::default(),
        )
    }

    fn enforced() -> Budgets {
        budgets("--tenant-limits", true)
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
    async fn a_burst_of_large_jobs_waits_outside_etcd() {
        let budgets = budgets("--tenant-limits=false", true);
        let admit = |_| budgets.schedule(JOB, LARGE, NewWork).now_or_never();
        let in_progress: Vec<_> = (0..100).map_while(admit).collect();
        assert_eq!(in_progress.len(), 5);
    }

    #[tokio::test(start_paused = true)]
    async fn overwrites_are_limited_to_the_write_rate() {
        let budgets = enforced();
        let start = Instant::now();
        let mut written = 0;
        while start.elapsed() < Duration::from_mins(5) {
            budgets.schedule(JOB, LARGE, NewWork).await.unwrap();
            written += 3;
        }
        assert!((200..215).contains(&written), "{written} MiB in 300 s");
    }

    #[tokio::test(start_paused = true)]
    async fn rate_limit_delays_neither_small_jobs_nor_other_namespaces() {
        let budgets = enforced();
        let write = async |_| budgets.schedule(JOB, LARGE, NewWork).await.map(drop);
        let mut flood = join_all((0..100).map(write)).await;
        let Rejection(status) = flood.pop().unwrap().unwrap_err();
        assert_eq!(status.code(), Code::Unavailable);
        assert!(status.message().ends_with("--namespace-write-rate=2Mi"));

        let start = Instant::now();
        let other_namespace = budgets.schedule("app||good||a||job", LARGE, NewWork);
        other_namespace.await.unwrap();
        for _ in 0..100_000 {
            budgets.schedule(JOB, FREE_BYTES, NewWork).await.unwrap();
        }
        assert_eq!(
            Instant::now(),
            start,
            "no time should pass on the paused clock"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn rate_limit_neither_rejects_nor_delays_an_activity() {
        let budgets = enforced();
        let start = Instant::now();
        let activities =
            (0..100).map(async |_| budgets.schedule(JOB, LARGE, WorkflowStep).await.map(drop));
        assert!(join_all(activities).await.iter().all(Result::is_ok));
        assert_eq!(Instant::now(), start);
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
