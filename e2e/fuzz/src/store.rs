//! Fuzzes transactions of the scheduler's embedded store, and compares them with an in-memory
//! model.
//!
//! The input is a sequence of transactions in the encoding of [`requests`]. All inputs share one
//! store, because opening a store takes much longer than running an input. The store is empty at
//! the start of each input.

mod model;
mod requests;

use std::sync::LazyLock;

use futures::stream;
use tokio::runtime::{Builder, Runtime};
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;
use trilby_identity::Listener;
use trilby_proto::etcd::{
    DeleteRangeRequest, KeyValue, RangeRequest, ResponseOp, TxnRequest, WatchCreateRequest,
    WatchRequest, kv_client::KvClient, response_op::Response, watch_client::WatchClient,
    watch_request::RequestUnion,
};
use trilby_scheduler_file_store::{Store, serve};

use self::{model::Model, requests::Requests};

/// Maximum number of transactions in one input.
const MAX_TRANSACTIONS: usize = 8;
/// A key that selects all keys when it is used as both the start and the end of a range.
const ALL: &str = "\0";

static CLIENT: LazyLock<(Runtime, Channel)> = LazyLock::new(|| {
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let channel = runtime.block_on(start());
    (runtime, channel)
});

pub(crate) fn check(input: &[u8]) {
    let (runtime, channel) = &*CLIENT;
    runtime.block_on(async {
        let mut client = KvClient::new(channel.clone());
        let start = clear(&mut client).await;
        let mut model = Model::new(start);
        for request in Requests::new(input, start).take(MAX_TRANSACTIONS) {
            check_transaction(&mut client, &mut model, request).await;
        }
        for (revision, expected) in model.snapshots() {
            assert_eq!(read(&mut client, revision).await, expected, "at {revision}");
        }
        check_watch(channel.clone(), &model, start).await;
    });
}

/// Starts a store on loopback and connects to it.
async fn start() -> Channel {
    // Prefer tmpfs, where fsync is free. The files stay open after they are removed.
    let directory = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
    let store = Store::open(directory.unwrap().path(), u64::MAX).unwrap();
    let listener = Listener::bind(&[([127, 0, 0, 1], 0).into()], None).await;
    let listener = listener.unwrap();
    let url = format!("http://{}", listener.address().unwrap());
    let runtime = tokio::runtime::Handle::current();
    runtime.spawn(async {
        serve(store, listener, CancellationToken::new())
            .await
            .unwrap();
    });
    trilby_net::http2::endpoint(url)
        .unwrap()
        .connect()
        .await
        .unwrap()
}

/// Deletes all keys, and returns the current revision.
async fn clear(client: &mut KvClient<Channel>) -> i64 {
    let request = DeleteRangeRequest {
        key: ALL.into(),
        range_end: ALL.into(),
        prev_kv: false,
    };
    let response = client.delete_range(request).await.unwrap().into_inner();
    response.header.unwrap().revision
}

async fn read(client: &mut KvClient<Channel>, revision: i64) -> Vec<KeyValue> {
    let request = RangeRequest {
        key: ALL.into(),
        range_end: ALL.into(),
        revision,
        ..RangeRequest::default()
    };
    client.range(request).await.unwrap().into_inner().kvs
}

/// Checks that the store and the model reject the same transactions. For an accepted transaction,
/// both must return the same response and revision.
async fn check_transaction(client: &mut KvClient<Channel>, model: &mut Model, request: TxnRequest) {
    let expected = model.transact(&request);
    let response = client.txn(request.clone()).await;
    let response = response.map_err(|status| status.code()).map(|response| {
        let mut response = response.into_inner();
        assert_eq!(response.header.take().unwrap().revision, model.revision());
        clear_partial_counts(&mut response.responses);
        response
    });
    assert_eq!(response, expected, "{request:#?}");
}

/// Clears the key count in truncated range responses. The store stops counting keys when it reaches
/// the request's limit.
fn clear_partial_counts(responses: &mut [ResponseOp]) {
    for operation in responses {
        match &mut operation.response {
            Some(Response::ResponseRange(range)) if range.more => range.count = 0,
            Some(Response::ResponseTxn(nested)) => clear_partial_counts(&mut nested.responses),
            _ => {}
        }
    }
}

/// Checks that a watch reports every committed change in order. The watch must not report changes
/// from rejected transactions.
async fn check_watch(channel: Channel, model: &Model, start: i64) {
    let create = RequestUnion::CreateRequest(WatchCreateRequest {
        key: ALL.into(),
        range_end: ALL.into(),
        start_revision: start + 1,
        prev_kv: true,
        ..WatchCreateRequest::default()
    });
    let request = WatchRequest {
        request_union: Some(create),
    };
    let requests = stream::iter([request]);
    let responses = WatchClient::new(channel).watch(requests).await;
    let mut responses = responses.unwrap().into_inner();
    let mut events = Vec::new();
    while events.len() < model.events().len() {
        events.extend(responses.message().await.unwrap().unwrap().events);
    }
    assert_eq!(events, model.events());
}
