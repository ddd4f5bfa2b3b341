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
/// The part of each job that does not count toward the rate limits. Reminders and workflow steps
/// without a large payload are therefore never delayed by them.
const FREE_BYTES: usize = KIB;
/// The longest that a request is delayed by a rate limit. It is refused beyond that.
const MAX_DELAY: Duration = Duration::from_secs(5);
/// The longest that a request waits for other requests of its namespace.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(30);
/// The delay before a request is refused, so that a client that retries at once uses little CPU.
const REFUSAL_DELAY: Duration = Duration::from_secs(1);
/// The shortest time between two log lines about refusals.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// The number of writes that one namespace can have in etcd's queue. The writes of other
/// namespaces wait behind at most this many.
const MAX_WRITES: usize = 128;
/// The number of writes that a bulk delete counts as.
const BULK_WEIGHT: usize = 8;
/// The number of lists that a namespace can have requested and not yet read.
const MAX_LISTS: usize = 4;
/// The number of single jobs that a namespace can have requested and not yet read.
const MAX_GETS: usize = 16;
/// The number of keys per page of a list or bulk delete, unless the range has large jobs.
const PAGE_KEYS: usize = 100;
/// If the large jobs in a range exceed this number of bytes, pages have [`LARGE_PAGE_KEYS`].
const MAX_LARGE_PAGE_BYTES: u64 = 4 * 1024 * 1024;
const LARGE_PAGE_KEYS: usize = 2;

/// A part of a budget. It is returned when this value is dropped.
pub(super) type Permit = Share<String>;

/// The budgets of all namespaces on this replica.
#[derive(Debug)]
pub(crate) struct Budgets {
    limits: Limits,
    usage: Arc<Mutex<Usage>>,
    hosts: Hosts,
    pod_events: PodEvents,
    /// The earliest time at which another refusal is logged.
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

/// The reason why a request is refused.
#[derive(Debug)]
pub(super) struct Refusal(Status);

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

    /// Waits until a job of `size` bytes with this composed name can be written.
    pub(super) async fn schedule(&self, name: &str, size: usize) -> Result<Permit, Refusal> {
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
    pub(super) async fn delete(&self, namespace: &str) -> Result<Permit, Refusal> {
        queue(&self.writes, namespace, 1).await
    }

    /// Waits until a range of jobs can be deleted.
    pub(super) async fn delete_all(&self, namespace: &str) -> Result<Permit, Refusal> {
        queue(&self.writes, namespace, BULK_WEIGHT).await
    }

    /// Waits until a job can be read. The permits must be held until the response is sent.
    pub(super) async fn get(&self, name: &str) -> Result<[Permit; 2], Refusal> {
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

    /// Waits until a list can be started. The permit must be held until the response is sent.
    pub(super) async fn list(&self, namespace: &str) -> Result<Permit, Refusal> {
        let permit = queue(&self.lists, namespace, 1).await?;
        // A page is charged after it is read, so the debt must be checked before the first one.
        self.throttle(&self.read_rate, namespace, 0).await?;
        Ok(permit)
    }

    /// Charges one page to a list. The permit must be held until the response is sent.
    pub(super) async fn page(&self, namespace: &str, bytes: usize) -> Result<Permit, Refusal> {
        // A list must not wait for memory while it holds some: two lists could block each other.
        let permit = self
            .response_kib
            .try_take_many(namespace.to_owned(), bytes / KIB);
        self.throttle(&self.read_rate, namespace, bytes).await?;
        permit.ok_or_else(|| {
            Refusal::quota(namespace, "namespace-response-quota", self.limits.responses)
        })
    }

    /// Returns the number of stored jobs in all namespaces.
    pub(super) fn stored_jobs(&self) -> usize {
        self.usage.lock().job_count()
    }

    /// Returns the number of keys per page that keeps the pages of a range below about 10 MiB.
    pub(super) fn page_keys(&self, prefix: &str) -> usize {
        if self.usage.lock().large_bytes(prefix) > MAX_LARGE_PAGE_BYTES {
            LARGE_PAGE_KEYS
        } else {
            PAGE_KEYS
        }
    }

    /// Reports a refusal and returns the status for the client, after [`REFUSAL_DELAY`].
    pub(super) async fn refuse(&self, Refusal(status): Refusal) -> Status {
        events::namespace_limit_reached(&self.pod_events, status.message(), self.may_log());
        sleep(REFUSAL_DELAY).await;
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

    fn check_space(&self, name: &str, size: usize) -> Result<(), Refusal> {
        let quota = self.limits.space;
        let checked = self.usage.lock().check(name, size, quota);
        checked.map_err(|exceeded| match exceeded {
            Exceeded::Total => {
                Refusal::quota(namespace(name), "namespace-space-quota", quota.total)
            }
            Exceeded::Large => {
                Refusal::quota(namespace(name), "namespace-large-job-quota", quota.large)
            }
        })
    }

    async fn throttle(&self, rate: &Rate, namespace: &str, bytes: usize) -> Result<(), Refusal> {
        // daprd spreads its calls evenly, so each replica enforces an equal part of the rate.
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

    /// Charges `bytes`, and returns how long the request must wait.
    fn reserve(&self, namespace: &str, bytes: usize) -> Result<Duration, Refusal> {
        let (mut limiter, now) = (self.limiter.lock(), self.epoch.elapsed());
        let delay = limiter.delay(namespace, now);
        if delay > MAX_DELAY {
            return Err(Refusal::rate(namespace, self.flag, self.bytes_per_second));
        }
        limiter.charge(namespace, bytes as u64, self.bytes_per_second, now);
        Ok(delay)
    }
}

// === impl Refusal ===

impl Refusal {
    fn quota(namespace: &str, flag: &str, limit: u64) -> Self {
        Self(Status::resource_exhausted(reached(namespace, flag, limit)))
    }

    /// daprd retries the reminders of a workflow after `UNAVAILABLE`, but not after
    /// `RESOURCE_EXHAUSTED` (`pkg/actors/targets/workflow/common/retry.go`).
    fn rate(namespace: &str, flag: &str, limit: u64) -> Self {
        Self(Status::unavailable(reached(namespace, flag, limit)))
    }
}

fn reached(namespace: &str, flag: &str, limit: u64) -> String {
    let limit = quantity(limit);
    format!(
        "request refused: namespace {namespace} has reached the scheduler's limit --{flag}={limit}"
    )
}

async fn queue(quota: &Quota<String>, namespace: &str, weight: usize) -> Result<Permit, Refusal> {
    let permit = timeout(QUEUE_TIMEOUT, quota.take_many(namespace.to_owned(), weight)).await;
    permit.map_err(|_| {
        Refusal(Status::unavailable(format!(
            "request refused: namespace {namespace} has too many requests in progress, or its \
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

    /// The default budgets of one of three replicas with mTLS.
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
    async fn a_namespace_over_its_rate_delays_neither_small_jobs_nor_other_namespaces() {
        let budgets = budgets();
        let flood = (0..100).map(|_| budgets.schedule("app||evil||a||job", 3 * MIB));
        let mut flood = futures::future::join_all(flood).await;
        let Refusal(status) = flood.pop().unwrap().unwrap_err();
        assert_eq!(status.code(), Code::Unavailable, "workflows retry");
        assert!(status.message().ends_with("--namespace-write-rate=2Mi"));

        let start = Instant::now();
        budgets
            .schedule("app||good||a||job", 3 * MIB)
            .await
            .unwrap();
        for _ in 0..100_000 {
            budgets.schedule("app||evil||a||step", KIB).await.unwrap();
        }
        assert_eq!(Instant::now(), start, "on the paused clock");
    }

    #[tokio::test(start_paused = true)]
    async fn a_namespace_over_its_read_rate_starts_no_list() {
        let budgets = budgets();
        budgets.read_rate.reserve("evil", 1000 * MIB).unwrap();
        budgets.list("evil").await.unwrap_err();
        budgets.list("good").await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn unread_lists_hold_no_more_than_the_response_quota() {
        let budgets = budgets();
        let unread = budgets.page("evil", 30 * MIB).await.unwrap();
        let Refusal(status) = budgets.page("evil", 3 * MIB).await.unwrap_err();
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
