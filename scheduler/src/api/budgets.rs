//! Applies the [`Limits`] of each namespace to requests.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;
use trilby_k8s::PodEvents;
use trilby_net::{Quota, Share};
use trilby_scheduler_core::{RateLimiter, Usage, name::namespace_and_target, usage::Exceeded};

use crate::{
    events,
    jobs::Hosts,
    limits::{Limits, quantity},
};

const KIB: usize = 1024;
/// Number of bytes per job that do not count toward the rate limits. Rate limits therefore never
/// delay reminders and workflow steps that have no large payload.
const FREE_BYTES: usize = KIB;
/// Maximum time for which a rate limit delays a request. A request that would have to wait longer
/// is rejected.
const MAX_DELAY: Duration = Duration::from_secs(5);
/// Maximum time that a request waits behind other requests from the same namespace.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(30);
/// Delay before a rejection is returned, so that a client that retries immediately uses little CPU.
const REJECTION_DELAY: Duration = Duration::from_secs(1);
/// Minimum interval between log lines about rejected requests.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of writes that one namespace can have in etcd's queue. This limits how long one
/// namespace can delay the writes of other namespaces.
const MAX_WRITES: usize = 128;
/// Weight of one bulk delete: it counts as this many writes toward [`MAX_WRITES`].
const BULK_WEIGHT: usize = 8;
/// Maximum number of unfinished list requests per namespace. A request is unfinished until the
/// client has read the response.
const MAX_LISTS: usize = 4;
/// Maximum number of unfinished get requests per namespace. A request is unfinished until the
/// client has read the response.
const MAX_GETS: usize = 16;
/// Number of keys per page for a list or bulk delete, unless the key range contains large jobs.
const PAGE_KEYS: usize = 100;
/// Threshold for the total size of the large jobs in a key range, in bytes. Above it, the page size
/// drops to [`LARGE_PAGE_KEYS`].
const MAX_LARGE_PAGE_BYTES: u64 = 4 * 1024 * 1024;
const LARGE_PAGE_KEYS: usize = 2;

/// A reserved part of a namespace's budget. Dropping the permit releases the reservation.
pub(super) type Permit = Share<String>;

/// The quotas and rate limits that this replica enforces for each namespace.
#[derive(Debug)]
pub(crate) struct Budgets {
    limits: Limits,
    usage: Arc<Mutex<Usage>>,
    hosts: Hosts,
    pod_events: PodEvents,
    /// The earliest time at which the next rejected request may be logged.
    next_log: Mutex<Instant>,
    write_rate: Rate,
    read_rate: Rate,
    writes: Quota<String>,
    lists: Quota<String>,
    gets: Quota<String>,
    response_kib: Quota<String>,
}

#[derive(Debug)]
struct Rate {
    flag: &'static str,
    bytes_per_second: u64,
    epoch: Instant,
    limiter: Mutex<RateLimiter>,
}

/// The error for a request that exceeds a namespace limit.
#[derive(Debug)]
pub(super) struct Rejection(Status);

// === impl Budgets ===

impl Budgets {
    pub(crate) fn new(
        limits: Limits,
        usage: Arc<Mutex<Usage>>,
        hosts: Hosts,
        pod_events: PodEvents,
    ) -> Self {
        let response_kib = u32::try_from(limits.responses / KIB as u64).unwrap_or(u32::MAX);
        Self {
            limits,
            usage,
            hosts,
            pod_events,
            next_log: Mutex::new(Instant::now()),
            write_rate: Rate::new("namespace-write-rate", limits.write_rate),
            read_rate: Rate::new("namespace-read-rate", limits.read_rate),
            writes: Quota::new(MAX_WRITES),
            lists: Quota::new(MAX_LISTS),
            gets: Quota::new(MAX_GETS),
            response_kib: Quota::new(response_kib as usize),
        }
    }

    /// Waits until the namespace may write a job of `size` bytes. `name` is the job's composed
    /// name.
    pub(super) async fn schedule(&self, name: &str, size: usize) -> Result<Permit, Rejection> {
        self.check_space(name, size)?;
        let charged = size.saturating_sub(FREE_BYTES);
        if charged > 0 {
            self.throttle(&self.write_rate, namespace(name), charged)
                .await?;
            // Other jobs may have been stored during the delay.
            self.check_space(name, size)?;
        }
        queue(&self.writes, namespace(name), 1).await
    }

    /// Waits until a job can be deleted. No quota or rate limit applies to deletes.
    pub(super) async fn delete(&self, namespace: &str) -> Result<Permit, Rejection> {
        queue(&self.writes, namespace, 1).await
    }

    /// Waits until a range of jobs can be deleted.
    pub(super) async fn delete_all(&self, namespace: &str) -> Result<Permit, Rejection> {
        queue(&self.writes, namespace, BULK_WEIGHT).await
    }

    /// Waits until a job can be read. The permits must be held until the response is sent.
    pub(super) async fn get(&self, name: &str) -> Result<[Permit; 2], Rejection> {
        let charged = self.usage.lock().size(name).saturating_sub(FREE_BYTES);
        if charged > 0 {
            self.throttle(&self.read_rate, namespace(name), charged)
                .await?;
        }
        Ok([
            queue(&self.response_kib, namespace(name), charged / KIB).await?,
            queue(&self.gets, namespace(name), 1).await?,
        ])
    }

    /// Waits until the namespace may start a list request. The permit must be held until the
    /// response is sent.
    pub(super) async fn list(&self, namespace: &str) -> Result<Permit, Rejection> {
        let permit = queue(&self.lists, namespace, 1).await?;
        // A page is charged only after it is read, so check the rate limit before the first page.
        self.throttle(&self.read_rate, namespace, 0).await?;
        Ok(permit)
    }

    /// Charges one page of a list response to the namespace. The permit must be held until the
    /// response is sent.
    pub(super) async fn page(&self, namespace: &str, bytes: usize) -> Result<Permit, Rejection> {
        // A list request must not wait for more memory while it holds some, or two requests could
        // deadlock.
        let permit = self
            .response_kib
            .try_take_many(namespace.to_owned(), bytes / KIB);
        self.throttle(&self.read_rate, namespace, bytes).await?;
        permit.ok_or_else(|| {
            Rejection::quota(namespace, "namespace-response-quota", self.limits.responses)
        })
    }

    /// Returns the number of stored jobs in all namespaces.
    pub(super) fn stored_jobs(&self) -> usize {
        self.usage.lock().job_count()
    }

    /// Returns the number of jobs per page for reading the jobs with this prefix. The number keeps
    /// each page below about 10 MiB.
    pub(super) fn page_keys(&self, prefix: &str) -> usize {
        if self.usage.lock().large_bytes(prefix) > MAX_LARGE_PAGE_BYTES {
            LARGE_PAGE_KEYS
        } else {
            PAGE_KEYS
        }
    }

    /// Logs and publishes a rejection, waits for [`REJECTION_DELAY`], and returns the status for
    /// the client.
    pub(super) async fn reject(&self, Rejection(status): Rejection) -> Status {
        events::namespace_limit_reached(&self.pod_events, status.message(), self.may_log());
        sleep(REJECTION_DELAY).await;
        status
    }

    fn may_log(&self) -> bool {
        let (mut next_log, now) = (self.next_log.lock(), Instant::now());
        let is_due = *next_log <= now;
        if is_due {
            *next_log = now + LOG_INTERVAL;
        }
        is_due
    }

    fn check_space(&self, name: &str, size: usize) -> Result<(), Rejection> {
        let quota = self.limits.space;
        let checked = self.usage.lock().check(name, size, quota);
        checked.map_err(|exceeded| match exceeded {
            Exceeded::Total => {
                Rejection::quota(namespace(name), "namespace-space-quota", quota.total)
            }
            Exceeded::Large => {
                Rejection::quota(namespace(name), "namespace-large-job-quota", quota.large)
            }
        })
    }

    async fn throttle(&self, rate: &Rate, namespace: &str, bytes: usize) -> Result<(), Rejection> {
        // daprd spreads its calls evenly, so each replica enforces an equal share of the rate.
        let replicas = self.hosts.borrow().as_ref().map_or(1, Vec::len).max(1);
        let delay = rate.reserve(namespace, bytes.saturating_mul(replicas))?;
        if !delay.is_zero() {
            sleep(delay).await;
        }
        Ok(())
    }
}

// === impl Rate ===

impl Rate {
    fn new(flag: &'static str, bytes_per_second: u64) -> Self {
        Self {
            flag,
            bytes_per_second,
            epoch: Instant::now(),
            limiter: Mutex::default(),
        }
    }

    /// Charges `bytes` to the namespace and returns how long the request must wait.
    fn reserve(&self, namespace: &str, bytes: usize) -> Result<Duration, Rejection> {
        let (mut limiter, now) = (self.limiter.lock(), self.epoch.elapsed());
        let delay = limiter.delay(namespace, now);
        if delay > MAX_DELAY {
            return Err(Rejection::rate(namespace, self.flag, self.bytes_per_second));
        }
        limiter.charge(namespace, bytes as u64, self.bytes_per_second, now);
        Ok(delay)
    }
}

// === impl Rejection ===

impl Rejection {
    fn quota(namespace: &str, flag: &str, limit: u64) -> Self {
        Self(Status::resource_exhausted(limit_message(
            namespace, flag, limit,
        )))
    }

    /// Creates the rejection for an exceeded rate limit. It has the code `UNAVAILABLE`, because
    /// daprd retries workflow reminders after that code but not after `RESOURCE_EXHAUSTED`
    /// (`pkg/actors/targets/workflow/common/retry.go`).
    fn rate(namespace: &str, flag: &str, limit: u64) -> Self {
        Self(Status::unavailable(limit_message(namespace, flag, limit)))
    }
}

fn limit_message(namespace: &str, flag: &str, limit: u64) -> String {
    let limit = quantity(limit);
    format!(
        "request rejected: namespace {namespace} has reached the scheduler's limit --{flag}={limit}"
    )
}

async fn queue(quota: &Quota<String>, namespace: &str, weight: usize) -> Result<Permit, Rejection> {
    let permit = timeout(QUEUE_TIMEOUT, quota.take_many(namespace.to_owned(), weight)).await;
    permit.map_err(|_| {
        Rejection(Status::unavailable(format!(
            "request rejected: namespace {namespace} has too many requests in progress, or its \
             sidecars do not read their responses"
        )))
    })
}

fn namespace(name: &str) -> &str {
    namespace_and_target(name).0
}

#[cfg(test)]
mod tests {
    use tokio::sync::watch;
    use tonic::Code;

    use super::*;
    use crate::Flags;

    const MIB: usize = 1024 * KIB;

    /// Returns the default budgets of one replica, in a cluster that has three replicas and uses
    /// mTLS.
    fn budgets() -> Budgets {
        let flags: Flags = trilby_config::args::parse_from(["scheduler".into()]).unwrap();
        let (_, hosts) = watch::channel(Some(vec![String::new(); 3]));
        let limits = flags.limits.limits(true);
        Budgets::new(limits, Arc::default(), hosts, PodEvents::default())
    }

    #[tokio::test(start_paused = true)]
    async fn overwrites_are_limited_to_the_write_rate() {
        let (budgets, start, mut written) = (budgets(), Instant::now(), 0);
        while start.elapsed() < Duration::from_mins(5) {
            let _permit = budgets
                .schedule("app||evil||a||job", 3 * MIB)
                .await
                .unwrap();
            written += 3;
        }
        assert!((200..215).contains(&written), "{written} MiB in 300 s");
    }

    #[tokio::test(start_paused = true)]
    async fn rate_limit_delays_neither_small_jobs_nor_other_namespaces() {
        let budgets = budgets();
        let flood = (0..100).map(|_| budgets.schedule("app||evil||a||job", 3 * MIB));
        let mut flood = futures::future::join_all(flood).await;
        let Rejection(status) = flood.pop().unwrap().unwrap_err();
        assert_eq!(
            status.code(),
            Code::Unavailable,
            "workflows retry only on UNAVAILABLE"
        );
        assert!(status.message().ends_with("--namespace-write-rate=2Mi"));

        let start = Instant::now();
        budgets
            .schedule("app||good||a||job", 3 * MIB)
            .await
            .unwrap();
        for _ in 0..100_000 {
            budgets.schedule("app||evil||a||step", KIB).await.unwrap();
        }
        assert_eq!(
            Instant::now(),
            start,
            "no time should pass on the paused clock"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn rejects_list_when_namespace_exceeds_read_rate() {
        let budgets = budgets();
        budgets.read_rate.reserve("evil", 1000 * MIB).unwrap();
        budgets.list("evil").await.unwrap_err();
        budgets.list("good").await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn unread_list_responses_are_limited_by_the_response_quota() {
        let budgets = budgets();
        let unread = budgets.page("evil", 30 * MIB).await.unwrap();
        let Rejection(status) = budgets.page("evil", 3 * MIB).await.unwrap_err();
        assert!(
            status
                .message()
                .ends_with("--namespace-response-quota=32Mi")
        );
        budgets.page("good", 3 * MIB).await.unwrap();
        drop(unread);
        budgets.page("evil", 3 * MIB).await.unwrap();
    }
}
