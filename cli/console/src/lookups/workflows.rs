//! A client for the workflow API of a sidecar (`TaskHubSidecarService`).

use dapr_durabletask_proto::task_hub_sidecar_service_client::TaskHubSidecarServiceClient;
use dapr_durabletask_proto::{
    GetInstanceHistoryRequest, GetInstanceRequest, ListInstanceIDsRequest, RaiseEventRequest,
    RerunWorkflowFromEventRequest, TerminateRequest,
};
use futures::{StreamExt, stream};
use http::uri::PathAndQuery;
use hyper_util::rt::TokioIo;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status, client::Grpc};
use tonic_prost::ProstCodec;
use tower::service_fn;
use trilby_console_core::LoopbackPort;
use trilby_console_core::workflow::{Action, History, Instance, InstanceSearch, Instances};
use trilby_runtime::{BoxError, chain};

use super::history::{self, EncodedHistory};
use super::limits::MAX_RESPONSE_BYTES;
use super::loopback::Loopback;

/// Number of instance IDs per request.
const BATCH: u16 = 200;
/// Maximum number of instance IDs in a response.
const MAX_BATCH: usize = 5000;
/// Maximum number of batches per search. It ends a search whose batches are all empty.
const MAX_BATCHES: usize = 50;
/// Maximum number of concurrent requests to the sidecar.
const CONCURRENCY: usize = 8;

/// The error for a change to an instance whose app has no worker.
pub(crate) const NO_WORKER: &str =
    "no workflow worker of the app is connected to daprd; start the app's worker, and try again";
/// The text in daprd's error if no sidecar hosts an actor type. Only a daprd with a worker hosts the
/// actors of workflows (Dapr: `ErrActorNoAddress`).
const NO_ACTOR_HOST: &str = "did not find address for actor";

/// A connection to one sidecar.
pub(super) struct Workflows(Channel);

impl Workflows {
    pub(super) async fn connect(loopback: Loopback, port: LoopbackPort) -> Result<Self, BoxError> {
        let connector = service_fn(move |_| {
            let loopback = loopback.clone();
            let port = port.clone();
            async move { loopback.open(&port).await.map(TokioIo::new) }
        });
        let endpoint = trilby_net::http2::endpoint("http://localhost")?;
        Ok(Self(endpoint.connect_with_connector(connector).await?))
    }

    fn client(&self) -> TaskHubSidecarServiceClient<Channel> {
        TaskHubSidecarServiceClient::new(self.0.clone())
            .max_decoding_message_size(MAX_RESPONSE_BYTES)
    }

    pub(super) async fn search(&self, search: &InstanceSearch) -> Result<Instances, BoxError> {
        let mut found = Instances {
            next: search.after.clone(),
            ..Instances::default()
        };
        for _ in 0..MAX_BATCHES {
            let request = ListInstanceIDsRequest {
                continuation_token: found.next.take(),
                page_size: Some(BATCH.into()),
            };
            let batch = message(self.client().list_instance_i_ds(request).await)?;
            found.next = batch.continuation_token.filter(|token| !token.is_empty());
            self.examine(batch.instance_ids, search, &mut found).await?;
            if !found.wants_more() {
                break;
            }
        }
        Ok(found)
    }

    async fn examine(
        &self,
        ids: Vec<String>,
        search: &InstanceSearch,
        found: &mut Instances,
    ) -> Result<(), BoxError> {
        if ids.len() > MAX_BATCH {
            return Err("the state store ignores the page size, and has too many instances".into());
        }
        let mut states = stream::iter(ids)
            .map(|id| self.state(id, false))
            .buffer_unordered(CONCURRENCY);
        while let Some(state) = states.next().await {
            match state {
                Ok(Some(instance)) => search.examine(&instance, found),
                // The instance was purged between the two requests.
                Ok(None) => {}
                Err(error) => {
                    tracing::debug!(error = chain(&*error), "failed to read a workflow instance");
                    found.unreadable += 1;
                }
            }
        }
        Ok(())
    }

    pub(super) async fn instance(
        &self,
        id: &str,
    ) -> Result<Option<(Box<Instance>, Result<History, String>)>, BoxError> {
        let Some(instance) = self.state(id.to_owned(), true).await? else {
            return Ok(None);
        };
        let history = self.history(id).await.map_err(|error| chain(&*error));
        Ok(Some((Box::new(instance), history)))
    }

    async fn history(&self, id: &str) -> Result<History, BoxError> {
        let request = Request::new(GetInstanceHistoryRequest {
            instance_id: id.to_owned(),
        });
        let path = PathAndQuery::from_static("/TaskHubSidecarService/GetInstanceHistory");
        let mut grpc = Grpc::new(self.0.clone()).max_decoding_message_size(MAX_RESPONSE_BYTES);
        grpc.ready().await?;
        let encoded: EncodedHistory =
            message(grpc.unary(request, path, ProstCodec::default()).await)?;
        Ok(encoded.into_history()?)
    }

    async fn state(&self, id: String, has_data: bool) -> Result<Option<Instance>, BoxError> {
        let request = GetInstanceRequest {
            instance_id: id,
            get_inputs_and_outputs: has_data,
            router: None,
        };
        let response = message(self.client().get_instance(request).await)?;
        if !response.exists {
            return Ok(None);
        }
        Ok(response.workflow_state.map(history::instance))
    }

    /// Applies `action`. Returns the ID of the instance that shows its effect.
    pub(super) async fn apply(self, id: String, action: Action) -> Result<String, BoxError> {
        let instance_id = id.clone();
        match action {
            Action::Terminate => {
                let request = TerminateRequest {
                    instance_id,
                    recursive: true,
                    ..TerminateRequest::default()
                };
                message(self.client().terminate_instance(request).await).map(|_| id)
            }
            Action::Raise { name, data } => {
                let request = RaiseEventRequest {
                    instance_id,
                    name,
                    input: data,
                    router: None,
                };
                message(self.client().raise_event(request).await).map(|_| id)
            }
            Action::Rerun(event_id) => {
                let request = RerunWorkflowFromEventRequest {
                    source_instance_id: instance_id,
                    event_id,
                    ..RerunWorkflowFromEventRequest::default()
                };
                let response = message(self.client().rerun_workflow_from_event(request).await);
                response.map(|response| response.new_instance_id)
            }
        }
    }
}

/// Returns the message of a response, or an error that says what the user can do.
fn message<T>(response: Result<Response<T>, Status>) -> Result<T, BoxError> {
    response
        .map(Response::into_inner)
        .map_err(|status| match status.code() {
            Code::Unauthenticated => {
                "the sidecar requires an API token, and the console reads no Secrets".into()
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
        let error = message::<()>(Err(status)).unwrap_err();
        assert_eq!(error.to_string(), NO_WORKER);
    }
}
