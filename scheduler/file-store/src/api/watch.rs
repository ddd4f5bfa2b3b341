//! The `Watch` RPC, with one watch per stream.

use async_stream::stream;
use futures::{StreamExt, stream::BoxStream};
use tonic::{Request, Response, Status, Streaming};
use trilby_proto::etcd::{
    WatchRequest, WatchResponse, watch_request::RequestUnion, watch_server::Watch,
};

use super::{Api, RpcResult};
use crate::{error::Error, watch::responses};

#[tonic::async_trait]
impl Watch for Api {
    type WatchStream = BoxStream<'static, Result<WatchResponse, Status>>;

    async fn watch(
        &self,
        request: Request<Streaming<WatchRequest>>,
    ) -> RpcResult<Self::WatchStream> {
        let mut requests = request.into_inner();
        let first = requests
            .message()
            .await?
            .and_then(|message| message.request_union);
        let Some(RequestUnion::CreateRequest(watch)) = first else {
            return Err(Error::Unsupported(
                "a watch stream that does not start with a create request",
            )
            .into());
        };
        let mut responses = responses(self.requests.shared.clone(), watch).boxed();
        let stopping = self.stopping.clone();
        let responses = stream! {
            loop {
                let response = tokio::select! {
                    biased;
                    () = stopping.cancelled() => break,
                    response = responses.next() => response,
                    more = requests.message() => {
                        if let Ok(Some(WatchRequest { request_union: Some(_) })) = more {
                            yield Err(Error::Unsupported("a second watch on a stream").into());
                        }
                        break;
                    }
                };
                let Some(response) = response else { break };
                yield Ok(response);
            }
        };
        Ok(Response::new(responses.boxed()))
    }
}
