//! The injector's Kubernetes API calls. Responses are parsed leniently: only the fields that the
//! injector needs are read.

use std::time::Duration;

use futures::Stream;
use http::{Request, header::CONTENT_TYPE};
use k8s_openapi::api::core::v1::{Event as CoreEvent, LimitRange};
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, GroupVersionKind, ListParams},
};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::time::Instant;
use trilby_injector_core::{Account, RETRIED_AT};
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
/// Maximum number of objects per page of a list request.
const PAGE_SIZE: usize = 500;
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
    #[error("the request is malformed")]
    Request(#[source] http::Error),
    #[error("no response within {} seconds", TIMEOUT.as_secs())]
    Timeout,
}

/// One page of a list response.
#[derive(Deserialize)]
struct List<T> {
    #[serde(default)]
    metadata: ListMetadata,
    items: Option<Vec<T>>,
}

#[derive(Default, Deserialize)]
struct ListMetadata {
    #[serde(default, rename = "continue")]
    next: Option<String>,
}

#[derive(Deserialize)]
struct ServiceAccount {
    #[serde(default)]
    metadata: AccountMetadata,
}

#[derive(Default, Deserialize)]
struct AccountMetadata {
    #[serde(default)]
    namespace: String,
    #[serde(default)]
    name: String,
    #[serde(default)]
    uid: String,
}

/// An object of which only the UID is needed.
#[derive(Deserialize)]
struct Identified {
    metadata: AccountMetadata,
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
        let mut accounts = Vec::new();
        let mut token = String::new();
        loop {
            let path = format!("/api/v1/serviceaccounts?limit={PAGE_SIZE}&continue={token}");
            let page: List<ServiceAccount> = self.get("list service accounts", &path).await?;
            accounts.extend(
                page.items
                    .unwrap_or_default()
                    .into_iter()
                    .map(Account::from),
            );
            token = page.metadata.next.unwrap_or_default();
            if token.is_empty() {
                return Ok(accounts);
            }
        }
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
        let path = format!("/api/v1/namespaces/{namespace}/services/{SERVICE}/proxy{PROBE_PATH}");
        let request = Request::get(path).body(Vec::new());
        self.text("call the injector", request).await.map(drop)
    }

    /// Updates an annotation through the `status` subresource at `path`, which cannot change the
    /// workload's spec. A condition would break scripts that read the first condition of a Job.
    pub(crate) async fn mark_retried(&self, path: &str) -> Result<(), CallError> {
        let now = trilby_runtime::now().to_string();
        let body = json!({"metadata": {"annotations": {RETRIED_AT: now}}});
        let request = Request::patch(path).header(CONTENT_TYPE, "application/merge-patch+json");
        let request = request.body(body.to_string().into_bytes());
        self.text("annotate the workload", request).await.map(drop)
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

    /// Returns the UID of the workload at `path`.
    pub(crate) async fn uid(&self, path: &str) -> Result<String, CallError> {
        let workload: Identified = self.get("get the workload", path).await?;
        Ok(workload.metadata.uid)
    }

    /// Lists the Components in `namespace`, which must be a valid name.
    pub(crate) async fn components(&self, namespace: &str) -> Result<Vec<Component>, CallError> {
        let path = format!("/apis/dapr.io/v1alpha1/namespaces/{namespace}/components");
        let list: List<Component> = self.get("list Components", &path).await?;
        Ok(list.items.unwrap_or_default())
    }

    /// Returns true if mTLS is enabled in the control plane's Configuration. Also returns true if
    /// the field or the whole Configuration is missing.
    ///
    /// # Errors
    /// Returns an error if the API call fails or times out.
    pub async fn mtls(&self, namespace: &str) -> Result<bool, CallError> {
        let path =
            format!("/apis/dapr.io/v1alpha1/namespaces/{namespace}/configurations/{CONFIGURATION}");
        let configuration: Configuration =
            match self.get("get Configuration daprsystem", &path).await {
                Err(error) if error.is_not_found() => Configuration::default(),
                read => read?,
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
        let kind = GroupVersionKind::gvk("dapr.io", "v1alpha1", "Configuration");
        let kind = ApiResource::from_gvk(&kind);
        let api = Api::namespaced_with(self.0.clone(), namespace, &kind);
        let name = format!("metadata.name={CONFIGURATION}");
        let params = ListParams::default().fields(&name);
        watch_optional(api, "Configuration", params, is_inaccessible, Some)
    }

    pub(crate) async fn get<T: DeserializeOwned>(
        &self,
        action: &'static str,
        path: &str,
    ) -> Result<T, CallError> {
        let text = self
            .text(action, Request::get(path).body(Vec::new()))
            .await?;
        serde_json::from_str(&text).map_err(|error| CallError {
            action,
            source: CallCause::Api(Box::new(kube::Error::SerdeError(error))),
        })
    }

    async fn text(
        &self,
        action: &'static str,
        request: http::Result<Request<Vec<u8>>>,
    ) -> Result<String, CallError> {
        let failed = |source| CallError { action, source };
        let request = request.map_err(|error| failed(CallCause::Request(error)))?;
        let response = tokio::time::timeout(TIMEOUT, self.0.request_text(request)).await;
        let response = response.map_err(|_| failed(CallCause::Timeout))?;
        response.map_err(|error| failed(CallCause::Api(Box::new(error))))
    }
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
            (CallCause::Api(error), None) => !matches!(**error, kube::Error::SerdeError(_)),
            (cause, None) => matches!(cause, CallCause::Timeout),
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

impl From<ServiceAccount> for Account {
    fn from(ServiceAccount { metadata }: ServiceAccount) -> Self {
        let AccountMetadata {
            namespace,
            name,
            uid,
        } = metadata;
        Self {
            namespace,
            name,
            uid,
        }
    }
}
