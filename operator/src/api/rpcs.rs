//! The RPC handlers of the operator API, implemented generically over the resource kind.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use tokio::time::{Instant, sleep, timeout};
use tonic::{Request, Response, Status};
use trilby_identity_core::Workload;
use trilby_model::Kind;
use trilby_net::{Share, holding};
use trilby_operator_core::{
    canary::ROLLOUT_TIME,
    resource::Resource,
    secrets::Unresolved,
    status::{had_secrets, has_secrets},
};
use trilby_proto::operator::v1::{self, operator_server::Operator};
use trilby_runtime::chain;

use super::caller::{Caller, authorize};
use super::render::{RenderError, response};
use super::updates::Update;
use super::{Api, unread};

/// Maximum time that a list request waits while its namespace has too much unsent response data.
/// Requests wait only if some sidecars do not read their responses promptly.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a read from the API server may take before the operator disconnects a starting sidecar.
/// daprd sets a deadline of five seconds on each call (Dapr: `pkg/config`).
const READ_TIMEOUT: Duration = Duration::from_secs(4);

/// How often a waiting list request checks whether the canary sidecar has loaded a changed
/// Component.
const CANARY_POLL_INTERVAL: Duration = Duration::from_millis(500);

type Events<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;
type RpcResult<T> = Result<Response<T>, Status>;

impl Api {
    /// Lists the resources that are visible to the caller, and builds the response with `message`.
    /// If a resource references a Secret that does not exist, only that resource is omitted. The
    /// list still succeeds.
    async fn list<T>(
        &self,
        caller: &Caller,
        kind: Kind,
        message: fn(Vec<Vec<u8>>) -> T,
    ) -> RpcResult<T> {
        let store = self.available(kind).await?;
        let app = &caller.app;
        let mut resources = store.map_or_else(Vec::new, |store| store.list(&app.namespace));
        // Filter first, so that only the Secrets of visible resources are read.
        resources.retain(|resource| resource.is_visible_to(&app.app_id));
        if kind == Kind::Component {
            self.await_canaries(caller, &resources).await?;
        }
        let mut shares = vec![self.share(&app.namespace, &resources).await?];
        let mut documents = Vec::with_capacity(resources.len());
        for resource in resources {
            if resource.secrets().is_empty() {
                documents.push(resource.typed_json());
                continue;
            }
            let reading = response(&resource, &self.secrets);
            match self.disconnect_if_slow(caller, reading).await {
                Ok(json) => {
                    let secrets = json.len().saturating_sub(resource.json().len());
                    shares.push(self.count(&app.namespace, secrets)?);
                    documents.push(json);
                }
                Err(RenderError::Unresolved(error)) => {
                    self.check_omittable(caller, &resource, &error)?;
                }
                Err(error) => return Err(Status::unknown(chain(&error))),
            }
        }
        Ok(holding(message(documents), shares))
    }

    /// Awaits a read from the API server, and disconnects a starting sidecar if the read is slow.
    ///
    /// Without the disconnect, the sidecar would keep retrying on the same connection while this
    /// operator cannot reach the API server. A new connection may reach another operator replica.
    async fn disconnect_if_slow<F: Future>(&self, caller: &Caller, reading: F) -> F::Output {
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

    /// Decides whether a resource with unresolved secrets may be omitted from a list.
    ///
    /// Fails the request if a running sidecar may have loaded the resource. Omitting the resource
    /// would make that sidecar unload it. A sidecar counts as running if it has an open stream.
    /// Requests from starting sidecars do not fail, because these sidecars would exit on the error.
    fn check_omittable(
        &self,
        caller: &Caller,
        resource: &Resource,
        cause: &Unresolved,
    ) -> Result<(), Status> {
        tracing::warn!("not sending {resource:?} to sidecars: {cause}");
        if has_secrets(resource) {
            self.stores.of(resource.kind()).notify_of(resource);
        }
        if self.streams.is_used_by(&(caller.address, resource.kind())) && had_secrets(resource) {
            return Err(Status::unavailable(format!("{resource:?}: {cause}")));
        }
        Ok(())
    }

    /// Rejects a list request if the list includes a Component that the sidecar may not load yet.
    /// Running sidecars list Components every minute and load new ones. If the request fails, these
    /// sidecars keep their current Components.
    ///
    /// A sidecar without an open stream is restarting its runtime and would exit if the request
    /// failed. For such a sidecar, this method first waits until the canary sidecar has loaded the
    /// Component.
    async fn await_canaries(
        &self,
        caller: &Caller,
        components: &[Arc<Resource>],
    ) -> Result<(), Status> {
        let Some(canaries) = &self.canaries else {
            return Ok(());
        };
        let app = &caller.app;
        let address = caller.address.ip();
        let deadline = Instant::now() + ROLLOUT_TIME.unsigned_abs();
        while let Some(component) = canaries.first_withheld(app, address, components).await {
            let is_running = self.streams.is_used_by(&(caller.address, Kind::Component));
            if is_running || self.stopping.is_cancelled() || Instant::now() >= deadline {
                let text =
                    format!("{component:?} is not yet rolled out to all sidecars of the app");
                return Err(Status::unavailable(text));
            }
            sleep(CANARY_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Reserves space for this list in the namespace's quota of unsent response data, waiting if
    /// necessary. The returned reservation counts against the quota until the response is sent.
    async fn share(
        &self,
        namespace: &str,
        resources: &[Arc<Resource>],
    ) -> Result<Share<Box<str>>, Status> {
        let bytes: usize = resources.iter().map(|resource| resource.json().len()).sum();
        let share = self.unsent.take_many(namespace.into(), bytes / 1024);
        let share = timeout(SEND_TIMEOUT, share).await;
        share.map_err(|_| unread(namespace))
    }

    /// Returns one resource from the caller's namespace. A resource that is scoped to other apps is
    /// reported as not found.
    async fn get(&self, caller: &Workload, kind: Kind, name: &str) -> RpcResult<Vec<u8>> {
        let store = self.available(kind).await?;
        let found = store.and_then(|store| store.get(&caller.namespace, name));
        let Some(resource) = found.filter(|resource| resource.is_visible_to(&caller.app_id)) else {
            return Err(not_found(kind, &caller.namespace, name));
        };
        let json = response(&resource, &self.secrets).await.map_err(|error| {
            let place = format!("{}/{name}", caller.namespace);
            Status::unknown(format!("error getting {place}: {}", chain(&error)))
        })?;
        let share = self.count(&caller.namespace, json.len())?;
        Ok(holding(json, share))
    }

    /// Rejects a request for a Configuration unless a pod of the calling app references that
    /// Configuration. daprd exits on `PERMISSION_DENIED` and retries on `UNAVAILABLE`.
    async fn authorize_configuration(&self, caller: &Workload, name: &str) -> Result<(), Status> {
        let namespace = &caller.namespace;
        let app_id = &caller.app_id;
        match self.pods.refer_to(caller, name).await {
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
