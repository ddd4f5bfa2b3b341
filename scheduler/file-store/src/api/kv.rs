//! The etcd `KV` service.

use tonic::{Request, Response, Status};
use trilby_proto::etcd::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest,
    PutResponse, RangeRequest, RangeResponse, TxnRequest, TxnResponse, kv_server::Kv, request_op,
    response_op,
};

use super::{Api, RpcResult};
use crate::{error::Error, request::single};

#[tonic::async_trait]
impl Kv for Api {
    async fn range(&self, request: Request<RangeRequest>) -> RpcResult<RangeResponse> {
        let request = request.into_inner();
        if request.key.is_empty() {
            return Err(Error::EmptyKey.into());
        }
        let found = self.requests.read(move |shared| shared.range(&request));
        Ok(Response::new(found.await?))
    }

    async fn put(&self, request: Request<PutRequest>) -> RpcResult<PutResponse> {
        let put = single(request_op::Request::RequestPut(request.into_inner()));
        let TxnResponse { header, .. } = self.requests.transact(put).await?;
        Ok(Response::new(PutResponse { header }))
    }

    async fn delete_range(
        &self,
        request: Request<DeleteRangeRequest>,
    ) -> RpcResult<DeleteRangeResponse> {
        let delete = single(request_op::Request::RequestDeleteRange(
            request.into_inner(),
        ));
        let TxnResponse {
            header, responses, ..
        } = self.requests.transact(delete).await?;
        let deleted = responses
            .into_iter()
            .find_map(|operation| operation.response);
        let Some(response_op::Response::ResponseDeleteRange(deleted)) = deleted else {
            return Err(Status::internal("delete transaction returned no response"));
        };
        Ok(Response::new(DeleteRangeResponse { header, ..deleted }))
    }

    async fn txn(&self, request: Request<TxnRequest>) -> RpcResult<TxnResponse> {
        let response = self.requests.transact(request.into_inner()).await?;
        Ok(Response::new(response))
    }

    /// Accepts a compaction request but discards nothing. The file holds no old revisions, and the
    /// in-memory history has its own limits. Compacting the history would only cancel watches.
    async fn compact(&self, request: Request<CompactionRequest>) -> RpcResult<CompactionResponse> {
        let header = self.requests.shared.header();
        if request.get_ref().revision > header.revision {
            return Err(Error::FutureRevision.into());
        }
        let header = Some(header);
        Ok(Response::new(CompactionResponse { header }))
    }
}
