//! Tests of the client's retries and reads.

use parking_lot::Mutex;
use rstest::rstest;
use tokio::time::Instant;
use tonic::Request;
use trilby_identity::Listener;
use trilby_net::http2::Windows;
use trilby_proto::etcd::{
    AlarmRequest, AlarmResponse, CompactionRequest, CompactionResponse, DefragmentRequest,
    DefragmentResponse, DeleteRangeRequest, DeleteRangeResponse, MoveLeaderRequest,
    MoveLeaderResponse, PutRequest, PutResponse, StatusResponse,
    kv_server::{Kv, KvServer},
    maintenance_server::{Maintenance, MaintenanceServer},
};

use super::*;

const REVISION: i64 = 7;

/// A fake etcd at [`REVISION`] that takes `delay` for the first transaction.
#[derive(Default)]
struct Member {
    delay: Duration,
    leader: u64,
    term: u64,
    transactions: Mutex<Vec<TxnRequest>>,
}

type RpcResult<T> = Result<Response<T>, Status>;

impl Member {
    /// Serves `call`, and returns the transactions that it sent.
    async fn serve(self, call: impl AsyncFnOnce(Client)) -> Vec<TxnRequest> {
        let listener = Listener::bind(&[([127, 0, 0, 1], 0).into()], None).await;
        let listener = listener.unwrap();
        let address = listener.address().unwrap().to_string();
        let member = Arc::new(self);
        let server = Windows::CLIENT
            .grpc_server()
            .add_service(KvServer::from_arc(member.clone()))
            .add_service(MaintenanceServer::from_arc(member.clone()))
            .serve_with_incoming(listener.incoming());
        let client = Client::new(&[address], Credentials::default(), None).unwrap();
        tokio::select! {
            result = server => result.unwrap(),
            () = call(client) => {}
        }
        member.transactions.lock().clone()
    }

    fn header(&self) -> ResponseHeader {
        ResponseHeader {
            revision: REVISION,
            raft_term: self.term,
            ..ResponseHeader::default()
        }
    }
}

#[tonic::async_trait]
impl Kv for Member {
    async fn range(&self, _: Request<RangeRequest>) -> RpcResult<RangeResponse> {
        Err(Status::unimplemented("only transactions"))
    }

    async fn put(&self, _: Request<PutRequest>) -> RpcResult<PutResponse> {
        Err(Status::unimplemented("only transactions"))
    }

    async fn delete_range(&self, _: Request<DeleteRangeRequest>) -> RpcResult<DeleteRangeResponse> {
        Err(Status::unimplemented("only transactions"))
    }

    async fn compact(&self, _: Request<CompactionRequest>) -> RpcResult<CompactionResponse> {
        Err(Status::unimplemented("only transactions"))
    }

    async fn txn(&self, request: Request<TxnRequest>) -> RpcResult<TxnResponse> {
        let is_first = self.transactions.lock().is_empty();
        self.transactions.lock().push(request.into_inner());
        if is_first {
            sleep(self.delay).await;
        }
        Ok(Response::new(TxnResponse {
            header: Some(self.header()),
            ..TxnResponse::default()
        }))
    }
}

#[tonic::async_trait]
impl Maintenance for Member {
    async fn status(&self, _: Request<StatusRequest>) -> RpcResult<StatusResponse> {
        Ok(Response::new(StatusResponse {
            header: Some(self.header()),
            leader: self.leader,
            ..StatusResponse::default()
        }))
    }

    async fn alarm(&self, _: Request<AlarmRequest>) -> RpcResult<AlarmResponse> {
        Err(Status::unimplemented("only the status"))
    }

    async fn defragment(&self, _: Request<DefragmentRequest>) -> RpcResult<DefragmentResponse> {
        Err(Status::unimplemented("only the status"))
    }

    async fn move_leader(&self, _: Request<MoveLeaderRequest>) -> RpcResult<MoveLeaderResponse> {
        Err(Status::unimplemented("only the status"))
    }
}

#[rstest]
#[case::no_leader(0, 0)]
#[case::new_leader(1, 1)]
#[tokio::test(start_paused = true)]
async fn retries_lost_transaction_before_etcd_times_out(#[case] leader: u64, #[case] term: u64) {
    let member = Member {
        delay: Duration::from_hours(1),
        leader,
        term,
        ..Member::default()
    };
    let start = Instant::now();
    member
        .serve(async |client| client.apply(Vec::new()).await.unwrap())
        .await;
    assert!(
        start.elapsed() < Duration::from_secs(7),
        "the retry should happen within 7 s on the paused clock"
    );
}

/// A member that stops hands its leadership over, and drops the transactions of that moment.
#[tokio::test]
async fn retries_at_once_with_a_new_leader() {
    let member = Member {
        delay: FIRST_TRANSACTION_TIMEOUT,
        leader: 1,
        term: 1,
        ..Member::default()
    };
    let sent = member.serve(async |client| client.apply(Vec::new()).await.unwrap());
    assert_eq!(sent.await.len(), 2);
}

#[tokio::test]
async fn does_not_repeat_a_slow_transaction_of_the_same_leader() {
    let member = Member {
        delay: 2 * FIRST_TRANSACTION_TIMEOUT,
        leader: 1,
        ..Member::default()
    };
    let sent = member.serve(async |client| client.apply(Vec::new()).await.unwrap());
    assert_eq!(sent.await.len(), 1);
}

#[rstest]
#[case::current(REVISION, vec![get_local("key".into())])]
#[case::outdated(REVISION + 1, vec![get_local("key".into()), get("key")])]
#[tokio::test]
async fn asks_the_leader_only_if_the_member_is_outdated(
    #[case] revision: i64,
    #[case] expected: Vec<RequestOp>,
) {
    let read = async |client: Client| {
        client
            .get_all_since(vec!["key".into()], revision)
            .await
            .unwrap();
    };
    let sent = Member::default().serve(read).await.into_iter();
    assert_eq!(
        sent.flat_map(|sent| sent.success).collect::<Vec<_>>(),
        expected
    );
}
