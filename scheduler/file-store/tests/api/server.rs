//! Starts etcd and the store, and sends requests to either of them.

use std::{
    fmt::Debug,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use futures::{StreamExt, stream};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::{Status, Streaming, transport::Channel};
use trilby_identity::Listener;
use trilby_proto::etcd::{
    CompactionRequest, Event, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest,
    RangeRequest, ResponseHeader, TxnResponse, WatchCreateRequest, WatchRequest, WatchResponse,
    kv_client::KvClient, lease_client::LeaseClient, response_op::Response,
    watch_client::WatchClient, watch_request::RequestUnion,
};
use trilby_scheduler_file_store::{Store, serve};
use trilby_test_http::local_url;
use trilby_test_process::{CommandLine, Process, Wait, free_ports};
use trilby_test_tools::{Group, Progress, Tools};

use crate::requests::TestRequest;

/// Timeout for any single step of a test. It is generous enough for a host under load.
pub(crate) const DEADLINE: Duration = Duration::from_mins(1);

/// A connection to either etcd or the store.
pub(crate) struct Server {
    pub(crate) channel: Channel,
    revision: i64,
}

/// Runs a test with an empty store and an empty etcd.
pub(crate) async fn with_store_and_etcd(test: impl AsyncFnOnce(Server, Server)) {
    let folder = tempfile::tempdir().unwrap();
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let tools = Tools::ensure(&workspace, &[Group::Etcd], Progress).unwrap();
    let [client, peer] = free_ports().unwrap();
    let mut etcd = Command::new(tools.path("scheduler/etcd"));
    etcd.args(CommandLine::etcd(&folder.path().join("etcd"), client, peer));
    let _etcd = Process::spawn(etcd.stderr(Stdio::null())).unwrap();
    let store = Store::open(&folder.path().join("store"), u64::MAX).unwrap();
    serving(store, async |store| {
        test(store, Server::at(local_url(client, "")).await).await;
    })
    .await;
}

/// Serves a store while a test runs, and then closes the store.
pub(crate) async fn serving(store: Store, test: impl AsyncFnOnce(Server)) {
    let listener = Listener::bind(&[([127, 0, 0, 1], 0).into()], None).await;
    let listener = listener.unwrap();
    let stopping = CancellationToken::new();
    let address = format!("http://{}", listener.address().unwrap());
    let tested = async {
        test(Server::at(address).await).await;
        stopping.cancel();
    };
    let (served, ()) = tokio::join!(serve(store, listener, stopping.clone()), tested);
    served.unwrap();
}

// === impl Server ===

impl Server {
    async fn at(url: String) -> Self {
        let endpoint = trilby_net::http2::endpoint(url).unwrap();
        let wait = Wait::new("the server listens", DEADLINE).every(Duration::from_millis(20));
        let channel = wait.retry(async || endpoint.connect().await).await.unwrap();
        Self {
            channel,
            revision: 1,
        }
    }

    /// Returns the revision of the last response.
    pub(crate) fn revision(&self) -> i64 {
        self.revision
    }

    /// Sends a request and formats the response, omitting the fields that differ between servers.
    pub(crate) async fn send(&mut self, request: &TestRequest) -> String {
        let channel = self.channel.clone();
        let revision = self.revision;
        let mut kv = KvClient::new(channel.clone());
        let mut leases = LeaseClient::new(channel);
        match request.clone() {
            TestRequest::Range(range, back) => {
                let revision = back.map_or(0, |back| (revision - back).max(1));
                let range = kv.range(RangeRequest { revision, ..range }).await;
                let range = range.map(tonic::Response::into_inner).map(|mut range| {
                    // Unlike etcd, this store does not count the keys beyond the limit.
                    range.count *= i64::from(!range.more);
                    (range.header.take(), range)
                });
                self.describe(range)
            }
            TestRequest::Put(put) => self.describe(
                kv.put(put)
                    .await
                    .map(|response| (response.into_inner().header, ())),
            ),
            TestRequest::Delete(delete) => {
                let deleted = kv
                    .delete_range(delete)
                    .await
                    .map(tonic::Response::into_inner);
                self.describe(deleted.map(|mut response| (response.header.take(), response)))
            }
            TestRequest::Txn(txn) => {
                let done = kv.txn(txn).await.map(tonic::Response::into_inner);
                self.describe(
                    done.map(|mut response| (response.header.take(), without_headers(response))),
                )
            }
            TestRequest::Compact(revision) => {
                let physical = true;
                let compacted = kv.compact(CompactionRequest { revision, physical }).await;
                self.describe(compacted.map(|response| (response.into_inner().header, ())))
            }
            TestRequest::Grant(id) => {
                let granted = leases
                    .lease_grant(LeaseGrantRequest { ttl: 3600, id })
                    .await;
                let granted = granted.map(tonic::Response::into_inner);
                self.describe(granted.map(|response| (response.header, response.ttl)))
            }
            TestRequest::KeepAlive(id) => {
                let renewals = stream::iter([LeaseKeepAliveRequest { id }]);
                let renewed = leases.lease_keep_alive(renewals).await;
                let renewed = renewed.unwrap().into_inner().message().await;
                self.describe(renewed.map(|response| {
                    let header = response.and_then(|response| response.header);
                    (header, response.map(|response| response.ttl))
                }))
            }
            TestRequest::Revoke(id) => {
                let revoked = leases.lease_revoke(LeaseRevokeRequest { id }).await;
                self.describe(revoked.map(|response| (response.into_inner().header, ())))
            }
        }
    }

    fn describe(
        &mut self,
        response: Result<(Option<ResponseHeader>, impl Debug), Status>,
    ) -> String {
        match response {
            Ok((header, response)) => {
                self.revision = header.unwrap().revision;
                format!("{}: {response:?}", self.revision)
            }
            Err(status) => format!("{:?}: {}", status.code(), status.message()),
        }
    }

    /// Returns the changes to all keys except `a`, from revision `from` to revision `to`.
    pub(crate) async fn changes(&self, from: i64, to: i64) -> Vec<Event> {
        let mut responses = self.watch(from, true).await;
        let mut changes = Vec::<Event>::new();
        let is_last = |change: &Event| change.kv.as_ref().unwrap().mod_revision >= to;
        while !changes.last().is_some_and(is_last) {
            changes.extend(next(&mut responses).await.events);
        }
        changes
    }

    /// Watches all keys except `a`.
    pub(crate) async fn watch(&self, from: i64, prev_kv: bool) -> Streaming<WatchResponse> {
        let create = RequestUnion::CreateRequest(WatchCreateRequest {
            key: "b".into(),
            range_end: "\0".into(),
            start_revision: from,
            prev_kv,
            ..WatchCreateRequest::default()
        });
        let request_union = Some(create);
        let requests = stream::iter([WatchRequest { request_union }]).chain(stream::pending());
        let responses = WatchClient::new(self.channel.clone())
            .max_decoding_message_size(usize::MAX)
            .watch(requests)
            .await;
        responses.unwrap().into_inner()
    }
}

/// Returns the next response of a watch.
pub(crate) async fn next(responses: &mut Streaming<WatchResponse>) -> WatchResponse {
    let response = timeout(DEADLINE, responses.message()).await.unwrap();
    response.unwrap().unwrap()
}

fn without_headers(mut response: TxnResponse) -> TxnResponse {
    for inner in response
        .responses
        .iter_mut()
        .flat_map(|operation| &mut operation.response)
    {
        match inner {
            Response::ResponseRange(range) => range.header = None,
            Response::ResponsePut(put) => put.header = None,
            Response::ResponseDeleteRange(deleted) => deleted.header = None,
            Response::ResponseTxn(nested) => {
                nested.header = None;
                *nested = without_headers(std::mem::take(nested));
            }
        }
    }
    response
}
