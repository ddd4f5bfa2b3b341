//! An etcd and a store, and how both are asked.

use std::{fmt::Debug, path::Path, process::Stdio, time::Duration};

use futures::{StreamExt, stream};
use tokio::{
    process::Command,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tonic::{
    Status, Streaming,
    transport::{Channel, Endpoint},
};
use trilby_cluster::{Group, Progress, Tools, free_ports};
use trilby_identity::Listener;
use trilby_proto::etcd::{
    CompactionRequest, Event, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest,
    RangeRequest, ResponseHeader, TxnResponse, WatchCreateRequest, WatchRequest, WatchResponse,
    kv_client::KvClient, lease_client::LeaseClient, response_op::Response,
    watch_client::WatchClient, watch_request::RequestUnion,
};
use trilby_scheduler_store::{Store, serve};

use crate::requests::Ask;

/// Longer than any of this takes on a machine under load.
pub(crate) const DEADLINE: Duration = Duration::from_mins(1);

/// Either of the two.
pub(crate) struct Server {
    pub(crate) channel: Channel,
    revision: i64,
}

/// Runs a test with a store and an etcd, both new.
pub(crate) async fn beside_etcd(test: impl AsyncFnOnce(Server, Server)) {
    let folder = tempfile::tempdir().unwrap();
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let tools = Tools::ensure(&workspace, &[Group::Etcd], Progress).unwrap();
    let [client, peer] = free_ports().unwrap();
    let [client, peer] = [client, peer].map(|port| format!("http://127.0.0.1:{port}"));
    let _etcd = Command::new(tools.path("scheduler/etcd"))
        .arg(format!(
            "--data-dir={}",
            folder.path().join("etcd").display()
        ))
        .args([
            format!("--listen-client-urls={client}"),
            format!("--advertise-client-urls={client}"),
            format!("--listen-peer-urls={peer}"),
            format!("--initial-advertise-peer-urls={peer}"),
            format!("--initial-cluster=default={peer}"),
        ])
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let store = Store::open(&folder.path().join("store"), u64::MAX).unwrap();
    serving(store, async |store| {
        test(store, Server::at(client).await).await;
    })
    .await;
}

/// Runs a test with a store, and closes it.
pub(crate) async fn serving(store: Store, test: impl AsyncFnOnce(Server)) {
    let listener = Listener::bind(&[([127, 0, 0, 1], 0).into()], None).await;
    let (listener, stopping) = (listener.unwrap(), CancellationToken::new());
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
        let endpoint = Endpoint::from_shared(url).unwrap();
        let until = Instant::now() + DEADLINE;
        let channel = loop {
            match endpoint.connect().await {
                Ok(channel) => break channel,
                Err(error) => assert!(Instant::now() < until, "{error}"),
            }
            sleep(Duration::from_millis(20)).await;
        };
        Self {
            channel,
            revision: 1,
        }
    }

    /// Of the last answer.
    pub(crate) fn revision(&self) -> i64 {
        self.revision
    }

    /// The answer in words, without what tells an etcd from another.
    pub(crate) async fn ask(&mut self, ask: &Ask) -> String {
        let (channel, revision) = (self.channel.clone(), self.revision);
        let (mut kv, mut leases) = (KvClient::new(channel.clone()), LeaseClient::new(channel));
        match ask.clone() {
            Ask::Range(range, back) => {
                let revision = back.map_or(0, |back| (revision - back).max(1));
                let range = kv.range(RangeRequest { revision, ..range }).await;
                let range = range.map(tonic::Response::into_inner).map(|mut range| {
                    // This store does not count beyond a limit.
                    range.count *= i64::from(!range.more);
                    (range.header.take(), range)
                });
                self.describe(range)
            }
            Ask::Put(put) => {
                self.describe(kv.put(put).await.map(|it| (it.into_inner().header, ())))
            }
            Ask::Delete(delete) => {
                let deleted = kv
                    .delete_range(delete)
                    .await
                    .map(tonic::Response::into_inner);
                self.describe(deleted.map(|mut it| (it.header.take(), it)))
            }
            Ask::Txn(txn) => {
                let done = kv.txn(txn).await.map(tonic::Response::into_inner);
                self.describe(done.map(|mut it| (it.header.take(), without_headers(it))))
            }
            Ask::Compact(revision) => {
                let physical = true;
                let compacted = kv.compact(CompactionRequest { revision, physical }).await;
                self.describe(compacted.map(|response| (response.into_inner().header, ())))
            }
            Ask::Grant(id) => {
                let granted = leases
                    .lease_grant(LeaseGrantRequest { ttl: 3600, id })
                    .await;
                let granted = granted.map(tonic::Response::into_inner);
                self.describe(granted.map(|it| (it.header, it.ttl)))
            }
            Ask::KeepAlive(id) => {
                let renewals = stream::iter([LeaseKeepAliveRequest { id }]);
                let renewed = leases.lease_keep_alive(renewals).await;
                let renewed = renewed.unwrap().into_inner().message().await;
                self.describe(renewed.map(|it| (it.and_then(|it| it.header), it.map(|it| it.ttl))))
            }
            Ask::Revoke(id) => {
                let revoked = leases.lease_revoke(LeaseRevokeRequest { id }).await;
                self.describe(revoked.map(|it| (it.into_inner().header, ())))
            }
        }
    }

    fn describe(&mut self, answer: Result<(Option<ResponseHeader>, impl Debug), Status>) -> String {
        match answer {
            Ok((header, answer)) => {
                self.revision = header.unwrap().revision;
                format!("{}: {answer:?}", self.revision)
            }
            Err(status) => format!("{:?}: {}", status.code(), status.message()),
        }
    }

    /// The changes of all keys but `a`, from one revision to another.
    pub(crate) async fn changes(&self, from: i64, to: i64) -> Vec<Event> {
        let (mut answers, mut changes) = (self.watch(from, true).await, Vec::<Event>::new());
        let is_last = |change: &Event| change.kv.as_ref().unwrap().mod_revision >= to;
        while !changes.last().is_some_and(is_last) {
            changes.extend(next(&mut answers).await.events);
        }
        changes
    }

    /// Watches all keys but `a`.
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
        let answers = WatchClient::new(self.channel.clone())
            .max_decoding_message_size(usize::MAX)
            .watch(requests)
            .await;
        answers.unwrap().into_inner()
    }
}

/// The next answer of a watch.
pub(crate) async fn next(answers: &mut Streaming<WatchResponse>) -> WatchResponse {
    let answer = timeout(DEADLINE, answers.message()).await.unwrap();
    answer.unwrap().unwrap()
}

fn without_headers(mut answer: TxnResponse) -> TxnResponse {
    for within in answer.responses.iter_mut().flat_map(|it| &mut it.response) {
        match within {
            Response::ResponseRange(range) => range.header = None,
            Response::ResponsePut(put) => put.header = None,
            Response::ResponseDeleteRange(deleted) => deleted.header = None,
            Response::ResponseTxn(nested) => {
                nested.header = None;
                *nested = without_headers(std::mem::take(nested));
            }
        }
    }
    answer
}
