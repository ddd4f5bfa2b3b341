//! The operations on etcd that jobs and replicas need.

use std::{convert::Infallible, error::Error as _, time::Duration};

use async_stream::try_stream;
use bytes::Bytes;
use futures::{FutureExt, Stream, StreamExt, stream};
use process::Backoff;
use proto::etcd::{
    Event, KeyValue, RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse,
    WatchCreateRequest, WatchRequest, WatchResponse, compare::TargetUnion, kv_client::KvClient,
    maintenance_client::MaintenanceClient, response_op::Response, watch_client::WatchClient,
    watch_request::RequestUnion,
};
use tokio::{sync::oneshot, time::timeout};
use tonic::{
    Code, Status, Streaming,
    service::interceptor::InterceptedService,
    transport::{Channel, ClientTlsConfig, Endpoint},
};

use super::{
    credentials::{Authenticated, Credentials},
    request::{end, expect, get, put},
};

/// Until etcd begins to answer. It gives up by itself after 7 s without a quorum.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// Until a transaction is done, at the first attempt; each waits twice as long as the one before. One that
/// is on its way to a leader that dies is lost, and etcd says so after 7 s; the next attempt finds the new
/// leader.
const FIRST_TRANSACTION_TIMEOUT: Duration = Duration::from_secs(2);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// A connection is dead if a ping has no answer. etcd allows one every 5 s.
const PING_INTERVAL: Duration = Duration::from_secs(10);
const PING_TIMEOUT: Duration = Duration::from_secs(5);
/// Between the attempts at what etcd can't do just now.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(5)];
/// Keys that are read at once.
const PAGE: i64 = 1000;
/// A page may be a thousand jobs of 2 MB.
const MAX_MESSAGE: usize = i32::MAX as usize;

/// A client of one etcd cluster. Clones share its connections.
///
/// What fails because of a connection, a restart or an election is tried again for as long as the
/// caller waits.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    pub(super) channel: Authenticated,
    credentials: Credentials,
}

/// Some keys in order, of one revision of all.
#[derive(Debug, Default)]
pub(crate) struct Page {
    /// With their values.
    pub(crate) keys: Vec<KeyValue>,
    /// Of the whole store.
    pub(crate) revision: i64,
}

/// Changes of keys.
#[derive(Debug)]
pub(crate) struct Watch {
    answers: Streaming<WatchResponse>,
    /// etcd goes on until this end is closed, whether anybody reads or not.
    _open: oneshot::Sender<Infallible>,
}

// === impl Watch ===

impl Watch {
    /// The next changes, at least one.
    ///
    /// # Errors
    /// When the watch has ended: with its connection, or because old changes are compacted.
    pub(crate) async fn next(&mut self) -> Result<Vec<Event>, Status> {
        loop {
            match self.answers.message().await? {
                Some(answer) if answer.canceled => {
                    return Err(Status::aborted(answer.cancel_reason));
                }
                Some(answer) if !answer.events.is_empty() => return Ok(answer.events),
                Some(_) => {}
                None => return Err(Status::aborted("the watch ended")),
            }
        }
    }
}

// === impl Client ===

impl Client {
    /// A client of the replicas of etcd at these URLs, with `tls` for those that are https; connects when
    /// it is used.
    ///
    /// # Errors
    /// If one is no URL, or a certificate can't be used.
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
            credentials,
        })
    }

    /// The value of a key.
    ///
    /// # Errors
    /// As etcd says.
    pub(crate) async fn get(&self, key: String) -> Result<Option<KeyValue>, Status> {
        let request = RangeRequest {
            key: key.into(),
            ..RangeRequest::default()
        };
        Ok(self.range(request).await?.kvs.pop())
    }

    /// Writes a key unless it exists. It goes with its lease; 0 for none. Returns whether it did.
    ///
    /// # Errors
    /// As etcd says.
    pub(crate) async fn create(
        &self,
        key: String,
        value: Vec<u8>,
        lease: i64,
    ) -> Result<bool, Status> {
        let (key, value) = (Bytes::from(key), Bytes::from(value));
        let is_new = expect(key.clone(), TargetUnion::CreateRevision(0));
        let created = self.transact(TxnRequest {
            compare: vec![is_new],
            success: vec![put(key.clone(), value.clone(), lease)],
            failure: vec![get(key)],
        });
        let created = created.await?;
        // An attempt whose answer was lost may have written it.
        Ok(created.succeeded || found(created).is_some_and(|found| found.value == value))
    }

    /// Does all of this at once.
    ///
    /// # Errors
    /// As etcd says.
    pub(crate) async fn apply(&self, operations: Vec<RequestOp>) -> Result<(), Status> {
        let success = operations;
        let transaction = TxnRequest {
            success,
            ..TxnRequest::default()
        };
        self.transact(transaction).await.map(drop)
    }

    /// The keys that begin so, in order, as they are at one revision. There is a page even if there are
    /// no keys.
    pub(crate) fn list(&self, prefix: String) -> impl Stream<Item = Result<Page, Status>> + Send {
        let client = self.clone();
        try_stream! {
            let mut next = RangeRequest {
                range_end: end(&prefix),
                key: prefix.into(),
                limit: PAGE,
                ..RangeRequest::default()
            };
            loop {
                let answer = client.range(next.clone()).await?;
                let keys = answer.kvs;
                if next.revision == 0 {
                    next.revision = answer.header.unwrap_or_default().revision;
                }
                let last = keys.last().map(|last| last.key.clone()).filter(|_| answer.more);
                yield Page { keys, revision: next.revision };
                let Some(last) = last else { break };
                next.key = after(&last);
            }
        }
    }

    /// The keys from the first to the last one, as they were at a revision.
    ///
    /// # Errors
    /// As etcd says.
    pub(crate) async fn between(
        &self,
        first: String,
        last: &str,
        revision: i64,
    ) -> Result<Vec<KeyValue>, Status> {
        let request = RangeRequest {
            key: first.into(),
            range_end: after(last.as_bytes()),
            revision,
            ..RangeRequest::default()
        };
        Ok(self.range(request).await?.kvs)
    }

    /// The changes of keys that begin so, from a revision on.
    ///
    /// # Errors
    /// As etcd says.
    pub(crate) async fn watch(&self, prefix: String, from: i64) -> Result<Watch, Status> {
        let create = WatchCreateRequest {
            range_end: end(&prefix),
            key: prefix.into(),
            start_revision: from,
            progress_notify: true,
            ..WatchCreateRequest::default()
        };
        let request_union = Some(RequestUnion::CreateRequest(create));
        let (open, closed) = oneshot::channel::<Infallible>();
        let until_closed = stream::once(closed).filter_map(async |_| None);
        let requests = stream::iter([WatchRequest { request_union }]).chain(until_closed);
        let mut client =
            WatchClient::new(self.channel.clone()).max_decoding_message_size(MAX_MESSAGE);
        Ok(Watch {
            answers: client.watch(requests).await?.into_inner(),
            _open: open,
        })
    }

    /// What happens in one transaction.
    ///
    /// # Errors
    /// As etcd says.
    pub(crate) async fn transact(&self, transaction: TxnRequest) -> Result<TxnResponse, Status> {
        let mut wait = FIRST_TRANSACTION_TIMEOUT;
        self.retry(|| {
            let (mut kv, transaction) = (self.kv(), transaction.clone());
            let answer = timeout(wait, async move { kv.txn(transaction).await });
            wait = REQUEST_TIMEOUT.min(wait * 2);
            answer.map(|answer| {
                answer.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer in time")))
            })
        })
        .await
    }

    pub(super) fn maintenance(&self) -> MaintenanceClient<Authenticated> {
        MaintenanceClient::new(self.channel.clone())
    }

    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Status> {
        self.retry(|| {
            let (mut kv, request) = (self.kv(), request.clone());
            async move { kv.range(request).await }
        })
        .await
    }

    fn kv(&self) -> KvClient<Authenticated> {
        KvClient::new(self.channel.clone()).max_decoding_message_size(MAX_MESSAGE)
    }

    pub(super) async fn retry<T, F>(&self, mut call: impl FnMut() -> F) -> Result<T, Status>
    where
        F: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
        loop {
            match call().await {
                Ok(answer) => return Ok(answer.into_inner()),
                Err(status) if self.credentials.are_refused(&status) => {
                    self.credentials.renew(&self.channel).await?;
                }
                Err(status) if is_transient(&status) => {
                    tracing::debug!(%status, "etcd could not answer; trying again");
                }
                Err(status) => return Err(status),
            }
            backoff.wait().await;
        }
    }
}

/// Whether the same may succeed later. What etcd did not say itself has a cause on the way to it.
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
    let endpoint = Endpoint::from_shared(url)?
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

/// The key after this one.
fn after(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

/// What a transaction read.
fn found(answer: TxnResponse) -> Option<KeyValue> {
    match answer.responses.into_iter().next()?.response? {
        Response::ResponseRange(range) => range.kvs.into_iter().next(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use identity::Listener;
    use proto::etcd::{
        CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest,
        PutResponse,
        kv_server::{Kv, KvServer},
    };
    use tokio::time::Instant;
    use tonic::{Request, transport::Server};

    use super::*;

    /// Loses the first transaction, as with a leader that dies.
    #[derive(Default)]
    struct Election(AtomicU32);

    type Answer<T> = Result<tonic::Response<T>, Status>;

    #[tonic::async_trait]
    impl Kv for Election {
        async fn range(&self, _: Request<RangeRequest>) -> Answer<RangeResponse> {
            Err(Status::unimplemented("only transactions"))
        }

        async fn put(&self, _: Request<PutRequest>) -> Answer<PutResponse> {
            Err(Status::unimplemented("only transactions"))
        }

        async fn delete_range(
            &self,
            _: Request<DeleteRangeRequest>,
        ) -> Answer<DeleteRangeResponse> {
            Err(Status::unimplemented("only transactions"))
        }

        async fn compact(&self, _: Request<CompactionRequest>) -> Answer<CompactionResponse> {
            Err(Status::unimplemented("only transactions"))
        }

        async fn txn(&self, _: Request<TxnRequest>) -> Answer<TxnResponse> {
            if self.0.fetch_add(1, Ordering::Relaxed) == 0 {
                std::future::pending::<()>().await;
            }
            Ok(tonic::Response::new(TxnResponse::default()))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_transaction_that_an_election_lost_is_tried_again_before_etcd_says_so() {
        let listener = Listener::bind(&[([127, 0, 0, 1], 0).into()], None).await;
        let listener = listener.unwrap();
        let address = listener.address().unwrap().to_string();
        let server = Server::builder()
            .add_service(KvServer::new(Election::default()))
            .serve_with_incoming(listener.incoming());
        let client = Client::new(&[address], Credentials::default(), None).unwrap();
        let begun = Instant::now();
        tokio::select! {
            ended = server => ended.unwrap(),
            done = client.apply(Vec::new()) => done.unwrap(),
        }
        assert!(
            begun.elapsed() < Duration::from_secs(7),
            "of the paused clock"
        );
    }
}
