//! The etcd `Lease` service.

use std::time::Instant;

use async_stream::stream;
use futures::{StreamExt, stream::BoxStream};
use tonic::{Request, Response, Status, Streaming};
use trilby_proto::etcd::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
    LeaseRevokeRequest, LeaseRevokeResponse, lease_server::Lease,
};

use super::{Api, RpcResult};

#[tonic::async_trait]
impl Lease for Api {
    type LeaseKeepAliveStream = BoxStream<'static, Result<LeaseKeepAliveResponse, Status>>;

    async fn lease_grant(
        &self,
        request: Request<LeaseGrantRequest>,
    ) -> RpcResult<LeaseGrantResponse> {
        let LeaseGrantRequest { ttl, id } = request.into_inner();
        let id = if id == 0 {
            rand::random_range(1..i64::MAX)
        } else {
            id
        };
        let shared = &self.requests.shared;
        let ttl = shared.leases.lock().grant(id, ttl, Instant::now())?;
        Ok(Response::new(LeaseGrantResponse {
            header: Some(shared.header()),
            id,
            ttl,
            error: String::new(),
        }))
    }

    async fn lease_revoke(
        &self,
        request: Request<LeaseRevokeRequest>,
    ) -> RpcResult<LeaseRevokeResponse> {
        let revoked = self.requests.revoke(request.into_inner().id).await?;
        let header = revoked.header;
        Ok(Response::new(LeaseRevokeResponse { header }))
    }

    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<LeaseKeepAliveRequest>>,
    ) -> RpcResult<Self::LeaseKeepAliveStream> {
        let mut renewals = request.into_inner();
        let shared = self.requests.shared.clone();
        let stopping = self.stopping.clone();
        let responses = stream! {
            while let Some(Ok(Some(LeaseKeepAliveRequest { id }))) =
                stopping.run_until_cancelled(renewals.message()).await
            {
                let ttl = shared.leases.lock().renew(id, Instant::now());
                yield Ok(LeaseKeepAliveResponse {
                    header: Some(shared.header()),
                    id,
                    ttl: ttl.unwrap_or_default(),
                });
            }
        };
        Ok(Response::new(responses.boxed()))
    }
}
