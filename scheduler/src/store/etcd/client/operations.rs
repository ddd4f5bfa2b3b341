//! An etcd client with the operations needed to store jobs and coordinate replicas.

use std::{
    error::Error as _,
    sync::{
        Arc,
        atomic::{AtomicI64, AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use tokio::time::{Instant, sleep, timeout};
use tonic::{
    Code, Response, Status,
    service::interceptor::InterceptedService,
    transport::{Channel, ClientTlsConfig, Endpoint},
};
use trilby_proto::etcd::{
    KeyValue, RangeRequest, RangeResponse, RequestOp, ResponseHeader, StatusRequest, TxnRequest,
    TxnResponse, kv_client::KvClient, maintenance_client::MaintenanceClient,
};
use trilby_runtime::Backoff;
use trilby_scheduler_file_store::Handle;

use super::{
    credentials::{Authenticated, Credentials},
    fence::{Attempt, Fence},
    request::{creation, end, get, get_local, is_created, keys_read},
};

/// Timeout for etcd to start responding. Without a quorum, etcd itself times out after 7 s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// Time after which the first attempt of a transaction is lost if etcd has no leader. It doubles with
/// each retry, up to [`REQUEST_TIMEOUT`].
///
/// A transaction is lost if the leader fails while the transaction is in flight. etcd reports the
/// loss only after 7 s. An earlier retry reaches the new leader sooner.
const FIRST_TRANSACTION_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval at which a slow transaction checks whether the leader has changed.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of attempts for a transaction that keeps failing because a fence was
/// raised. Replicas raise a fence to invalidate abandoned writes.
const MAX_FENCED_ATTEMPTS: usize = 20;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between keepalive pings, which detect dead connections. etcd allows one ping every 5 s.
const PING_INTERVAL: Duration = Duration::from_secs(10);
const PING_TIMEOUT: Duration = Duration::from_secs(5);
/// Minimum and maximum backoff between retries after a transient error.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(5)];
/// Maximum size of the response to a read or a transaction, in bytes. If a page of keys exceeds
/// this size, it is read in smaller pages.
const MAX_RESPONSE_BYTES: usize = 64 * 1024 * 1024;
/// A key that does not exist. Reading it returns only the current revision.
const REVISION_KEY: &str = "trilby/revision";

/// A client for one etcd cluster. Clones share their connections.
///
/// A request is retried if it fails because of a lost connection, a restart or a leader election.
/// Retries continue until the caller cancels the request.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    pub(crate) channel: Authenticated,
    /// Set if the store runs in this process. Transactions and watches then bypass gRPC.
    pub(crate) in_process: Option<Handle>,
    credentials: Credentials,
    last_seen_revision: Arc<AtomicI64>,
    last_seen_term: Arc<AtomicU64>,
}

// === impl Client ===

impl Client {
    /// Creates a client for the etcd members at `endpoints`. `tls` applies to https URLs. The
    /// client connects on first use.
    ///
    /// # Errors
    /// Returns an error if an endpoint is not a valid URL or a certificate is invalid.
    pub(crate) fn new(
        endpoints: &[String],
        credentials: Credentials,
        tls: Option<&ClientTlsConfig>,
    ) -> Result<Self, tonic::transport::Error> {
        let endpoints = endpoints.iter().map(|url| endpoint(url, tls.cloned()));
        let endpoints = endpoints.collect::<Result<Vec<_>, _>>()?;
        let channel = match &*endpoints {
            [one] => one.connect_lazy(),
            _ => Channel::balance_list(endpoints.into_iter()),
        };
        Ok(Self {
            channel: InterceptedService::new(channel, credentials.clone()),
            in_process: None,
            credentials,
            last_seen_revision: Arc::default(),
            last_seen_term: Arc::default(),
        })
    }

    /// Creates a client for the in-process store, which also serves gRPC at `address`.
    ///
    /// # Errors
    /// Returns an error if `address` is not a valid URL.
    pub(crate) fn in_process(
        store: Handle,
        address: String,
    ) -> Result<Self, tonic::transport::Error> {
        Ok(Self {
            in_process: Some(store),
            ..Self::new(&[address], Credentials::default(), None)?
        })
    }

    /// Returns a key with its value, or `None` if the key does not exist.
    ///
    /// # Errors
    /// Returns an error if etcd rejects the request.
    pub(crate) async fn get(&self, key: String) -> Result<Option<KeyValue>, Status> {
        let request = RangeRequest {
            key: key.into(),
            ..RangeRequest::default()
        };
        Ok(self.range(request).await?.kvs.pop())
    }

    /// Writes a key unless it exists, and returns true if it was written. The key is deleted when
    /// `lease` expires. A `lease` of 0 means no lease.
    ///
    /// # Errors
    /// Returns an error if etcd rejects the write, for example because etcd is full. Returns
    /// `UNAVAILABLE` if every attempt fails because a fence was raised.
    pub(crate) async fn create(
        &self,
        key: String,
        value: Bytes,
        lease: i64,
    ) -> Result<bool, Status> {
        let transaction = creation(key.into(), value.clone(), lease);
        let response = self
            .transact_fenced(|| transaction.clone(), &mut false)
            .await?;
        Ok(is_created(response, &value))
    }

    /// Applies all operations atomically in one transaction.
    ///
    /// # Errors
    /// Returns an error if etcd rejects the transaction.
    pub(crate) async fn apply(&self, operations: Vec<RequestOp>) -> Result<(), Status> {
        let success = operations;
        let transaction = TxnRequest {
            success,
            ..TxnRequest::default()
        };
        self.transact(transaction).await.map(drop)
    }

    /// Returns the current revision, confirmed by a quorum.
    ///
    /// # Errors
    /// Returns an error if etcd rejects the request.
    pub(crate) async fn revision(&self) -> Result<i64, Status> {
        let response = self.range(RangeRequest {
            key: REVISION_KEY.into(),
            ..RangeRequest::default()
        });
        Ok(response.await?.header.unwrap_or_default().revision)
    }

    /// Returns the highest revision in any response so far. The current revision may be higher.
    pub(crate) fn last_seen_revision(&self) -> i64 {
        self.last_seen_revision.load(Ordering::Relaxed)
    }

    /// Reads all keys with a prefix in one request. Returns the keys and the revision at which they
    /// were read. Use [`super::Pages`] if the number of keys may be large.
    ///
    /// # Errors
    /// Returns an error if etcd rejects the request.
    pub(crate) async fn snapshot(&self, prefix: &str) -> Result<(Vec<KeyValue>, i64), Status> {
        let response = self.range(RangeRequest {
            key: prefix.to_owned().into(),
            range_end: end(prefix),
            ..RangeRequest::default()
        });
        let response = response.await?;
        Ok((response.kvs, response.header.unwrap_or_default().revision))
    }

    /// Returns the keys from `first` to `last`, both inclusive, as they were at `revision`.
    ///
    /// # Errors
    /// Returns `OUT_OF_RANGE` if the revision is compacted.
    pub(crate) async fn between(
        &self,
        first: String,
        last: String,
        revision: i64,
    ) -> Result<Vec<KeyValue>, Status> {
        let request = RangeRequest {
            key: first.into(),
            range_end: (last + "\0").into(),
            revision,
            ..RangeRequest::default()
        };
        Ok(self.range(request).await?.kvs)
    }

    /// Reads several keys at one revision. The result has one item for each key, in the same order.
    ///
    /// # Errors
    /// Returns an error if etcd rejects the request, for example because it has too many keys.
    pub(crate) async fn get_all(
        &self,
        keys: impl Iterator<Item = String>,
    ) -> Result<Vec<Option<KeyValue>>, Status> {
        let transaction = TxnRequest {
            success: keys.map(get).collect(),
            ..TxnRequest::default()
        };
        if transaction.success.is_empty() {
            return Ok(Vec::new());
        }
        Ok(keys_read(self.transact(transaction).await?).collect())
    }

    /// Like [`Self::get_all`], but the keys may be as old as `revision`. A member that has applied that
    /// revision responds at once, even while its writes are slow.
    ///
    /// # Errors
    /// Returns an error if etcd rejects the request.
    pub(crate) async fn get_all_since(
        &self,
        keys: Vec<String>,
        revision: i64,
    ) -> Result<Vec<Option<KeyValue>>, Status> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let local = self.transact(TxnRequest {
            success: keys.iter().cloned().map(get_local).collect(),
            ..TxnRequest::default()
        });
        let local = local.await?;
        if local.header.unwrap_or_default().revision < revision {
            return self.get_all(keys.into_iter()).await;
        }
        Ok(keys_read(local).collect())
    }

    /// Executes a transaction. The transaction must be idempotent, because a retry can apply it
    /// again.
    ///
    /// # Errors
    /// Returns an error if etcd rejects the transaction.
    pub(crate) async fn transact(&self, transaction: TxnRequest) -> Result<TxnResponse, Status> {
        self.send(|_| transaction.clone()).await
    }

    /// Executes a transaction and guarantees that no attempt is applied after this call has
    /// returned `Ok`. `transaction` is called once per attempt.
    ///
    /// Sets `is_in_doubt` if an attempt gets no response, because etcd may have applied that
    /// attempt.
    ///
    /// # Errors
    /// Returns an error if etcd rejects the transaction. Returns `UNAVAILABLE` if every attempt
    /// fails because a fence was raised.
    pub(crate) async fn transact_fenced(
        &self,
        mut transaction: impl FnMut() -> TxnRequest,
        is_in_doubt: &mut bool,
    ) -> Result<TxnResponse, Status> {
        let fence = Fence::random();
        for _ in 0..MAX_FENCED_ATTEMPTS {
            let mut attempt = Attempt::default();
            let response = self.send(|is_resend| {
                *is_in_doubt |= is_resend;
                let mut transaction = transaction();
                attempt = fence.guard(&mut transaction, self.last_seen_revision(), is_resend);
                transaction
            });
            let response = response.await?;
            if let Some(response) = attempt.response(response) {
                return Ok(response);
            }
        }
        Err(Status::unavailable("etcd is recovering from timeouts"))
    }

    /// Sends a transaction repeatedly until etcd responds. The closure `attempt` builds the
    /// transaction each time. Its argument is false for the first attempt and true for later
    /// attempts.
    async fn send(
        &self,
        mut attempt: impl FnMut(bool) -> TxnRequest,
    ) -> Result<TxnResponse, Status> {
        let mut wait = FIRST_TRANSACTION_TIMEOUT;
        let mut is_resend = false;
        let response = self.retry(|| {
            let response = self.send_until_lost(attempt(is_resend), wait);
            wait = REQUEST_TIMEOUT.min(wait * 2);
            is_resend = true;
            response
        });
        let response = response.await?;
        self.observe(response.header);
        Ok(response)
    }

    /// Sends a transaction, and gives up when etcd has a new leader, or has had none for `wait`. A
    /// transaction that is only slow will be applied, and a second attempt could store a finished job
    /// again.
    async fn send_until_lost(
        &self,
        transaction: TxnRequest,
        wait: Duration,
    ) -> Result<Response<TxnResponse>, Status> {
        let term = self.last_seen_term.load(Ordering::Relaxed);
        let sent = Instant::now();
        let lost = timeout(REQUEST_TIMEOUT, async {
            loop {
                sleep(LEADER_CHECK_INTERVAL).await;
                match timeout(wait, self.term_of_leader()).await.ok().flatten() {
                    Some(current) if current != term => break,
                    None if sent.elapsed() >= wait => break,
                    _ => {}
                }
            }
        });
        tokio::select! {
            biased;
            response = self.send_once(transaction) => response,
            _ = lost => Err(Status::deadline_exceeded("etcd timed out")),
        }
    }

    /// Returns the Raft term, or `None` if etcd has no leader or does not respond.
    async fn term_of_leader(&self) -> Option<u64> {
        let status = self.maintenance().status(StatusRequest {}).await.ok()?;
        let status = status.into_inner();
        (status.leader != 0).then(|| status.header.unwrap_or_default().raft_term)
    }

    async fn send_once(&self, transaction: TxnRequest) -> Result<Response<TxnResponse>, Status> {
        match &self.in_process {
            Some(store) => store.transact(transaction).await.map(Response::new),
            None => self.kv().txn(transaction).await,
        }
    }

    pub(super) fn observe(&self, header: Option<ResponseHeader>) {
        let header = header.unwrap_or_default();
        self.last_seen_revision
            .fetch_max(header.revision, Ordering::Relaxed);
        self.last_seen_term
            .store(header.raft_term, Ordering::Relaxed);
    }

    pub(crate) fn maintenance(&self) -> MaintenanceClient<Authenticated> {
        MaintenanceClient::new(self.channel.clone())
    }

    pub(super) async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Status> {
        let response = self.retry(|| {
            let mut kv = self.kv();
            let request = request.clone();
            async move { kv.range(request).await }
        });
        let response = response.await?;
        self.observe(response.header);
        Ok(response)
    }

    pub(crate) fn kv(&self) -> KvClient<Authenticated> {
        KvClient::new(self.channel.clone()).max_decoding_message_size(MAX_RESPONSE_BYTES)
    }

    pub(crate) async fn retry<T, F>(&self, mut call: impl FnMut() -> F) -> Result<T, Status>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
        loop {
            match call().await {
                Ok(response) => return Ok(response.into_inner()),
                Err(status) if self.credentials.are_rejected(&status) => {
                    self.credentials.renew(&self.channel).await?;
                }
                Err(status) if is_transient(&status) => {
                    tracing::debug!(%status, "etcd request failed; retrying");
                }
                Err(status) => return Err(status),
            }
            backoff.wait().await;
        }
    }
}

/// Returns true if the failed request can be retried. Transport errors are recognized by the source
/// error that their status contains.
fn is_transient(status: &Status) -> bool {
    let codes = [Code::Unavailable, Code::Cancelled, Code::DeadlineExceeded];
    codes.contains(&status.code())
        || status.source().is_some()
        || status.message() == "etcdserver: too many requests"
}

fn endpoint(url: &str, tls: Option<ClientTlsConfig>) -> Result<Endpoint, tonic::transport::Error> {
    let has_scheme = url.contains("://");
    let url = if has_scheme {
        url.to_owned()
    } else {
        format!("http://{url}")
    };
    let endpoint = trilby_net::http2::endpoint(url)?
        .timeout(REQUEST_TIMEOUT)
        .connect_timeout(CONNECT_TIMEOUT)
        .http2_keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT)
        .keep_alive_while_idle(true);
    match tls {
        Some(tls) => endpoint.tls_config(tls),
        None => Ok(endpoint),
    }
}

#[cfg(test)]
mod tests;
