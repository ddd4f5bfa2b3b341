//! The calls of the API, each in terms of its kind.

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

/// Sidecars read at once. Where some don't, others wait this long.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a sidecar that starts waits here for the API server. daprd gives a call five seconds
/// (Dapr: `pkg/config`).
const READ_TIMEOUT: Duration = Duration::from_secs(4);

/// The interval at which a list that waits for the canary is checked again.
const CANARY_POLL_INTERVAL: Duration = Duration::from_millis(500);

type Events<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;
type Answer<T> = Result<Response<T>, Status>;

impl Api {
    /// The resources of the caller's namespace that are for it, as `message` carries them. A resource whose
    /// secret does not exist is left out, so that it does not take the others along.
    async fn list<T>(
        &self,
        caller: &Caller,
        kind: Kind,
        message: fn(Vec<Vec<u8>>) -> T,
    ) -> Answer<T> {
        let (store, app) = (self.available(kind).await?, &caller.app);
        let mut resources = store.map_or_else(Vec::new, |store| store.list(&app.namespace));
        // Before their secrets are read: they are for the same apps.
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
                Err(RenderError::Unresolved(error)) => self.leave_out(caller, &resource, &error)?,
                Err(error) => return Err(Status::unknown(chain(&error))),
            }
        }
        Ok(holding(message(documents), shares))
    }

    /// Reads from the API server. A sidecar that starts would repeat its call on the same connection for as long
    /// as this operator is cut off: on a new one it may reach another.
    async fn disconnect_if_slow<F: Future>(&self, caller: &Caller, reading: F) -> F::Output {
        let mut reading = pin!(reading);
        if let Ok(read) = timeout(READ_TIMEOUT, &mut reading).await {
            return read;
        }
        let is_streamed = |kind| self.streams.is_used_by(&(caller.address, kind));
        if !Kind::ALL.into_iter().any(is_streamed) {
            let address = caller.address;
            tracing::warn!(%address, "the API server does not answer; disconnecting a sidecar that starts");
            caller.peer.disconnect();
        }
        reading.await
    }

    /// Refuses a list without a resource that the sidecar may have: it would unload that. Only one that runs has a
    /// stream; one that starts would end when it is refused.
    fn leave_out(
        &self,
        caller: &Caller,
        resource: &Resource,
        why: &Unresolved,
    ) -> Result<(), Status> {
        tracing::warn!("{resource:?} is not sent to sidecars: {why}");
        if has_secrets(resource) {
            self.stores.of(resource.kind()).notify_of(resource);
        }
        if self.streams.is_used_by(&(caller.address, resource.kind())) && had_secrets(resource) {
            return Err(Status::unavailable(format!("{resource:?}: {why}")));
        }
        Ok(())
    }

    /// Refuses a list with a Component that the sidecar may not load yet. Running sidecars list them each
    /// minute, load what is new, and keep what they have when they are refused.
    ///
    /// A sidecar without a stream is restarting its runtime, and exits if it is refused. Its request first
    /// waits for the canary.
    async fn await_canaries(
        &self,
        caller: &Caller,
        components: &[Arc<Resource>],
    ) -> Result<(), Status> {
        let (app, address) = (&caller.app, caller.address.ip());
        let deadline = Instant::now() + ROLLOUT_TIME.unsigned_abs();
        while let Some(component) = self.canaries.first_withheld(app, address, components).await {
            let is_running = self.streams.is_used_by(&(caller.address, Kind::Component));
            if is_running || self.stopping.is_cancelled() || Instant::now() >= deadline {
                let text = format!("{component:?} is not for all sidecars of the app yet");
                return Err(Status::unavailable(text));
            }
            sleep(CANARY_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Waits until a namespace has less than its share of lists that were not read yet. This one counts
    /// until it is sent.
    async fn share(
        &self,
        namespace: &str,
        resources: &[Arc<Resource>],
    ) -> Result<Share<Box<str>>, Status> {
        let bytes: usize = resources.iter().map(|it| it.json().len()).sum();
        let share = self.unsent.take_many(namespace.into(), bytes / 1024);
        let share = timeout(SEND_TIMEOUT, share).await;
        share.map_err(|_| unread(namespace))
    }

    /// One resource of the caller's namespace. One that is for other apps is not there.
    async fn get(&self, caller: &Workload, kind: Kind, name: &str) -> Answer<Vec<u8>> {
        let store = self.available(kind).await?;
        let found = store.and_then(|store| store.get(&caller.namespace, name));
        let Some(resource) = found.filter(|it| it.is_visible_to(&caller.app_id)) else {
            return Err(not_found(kind, &caller.namespace, name));
        };
        let json = response(&resource, &self.secrets).await.map_err(|error| {
            let place = format!("{}/{name}", caller.namespace);
            Status::unknown(format!("error getting {place}: {}", chain(&error)))
        })?;
        let share = self.count(&caller.namespace, json.len())?;
        Ok(holding(json, share))
    }

    /// Refuses a Configuration that no pod of the caller refers to. daprd ends when it is denied one and
    /// asks again when it is told that nobody knows.
    async fn authorize_configuration(&self, caller: &Workload, name: &str) -> Result<(), Status> {
        let (namespace, app_id) = (&caller.namespace, &caller.app_id);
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
    ) -> Answer<Events<T>> {
        let share = self.streams.try_take_many((caller.address, kind), 1);
        let events = self.updates(caller, kind)?.map(move |update| {
            let _is_open = &share;
            update.map(event)
        });
        Ok(Response::new(events.boxed()))
    }
}

/// What says that there is no such resource (Dapr: `pkg/operator/api`).
fn not_found(kind: Kind, namespace: &str, name: &str) -> Status {
    if kind == Kind::Resiliency {
        return Status::not_found(format!("resiliency {namespace}/{name} not found"));
    }
    let (what, group) = (kind.name(), trilby_crds::GROUP);
    let text = format!("error getting {namespace}/{name}: {what}.{group} \"{name}\" not found");
    Status::unknown(text)
}

/// Implements the service: the calls that list a kind or stream its changes are all alike, others are
/// written out.
macro_rules! operator {
    (
        list { $($list:ident: $list_request:ident, $response:ident, $items:ident, $listed:ident;)* }
        watch { $($watch:ident: $watch_request:ident, $events:ident, $event:ident, $item:ident, $watched:ident;)* }
        $($other:tt)*
    ) => {
        #[tonic::async_trait]
        impl Operator for Api {
            $(type $events = Events<v1::$event>;)*

            $(async fn $list(&self, request: Request<v1::$list_request>) -> Answer<v1::$response> {
                let caller = authorize(&request, |request| &request.namespace)?;
                self.list(&caller, Kind::$listed, |$items| v1::$response { $items }).await
            })*

            $(async fn $watch(&self, request: Request<v1::$watch_request>) -> Answer<Self::$events> {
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
    ) -> Answer<v1::GetConfigurationResponse> {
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
    ) -> Answer<v1::GetResiliencyResponse> {
        let caller = authorize(&request, |request| &request.namespace)?;
        let name = &request.get_ref().name;
        let response = self.get(&caller.app, Kind::Resiliency, name).await?;
        Ok(response.map(|resiliency| v1::GetResiliencyResponse { resiliency }))
    }

    /// A request that names no namespace is never for the caller's own.
    async fn list_subscriptions(&self, request: Request<()>) -> Answer<v1::ListSubscriptionsResponse> {
        let caller = authorize(&request, |()| "")?;
        let message = |subscriptions| v1::ListSubscriptionsResponse { subscriptions };
        self.list(&caller, Kind::Subscription, message).await
    }
}
