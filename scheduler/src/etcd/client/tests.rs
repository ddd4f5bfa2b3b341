//! Tests of the client's retries.

use std::sync::atomic::{AtomicU32, Ordering};

use tokio::time::Instant;
use tonic::{Request, transport::Server};
use trilby_identity::Listener;
use trilby_proto::etcd::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest,
    PutResponse,
    kv_server::{Kv, KvServer},
};

use super::*;

/// A fake etcd that never responds to the first transaction, as if the leader had failed.
#[derive(Default)]
struct Election(AtomicU32);

type RpcResult<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl Kv for Election {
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

    async fn txn(&self, _: Request<TxnRequest>) -> RpcResult<TxnResponse> {
        if self.0.fetch_add(1, Ordering::Relaxed) == 0 {
            std::future::pending::<()>().await;
        }
        Ok(Response::new(TxnResponse::default()))
    }
}

#[tokio::test(start_paused = true)]
async fn retries_lost_transaction_before_etcd_times_out() {
    let listener = Listener::bind(&[([127, 0, 0, 1], 0).into()], None).await;
    let listener = listener.unwrap();
    let address = listener.address().unwrap().to_string();
    let server = Server::builder()
        .add_service(KvServer::new(Election::default()))
        .serve_with_incoming(listener.incoming());
    let client = Client::new(&[address], Credentials::default(), None).unwrap();
    let start = Instant::now();
    tokio::select! {
        result = server => result.unwrap(),
        done = client.apply(Vec::new()) => done.unwrap(),
    }
    assert!(
        start.elapsed() < Duration::from_secs(7),
        "the retry should happen within 7 s on the paused clock"
    );
}
