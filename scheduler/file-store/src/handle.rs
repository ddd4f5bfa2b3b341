//! Access to the store from the same process, without gRPC.

use futures::{StreamExt, stream::BoxStream};
use tonic::Status;
use trilby_proto::etcd::{TxnRequest, TxnResponse, WatchCreateRequest, WatchResponse};

use crate::{
    store::{Requests, Store},
    watch::responses,
};

/// A handle that runs transactions and watches without gRPC. It offers these two kinds of request
/// because every job needs them. The responses are the same as those of the gRPC API.
#[derive(Clone, Debug)]
pub struct Handle(Requests);

// === impl Store ===

impl Store {
    /// Returns a handle for clients in this process. It works until [`serve`](crate::serve) returns.
    pub fn handle(&self) -> Handle {
        Handle(self.requests.clone())
    }
}

// === impl Handle ===

impl Handle {
    /// Executes a transaction, and returns after it is persisted to disk.
    ///
    /// # Errors
    /// Returns etcd's status if the transaction is invalid or the store is full, and `UNAVAILABLE`
    /// if the store is closed.
    pub async fn transact(&self, request: TxnRequest) -> Result<TxnResponse, Status> {
        Ok(self.0.transact(request).await?)
    }

    /// Returns an estimate of the disk space that new keys cannot reuse, in bytes.
    pub fn used(&self) -> u64 {
        self.0.shared.space.used()
    }

    /// Returns the size that the store's file can reach before the store is full, in bytes.
    pub fn space(&self) -> u64 {
        self.0.shared.space.limit()
    }

    /// Watches a range of keys. The stream ends after a response with `canceled` set.
    pub fn watch(&self, request: WatchCreateRequest) -> BoxStream<'static, WatchResponse> {
        responses(self.0.shared.clone(), request).boxed()
    }
}
