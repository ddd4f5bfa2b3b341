//! The injector's Kubernetes API calls. Responses are parsed leniently: only the fields that the
//! injector needs are read.

use std::{pin::pin, time::Duration};

use futures::{Stream, TryStreamExt};
use k8s_openapi::api::{
    apps::v1::{DaemonSet, Deployment, ReplicaSet, StatefulSet},
    batch::v1::Job,
    core::v1::{Event as CoreEvent, LimitRange, ReplicationController, Service, ServiceAccount},
};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{ApiResource, DynamicObject, ListParams, Patch, PatchParams},
    core::Request,
};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};
use trilby_injector_core::{Account, RETRIED_AT, Workload, WorkloadKind};
use trilby_k8s::{Event, Object, is_inaccessible, scoped_api, watch_optional};
use trilby_model::{Kind, NamespacedName};
use trilby_runtime::{Backoff, chain};
use trilby_sidecar::{
    Component,
    shared::{ComponentProfile, ResourceRules},
};

use crate::{namespaces::Metadata, profiles::Watched};

/// Path that the injector calls through the API server, to find out whether it is reachable.
pub(crate) const PROBE_PATH: &str = "/reachable";
/// Timeout of one API call. The timeout is short because an admission review must finish within ten
/// seconds.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Initial and maximum delay before a failed call is repeated during startup.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_millis(250), Duration::from_secs(5)];
/// How long a call is repeated during startup while it is forbidden. An API server returns 403
/// while it starts, and while an installer replaces the RBAC objects.
const FORBIDDEN_PATIENCE: Duration = Duration::from_secs(90);
/// Scheme, name and port of the injector's Service, as the API server's proxy expects them.
const SERVICE: &str = "https:dapr-sidecar-injector:443";
/// Name of the control plane's Configuration.
const CONFIGURATION: &str = "daprsystem";

/// A Kubernetes API client with the calls that the injector needs.
#[derive(Clone)]
pub struct Kubernetes(Client);

/// A failed Kubernetes API call.
#[derive(Debug, thiserror::Error)]
#[error("failed to {action}")]
pub struct CallError {
    action: &'static str,
    #[source]
    source: CallCause,
}

/// The cause of a failed API call.
#[derive(Debug, thiserror::Error)]
enum CallCause {
    #[error("{0}")]
    Api(Box<kube::Error>),
    #[error("no response within {} seconds", TIMEOUT.as_secs())]
    Timeout,
}

/// The fields of a Configuration that determine whether sidecars use mTLS.
#[derive(Default, Deserialize)]
struct Configuration {
    spec: Option<ConfigurationSpec>,
}

#[derive(Deserialize)]
struct ConfigurationSpec {
    mtls: Option<Mtls>,
}

#[derive(Deserialize)]
struct Mtls {
    enabled: Option<bool>,
}

// === impl Kubernetes ===

impl Kubernetes {
    /// Wraps a Kubernetes client.
    pub const fn new(client: Client) -> Self {
        Self(client)
    }

    /// Lists the service accounts of all namespaces.
    ///
    /// # Errors
    /// Returns an error if an API call fails or times out.
    pub async fn service_accounts(&self) -> Result<Vec<Account>, CallError> {
        let api = Api::<trilby_k8s::Metadata<ServiceAccount>>::all(self.0.clone());
        let mut listed = pin!(trilby_k8s::list(api, ListParams::default()));
        let mut accounts = Vec::new();
        // The timeout applies to each page, because a large cluster has many.
        while let Some(account) = call_api("list service accounts", listed.try_next()).await? {
            accounts.push(Account {
                namespace: account.namespace().unwrap_or_default(),
                name: account.name_any(),
                uid: account.uid().unwrap_or_default(),
            });
        }
        Ok(accounts)
    }

    /// Lists the Events with the given reason in `namespace`, or in all namespaces.
    pub(crate) fn events(
        &self,
        namespace: Option<&str>,
        reason: &str,
    ) -> impl Stream<Item = Result<CoreEvent, kube::Error>> + Send + use<> {
        let params = ListParams::default().fields(&format!("reason={reason}"));
        trilby_k8s::list(scoped_api(self.0.clone(), namespace), params)
    }

    /// Makes the API server call the injector's Service in `namespace`.
    pub(crate) async fn probe_webhook(&self, namespace: &str) -> Result<(), CallError> {
        // `Api` would parse the response, which is not JSON.
        let services = Request::new(Service::url_path(&(), Some(namespace)));
        let probe = async {
            let request = services.get_subresource(&format!("proxy{PROBE_PATH}"), SERVICE);
            let request = request.map_err(kube::Error::BuildRequest)?;
            self.0.request_text(request).await
        };
        call_api("call the injector", probe).await.map(drop)
    }

    /// Updates an annotation through the `status` subresource, which cannot change the workload's
    /// spec. A condition would break scripts that read the first condition of a Job.
    pub(crate) async fn mark_retried(&self, workload: &Workload) -> Result<(), CallError> {
        let now = trilby_runtime::now().to_string();
        let patch = Patch::Merge(json!({"metadata": {"annotations": {RETRIED_AT: now}}}));
        let (api, params) = (self.api_of(workload), PatchParams::default());
        let patching = api.patch_status(workload.name(), &params, &patch);
        call_api("annotate the workload", patching).await.map(drop)
    }

    /// Watches the metadata of all namespaces. The stream never ends. It yields `None` if the
    /// injector may not list namespaces, as with the RBAC rules of Dapr's chart.
    pub fn namespaces(&self) -> impl Stream<Item = Option<Event<Metadata>>> + Send + use<> {
        let api = Api::all(self.0.clone());
        watch_optional(
            api,
            "Namespace",
            ListParams::default(),
            is_inaccessible,
            Some,
        )
    }

    /// Watches the Components in `namespace`, or in all namespaces if it is empty. The stream never
    /// ends. It yields `None` if the injector may not list Components.
    pub fn component_profiles(
        &self,
        namespace: &str,
    ) -> impl Stream<Item = Option<Event<Watched<ComponentProfile>>>> + Send + use<> {
        let kind = Kind::Component.resource_type().into();
        self.profiles(namespace, &kind, "Component", ComponentProfile::read)
    }

    /// Watches the `LimitRange`s like [`Self::component_profiles`].
    pub fn limit_ranges(
        &self,
        namespace: &str,
    ) -> impl Stream<Item = Option<Event<Watched<ResourceRules>>>> + Send + use<> {
        let kind = ApiResource::erase::<LimitRange>(&());
        let read = |range: &Value| Some(ResourceRules::of_limit_range(range));
        self.profiles(namespace, &kind, "LimitRange", read)
    }

    fn profiles<T: Send + 'static>(
        &self,
        namespace: &str,
        kind: &ApiResource,
        kind_name: &'static str,
        read: fn(&Value) -> Option<T>,
    ) -> impl Stream<Item = Option<Event<Watched<T>>>> + Send + use<T> {
        let api = match namespace {
            "" => Api::all_with(self.0.clone(), kind),
            _ => Api::namespaced_with(self.0.clone(), namespace, kind),
        };
        let reduce = move |object: Object| {
            let text = |field: &str| object.content["metadata"][field].as_str();
            let name = NamespacedName::new(text("namespace")?, text("name")?);
            Some((name, read(&object.content)))
        };
        let params = ListParams::default();
        watch_optional(api, kind_name, params, is_inaccessible, reduce)
    }

    /// Reads a workload.
    pub(crate) async fn workload(&self, workload: &Workload) -> Result<Value, CallError> {
        let api = self.api_of(workload);
        let object = call_api("get the workload", api.get(workload.name())).await?;
        Ok(object.content)
    }

    /// Reads a workload through its `status` subresource, which has its own permission.
    pub(crate) async fn workload_status(&self, workload: &Workload) -> Result<Value, CallError> {
        let api = self.api_of(workload);
        let object = call_api("get the workload", api.get_status(workload.name())).await?;
        Ok(object.content)
    }

    /// Reads a Deployment.
    pub(crate) async fn deployment(&self, name: &NamespacedName) -> Result<Value, CallError> {
        let api = self.api(&name.namespace, &ApiResource::erase::<Deployment>(&()));
        let object = call_api("get the workload", api.get(&name.name)).await?;
        Ok(object.content)
    }

    /// Lists the Components in `namespace`, which must be a valid name.
    pub(crate) async fn components(&self, namespace: &str) -> Result<Vec<Component>, CallError> {
        let action = "list Components";
        let api = self.api(namespace, &Kind::Component.resource_type().into());
        let list = call_api(action, api.list(&ListParams::default())).await?;
        let objects = list.items.into_iter();
        objects.map(|object| parse(action, object)).collect()
    }

    /// Returns true if mTLS is enabled in the control plane's Configuration. Also returns true if
    /// the field or the whole Configuration is missing.
    ///
    /// # Errors
    /// Returns an error if the API call fails or times out.
    pub async fn mtls(&self, namespace: &str) -> Result<bool, CallError> {
        let action = "get Configuration daprsystem";
        let api = self.api(namespace, &Kind::Configuration.resource_type().into());
        let configuration: Configuration = match call_api(action, api.get(CONFIGURATION)).await {
            Err(error) if error.is_not_found() => Configuration::default(),
            read => parse(action, read?)?,
        };
        let mtls = configuration.spec.and_then(|spec| spec.mtls);
        Ok(mtls.and_then(|mtls| mtls.enabled).unwrap_or(true))
    }

    /// Watches the control plane's Configuration. The stream never ends. It yields `None` if the
    /// injector may not watch the Configuration.
    pub fn configuration(
        &self,
        namespace: &str,
    ) -> impl Stream<Item = Option<Event<DynamicObject>>> + Send + use<> {
        let kind: ApiResource = Kind::Configuration.resource_type().into();
        let api = Api::namespaced_with(self.0.clone(), namespace, &kind);
        let name = format!("metadata.name={CONFIGURATION}");
        let params = ListParams::default().fields(&name);
        watch_optional(api, "Configuration", params, is_inaccessible, Some)
    }

    fn api_of(&self, workload: &Workload) -> Api<Object> {
        let kind = match workload.kind() {
            WorkloadKind::ReplicaSet => ApiResource::erase::<ReplicaSet>(&()),
            WorkloadKind::ReplicationController => ApiResource::erase::<ReplicationController>(&()),
            WorkloadKind::StatefulSet => ApiResource::erase::<StatefulSet>(&()),
            WorkloadKind::DaemonSet => ApiResource::erase::<DaemonSet>(&()),
            WorkloadKind::Job => ApiResource::erase::<Job>(&()),
        };
        self.api(workload.namespace(), &kind)
    }

    fn api(&self, namespace: &str, kind: &ApiResource) -> Api<Object> {
        Api::namespaced_with(self.0.clone(), namespace, kind)
    }
}

/// Waits for the response to one request, for at most [`TIMEOUT`].
async fn call_api<T>(
    action: &'static str,
    request: impl Future<Output = kube::Result<T>>,
) -> Result<T, CallError> {
    let source = match timeout(TIMEOUT, request).await {
        Ok(Ok(response)) => return Ok(response),
        Ok(Err(error)) => CallCause::Api(Box::new(error)),
        Err(_) => CallCause::Timeout,
    };
    Err(CallError { action, source })
}

/// Reads the fields of `T` from an object. A typed `Api` would log the whole response if this fails,
/// and a Component can contain credentials.
fn parse<T: DeserializeOwned>(action: &'static str, object: Object) -> Result<T, CallError> {
    serde_json::from_value(object.content).map_err(|error| CallError {
        action,
        source: CallCause::Api(Box::new(kube::Error::SerdeError(error))),
    })
}

/// Repeats `call` while it fails because of the API server's state. Startup uses this function, so
/// that the injector neither exits nor assumes a default because of a transient error. The injector
/// is not ready meanwhile, and the replicas that are already running keep serving.
pub(crate) async fn until_answered<T, F>(call: impl Fn() -> F) -> Result<T, CallError>
where
    F: Future<Output = Result<T, CallError>>,
{
    let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
    let mut first_forbidden = None;
    loop {
        let error = match call().await {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        let may_pass = if error.is_forbidden() {
            first_forbidden.get_or_insert_with(Instant::now).elapsed() < FORBIDDEN_PATIENCE
        } else {
            error.is_transient()
        };
        if !may_pass {
            return Err(error);
        }
        let error = chain(&error);
        tracing::warn!(error, "failed to call the API server; retrying");
        backoff.wait().await;
    }
}

// === impl CallError ===

impl CallError {
    /// Returns true if the API server is unreachable, overloaded or failing.
    fn is_transient(&self) -> bool {
        match (&self.source, self.status()) {
            (_, Some(code)) => matches!(code, 401 | 408 | 429 | 500..),
            (CallCause::Api(error), None) => !matches!(
                **error,
                kube::Error::SerdeError(_) | kube::Error::BuildRequest(_)
            ),
            (CallCause::Timeout, None) => true,
        }
    }

    pub(crate) fn is_not_found(&self) -> bool {
        self.status() == Some(404)
    }

    pub(crate) fn is_forbidden(&self) -> bool {
        self.status() == Some(403)
    }

    /// Returns the HTTP status code, if the API server responded with an error.
    fn status(&self) -> Option<u16> {
        let CallCause::Api(error) = &self.source else {
            return None;
        };
        match &**error {
            kube::Error::Api(status) => Some(status.code),
            _ => None,
        }
    }
}
