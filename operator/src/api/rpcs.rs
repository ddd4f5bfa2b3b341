//! The RPC handlers of the operator API, implemented generically over the resource kind.

use std::pin::{Pin, pin};
use std::time::Duration;

use futures::{Stream, StreamExt};
use tokio::time::timeout;
use tonic::{Request, Response, Status};
use trilby_identity_core::Workload;
use trilby_model::Kind;
use trilby_net::holding;
use trilby_proto::operator::v1::{self, operator_server::Operator};
use trilby_runtime::chain;

use super::Api;
use super::caller::{Caller, authorize};
use super::updates::Update;
use crate::resource_log::{log_resource, out_of_scope};

/// How long a read from the API server may take before the operator disconnects a starting sidecar.
/// daprd sets a deadline of five seconds on each call (Dapr: `pkg/config`).
const READ_TIMEOUT: Duration = Duration::from_secs(4);

type Events<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;
type RpcResult<T> = Result<Response<T>, Status>;

impl Api {
    /// Awaits a read from the API server, and disconnects a starting sidecar if the read is slow.
    ///
    /// Without the disconnect, the sidecar would keep retrying on the same connection while this
    /// operator cannot reach the API server. A new connection may reach another operator replica.
    pub(super) async fn disconnect_if_slow<F: Future>(
        &self,
        caller: &Caller,
        reading: F,
    ) -> F::Output {
        let mut reading = pin!(reading);
        if let Ok(read) = timeout(READ_TIMEOUT, &mut reading).await {
            return read;
        }
        let is_streamed = |kind| self.streams.is_used_by(&(caller.address, kind));
        if !Kind::ALL.into_iter().any(is_streamed) {
            tracing::warn!("API server is not responding; disconnecting starting sidecar");
            caller.peer.disconnect();
        }
        reading.await
    }

    /// Returns one resource from the caller's namespace. A resource that is scoped to other apps is
    /// reported as not found.
    async fn get(&self, caller: &Workload, kind: Kind, name: &str) -> RpcResult<Vec<u8>> {
        let store = self.available(kind).await?;
        let found = store.and_then(|store| store.get(&caller.namespace, name));
        let resource = found.ok_or_else(|| not_found(kind, &caller.namespace, name))?;
        if !resource.is_visible_to(&caller.app_id) {
            out_of_scope(&resource, &caller.app_id);
            return Err(not_found(kind, &caller.namespace, name));
        }
        if kind == Kind::Configuration {
            self.admit(caller, &resource).await?;
        }
        let json = self.render_response(&resource, caller).await;
        let json = json.map_err(|error| {
            let place = format!("{}/{name}", caller.namespace);
            let text = format!("error getting {place}: {}", chain(&error));
            Status::new(error.code(), text)
        })?;
        let share = self.count(&caller.namespace, json.len())?;
        log_resource!(debug, resource, app_id = caller.app_id, "sent resource");
        Ok(holding(json, share))
    }

    /// Rejects a request for a Configuration unless a pod of the calling app references that
    /// Configuration. daprd exits on `PERMISSION_DENIED` and retries on `UNAVAILABLE`.
    async fn authorize_configuration(&self, caller: &Workload, name: &str) -> Result<(), Status> {
        let namespace = &caller.namespace;
        let app_id = &caller.app_id;
        match self.pods.confirm_reference(caller, name).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(Status::permission_denied(format!(
                "configuration {namespace}/{name} is not assigned to app {app_id}"
            ))),
            Err(error) => Err(Status::unavailable(format!(
                "failed to resolve assigned configuration for app {app_id} in namespace \
                 {namespace}: {}",
                chain(&*error)
            ))),
        }
    }

    fn watch<T: 'static>(
        &self,
        caller: Caller,
        kind: Kind,
        event: fn(Update) -> T,
    ) -> RpcResult<Events<T>> {
        let share = self.streams.try_take_many((caller.address, kind), 1);
        let events = self.updates(caller, kind)?.map(move |update| {
            let _is_open = &share;
            update.map(event)
        });
        Ok(Response::new(events.boxed()))
    }
}

/// Returns the status that Dapr's operator uses for a missing resource (Dapr: `pkg/operator/api`).
fn not_found(kind: Kind, namespace: &str, name: &str) -> Status {
    if kind == Kind::Resiliency {
        return Status::not_found(format!("resiliency {namespace}/{name} not found"));
    }
    let kind_name = kind.name();
    let group = trilby_crds::GROUP;
    let text =
        format!("error getting {namespace}/{name}: {kind_name}.{group} \"{name}\" not found");
    Status::unknown(text)
}

/// Implements the `Operator` service. The list and watch RPCs are generated for each kind, and the
/// remaining RPCs are written by hand.
macro_rules! operator {
    (
        list { $($list:ident: $list_request:ident, $response:ident, $items:ident, $listed:ident;)* }
        watch { $($watch:ident: $watch_request:ident, $events:ident, $event:ident, $item:ident, $watched:ident;)* }
        $($other:tt)*
    ) => {
        #[tonic::async_trait]
        impl Operator for Api {
            $(type $events = Events<v1::$event>;)*

            $(async fn $list(&self, request: Request<v1::$list_request>) -> RpcResult<v1::$response> {
                let caller = authorize(&request, |request| &request.namespace)?;
                self.list(&caller, Kind::$listed, |$items| v1::$response { $items }).await
            })*

            $(async fn $watch(&self, request: Request<v1::$watch_request>) -> RpcResult<Self::$events> {
                let caller = authorize(&request, |request| &request.namespace)?;
                self.watch(caller, Kind::$watched, |($item, event_type)| v1::$event {
                    $item,
                    r#type: event_type.into(),
                })
            })*

            $($other)*
        }
    };
}

operator! {
    list {
        list_components: ListComponentsRequest, ListComponentResponse, components, Component;
        list_subscriptions_v2: ListSubscriptionsRequest, ListSubscriptionsResponse, subscriptions, Subscription;
        list_resiliency: ListResiliencyRequest, ListResiliencyResponse, resiliencies, Resiliency;
        list_http_endpoints: ListHttpEndpointsRequest, ListHttpEndpointsResponse, http_endpoints, HttpEndpoint;
        list_mcp_servers: ListMcpServersRequest, ListMcpServersResponse, mcp_servers, McpServer;
        list_workflow_access_policy: ListWorkflowAccessPolicyRequest, ListWorkflowAccessPolicyResponse,
            policies, WorkflowAccessPolicy;
    }
    watch {
        component_update: ComponentUpdateRequest, ComponentUpdateStream, ComponentUpdateEvent,
            component, Component;
        subscription_update: SubscriptionUpdateRequest, SubscriptionUpdateStream, SubscriptionUpdateEvent,
            subscription, Subscription;
        http_endpoint_update: HttpEndpointUpdateRequest, HTTPEndpointUpdateStream, HttpEndpointUpdateEvent,
            http_endpoints, HttpEndpoint;
        mcp_server_update: McpServerUpdateRequest, MCPServerUpdateStream, McpServerUpdateEvent,
            mcp_server, McpServer;
        configuration_update: ConfigurationUpdateRequest, ConfigurationUpdateStream, ConfigurationUpdateEvent,
            configuration, Configuration;
        resiliency_update: ResiliencyUpdateRequest, ResiliencyUpdateStream, ResiliencyUpdateEvent,
            resiliency, Resiliency;
        workflow_access_policy_update: WorkflowAccessPolicyUpdateRequest, WorkflowAccessPolicyUpdateStream,
            WorkflowAccessPolicyUpdateEvent, policy, WorkflowAccessPolicy;
    }

    async fn get_configuration(
        &self,
        request: Request<v1::GetConfigurationRequest>,
    ) -> RpcResult<v1::GetConfigurationResponse> {
        let caller = authorize(&request, |request| &request.namespace)?;
        let name = &request.get_ref().name;
        let reading = async {
            self.authorize_configuration(&caller.app, name).await?;
            self.restarts.record_read(caller.address, Kind::Configuration);
            self.get(&caller.app, Kind::Configuration, name).await
        };
        let response = self.disconnect_if_slow(&caller, reading).await?;
        Ok(response.map(|configuration| v1::GetConfigurationResponse { configuration }))
    }

    async fn get_resiliency(
        &self,
        request: Request<v1::GetResiliencyRequest>,
    ) -> RpcResult<v1::GetResiliencyResponse> {
        let caller = authorize(&request, |request| &request.namespace)?;
        let name = &request.get_ref().name;
        let response = self.get(&caller.app, Kind::Resiliency, name).await?;
        Ok(response.map(|resiliency| v1::GetResiliencyResponse { resiliency }))
    }

    /// Always denies the request. The request has no namespace field, so it never matches the
    /// caller's namespace.
    async fn list_subscriptions(&self, request: Request<()>) -> RpcResult<v1::ListSubscriptionsResponse> {
        let caller = authorize(&request, |()| "")?;
        let message = |subscriptions| v1::ListSubscriptionsResponse { subscriptions };
        self.list(&caller, Kind::Subscription, message).await
    }
}
