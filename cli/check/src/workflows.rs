//! A client for the workflow API of a sidecar (`TaskHubSidecarService`).

use std::future::ready;

use dapr_durabletask_proto::task_hub_sidecar_service_client::TaskHubSidecarServiceClient;
use dapr_durabletask_proto::{
    GetInstanceHistoryRequest, GetInstanceRequest, ListInstanceIDsRequest,
};
use futures::{Stream, StreamExt, stream};
use http::uri::PathAndQuery;
use hyper_util::rt::TokioIo;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status, client::Grpc};
use tonic_prost::ProstCodec;
use tower::service_fn;
use trilby_check_core::LoopbackPort;
use trilby_check_core::workflow::{History, Instance};
use trilby_runtime::BoxError;

use crate::history::{self, EncodedHistory};
use crate::loopback::Loopback;
use crate::pods::MAX_RESPONSE_BYTES;

/// Number of instance IDs per request.
const BATCH: u16 = 200;
/// Maximum number of instance IDs in a response.
const MAX_BATCH: usize = 5000;
/// Maximum number of concurrent requests to the sidecar.
const CONCURRENCY: usize = 8;

/// The error for a change to an instance whose app has no worker.
pub const NO_WORKER: &str =
    "no workflow worker of the app is connected to daprd; start the app's worker, and try again";
/// The text in daprd's error if no sidecar hosts an actor type. Only a daprd with a worker hosts the
/// actors of workflows (Dapr: `ErrActorNoAddress`).
const NO_ACTOR_HOST: &str = "did not find address for actor";

/// A connection to one sidecar.
#[derive(Clone)]
pub struct Workflows(Channel);

impl Workflows {
    /// Connects to the workflow API at `port`.
    ///
    /// # Errors
    /// Fails if the port cannot be reached.
    pub async fn connect(loopback: Loopback, port: LoopbackPort) -> Result<Self, BoxError> {
        let connector = service_fn(move |_| {
            let loopback = loopback.clone();
            let port = port.clone();
            async move { loopback.open(&port).await.map(TokioIo::new) }
        });
        let endpoint = trilby_net::http2::endpoint("http://localhost")?;
        Ok(Self(endpoint.connect_with_connector(connector).await?))
    }

    /// Returns a client for any call. Pass its responses to [`Self::message`].
    pub fn client(&self) -> TaskHubSidecarServiceClient<Channel> {
        TaskHubSidecarServiceClient::new(self.0.clone())
            .max_decoding_message_size(MAX_RESPONSE_BYTES)
    }

    /// Returns the instances at the continuation token `position`, without their data. Advances
    /// `position`, which is `None` before the first batch and after the last one.
    ///
    /// # Errors
    /// Fails if the state store cannot list its keys in batches.
    pub async fn batch(
        &self,
        position: &mut Option<String>,
    ) -> Result<impl Stream<Item = Result<Instance, BoxError>> + use<>, BoxError> {
        let request = ListInstanceIDsRequest {
            continuation_token: position.take(),
            page_size: Some(BATCH.into()),
        };
        let batch = Self::message(self.client().list_instance_i_ds(request).await)?;
        *position = batch.continuation_token.filter(|token| !token.is_empty());
        if batch.instance_ids.len() > MAX_BATCH {
            return Err("the state store ignores the page size, and has too many instances".into());
        }
        let workflows = self.clone();
        let states = stream::iter(batch.instance_ids).map(move |id| {
            let workflows = workflows.clone();
            async move { workflows.state(id, false).await }
        });
        // An instance can be purged between the two requests.
        let states = states.buffer_unordered(CONCURRENCY);
        Ok(states.filter_map(|state| ready(state.transpose())))
    }

    /// Returns the history of an instance.
    ///
    /// # Errors
    /// Fails if the instance does not exist, or its history is too large.
    pub async fn history(&self, id: &str) -> Result<History, BoxError> {
        let request = Request::new(GetInstanceHistoryRequest {
            instance_id: id.to_owned(),
        });
        let path = PathAndQuery::from_static("/TaskHubSidecarService/GetInstanceHistory");
        let mut grpc = Grpc::new(self.0.clone()).max_decoding_message_size(MAX_RESPONSE_BYTES);
        grpc.ready().await?;
        let encoded: EncodedHistory =
            Self::message(grpc.unary(request, path, ProstCodec::default()).await)?;
        Ok(encoded.into_history()?)
    }

    /// Returns an instance, with its input and output if `has_data` is true.
    ///
    /// # Errors
    /// Fails if the sidecar cannot read the instance.
    pub async fn state(&self, id: String, has_data: bool) -> Result<Option<Instance>, BoxError> {
        let request = GetInstanceRequest {
            instance_id: id,
            get_inputs_and_outputs: has_data,
            router: None,
        };
        let response = Self::message(self.client().get_instance(request).await)?;
        if !response.exists {
            return Ok(None);
        }
        Ok(response.workflow_state.map(history::instance))
    }

    /// Returns the message of a response, or an error that says what the user can do.
    ///
    /// # Errors
    /// Fails if the response has an error status.
    pub fn message<T>(response: Result<Response<T>, Status>) -> Result<T, BoxError> {
        response
            .map(Response::into_inner)
            .map_err(|status| match status.code() {
                Code::Unauthenticated => {
                    "the sidecar requires an API token, which trilby does not read".into()
                }
                Code::Unimplemented => {
                    "the sidecar does not offer this call; it requires Dapr 1.17 or later".into()
                }
                _ if status.message().contains(NO_ACTOR_HOST) => NO_WORKER.into(),
                _ => status
                    .message()
                    .chars()
                    .take(500)
                    .collect::<String>()
                    .into(),
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn explains_the_error_of_an_app_without_a_worker() {
        let status = Status::unknown(
            "failed to submit termination request: failed to lookup actor: api error: code = \
             FailedPrecondition desc = did not find address for actor \
             'dapr.internal.shop.cart.workflow/trip'",
        );
        let error = Workflows::message::<()>(Err(status)).unwrap_err();
        assert_eq!(error.to_string(), NO_WORKER);
    }
}
