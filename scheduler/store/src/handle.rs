//! Access to the store from the same process, without gRPC.

use futures::{StreamExt, stream::BoxStream};
use tonic::Status;
use trilby_proto::etcd::{TxnRequest, TxnResponse, WatchCreateRequest, WatchResponse};

use crate::{store::Requests, watch::responses};

/// Executes the two requests that every job needs. The responses are those of the gRPC API.
#[derive(Clone, Debug)]
pub struct Handle(pub(crate) Requests);

// === impl Handle ===

impl Handle {
    /// Executes a transaction, and returns when it is on the disk.
    ///
    /// # Errors
    /// Returns etcd's status if the transaction is invalid or the store is full, and `UNAVAILABLE`
    /// if the store is closed.
    pub async fn transact(&self, request: TxnRequest) -> Result<TxnResponse, Status> {
        Ok(self.0.transact(request).await?)
    }

    /// Watches a range of keys. The stream ends after a response with `canceled` set.
    pub fn watch(&self, request: WatchCreateRequest) -> BoxStream<'static, WatchResponse> {
        responses(self.0.shared.clone(), request).boxed()
    }
}
