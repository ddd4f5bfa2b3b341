//! The etcd gRPC services. They are documented in etcd's `api/etcdserverpb/rpc.proto`.

mod kv;
mod lease;
mod maintenance;
mod watch;

use tokio_util::sync::CancellationToken;
use tonic::{Response, Status};

use crate::store::Requests;

type RpcResult<T> = Result<Response<T>, Status>;

/// Implements the `KV`, `Watch`, `Lease` and `Maintenance` services.
#[derive(Clone, Debug)]
pub(crate) struct Api {
    pub(crate) requests: Requests,
    /// When this token is canceled, the watch and keep-alive streams close.
    pub(crate) stopping: CancellationToken,
}
