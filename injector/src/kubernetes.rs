//! The few calls to the Kubernetes API, read as permissively as what they answer.

use std::time::Duration;

use futures::Stream;
use http::{Request, header::ACCEPT};
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, GroupVersionKind, ListParams},
};
use serde::{Deserialize, de::DeserializeOwned};
use trilby_config::name::is_label;
use trilby_injector_core::{Account, BarePod, WITHOUT_DAPR};
use trilby_k8s::Event;
use trilby_sidecar::Component;

use crate::namespaces::Metadata;

/// A webhook has ten seconds in all, and a start as well.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Objects per page of a list.
const PAGE: usize = 500;
/// Lists without specs and states.
const METADATA: &str = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";
/// The Configuration of the control plane.
const CONFIGURATION: &str = "daprsystem";

/// The API as the injector uses it.
#[derive(Clone)]
pub struct Kubernetes(Client);

/// A failed call.
#[derive(Debug, thiserror::Error)]
#[error("{what} failed")]
pub struct CallError {
    what: &'static str,
    #[source]
    source: CallCause,
}

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
enum CallCause {
    #[error("{0}")]
    Api(Box<kube::Error>),
    #[error("the request is malformed")]
    Request(#[source] http::Error),
    #[error("the namespace in the review can't be one")]
    Namespace,
    #[error("no answer within {} seconds", TIMEOUT.as_secs())]
    Timeout,
}

/// A list as the API server answers it.
#[derive(Deserialize)]
pub(crate) struct List<T> {
    #[serde(default)]
    metadata: ListMetadata,
    pub(crate) items: Option<Vec<T>>,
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

/// A version as the API server tells it; some append a sign to the minor part.
#[derive(Deserialize)]
struct Version {
    major: String,
    minor: String,
}

/// The part of a Configuration that says whether sidecars speak mTLS.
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
    /// Speaks through `client`.
    pub const fn new(client: Client) -> Self {
        Self(client)
    }

    /// All service accounts of the cluster.
    ///
    /// # Errors
    /// The call fails, or takes too long.
    pub async fn service_accounts(&self) -> Result<Vec<Account>, CallError> {
        let mut accounts = Vec::new();
        let mut token = String::new();
        loop {
            let path = format!("/api/v1/serviceaccounts?limit={PAGE}&continue={token}");
            let page: List<ServiceAccount> = self.get("listing service accounts", &path).await?;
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

    /// A writer of Events.
    pub fn events(&self) -> trilby_k8s::Events {
        trilby_k8s::Events::new(self.0.clone(), "dapr.io/sidecar-injector")
    }

    /// All namespaces, and their changes, without end.
    pub fn namespaces(&self) -> impl Stream<Item = Event<Metadata>> + Send + use<> {
        trilby_k8s::watch(Api::all(self.0.clone()), ListParams::default())
    }

    /// Major and minor version of the cluster.
    ///
    /// # Errors
    /// The call fails, or takes too long.
    pub async fn version(&self) -> Result<(u32, u32), CallError> {
        let version: Version = self.get("reading the version", "/version").await?;
        Ok(version.number())
    }

    /// The Components of a namespace.
    ///
    /// # Errors
    /// The call fails, or takes too long.
    pub async fn components(&self, namespace: &str) -> Result<Vec<Component>, CallError> {
        let what = "listing components";
        in_path(what, namespace)?;
        let path = format!("/apis/dapr.io/v1alpha1/namespaces/{namespace}/components");
        let list: List<Component> = self.get(what, &path).await?;
        Ok(list.items.unwrap_or_default())
    }

    /// Pods of a namespace that have neither a sidecar nor a shared one; of very many some.
    ///
    /// # Errors
    /// The call fails, or takes too long.
    pub async fn bare_pods(&self, namespace: &str) -> Result<Vec<BarePod>, CallError> {
        let what = "listing pods";
        in_path(what, namespace)?;
        let path = format!(
            "/api/v1/namespaces/{namespace}/pods?limit={PAGE}&labelSelector={WITHOUT_DAPR}"
        );
        let request = Request::builder().uri(path).header(ACCEPT, METADATA);
        let list: List<BarePod> = self.read(what, request.body(Vec::new())).await?;
        Ok(list.items.unwrap_or_default())
    }

    /// Whether the Configuration of the control plane leaves mTLS on; it does if it is silent or
    /// does not exist.
    ///
    /// # Errors
    /// The call fails, or takes too long.
    pub async fn mtls(&self, namespace: &str) -> Result<bool, CallError> {
        let path =
            format!("/apis/dapr.io/v1alpha1/namespaces/{namespace}/configurations/{CONFIGURATION}");
        let configuration: Configuration = match self.get("reading daprsystem", &path).await {
            Err(error) if error.is_not_found() => Configuration::default(),
            read => read?,
        };
        let mtls = configuration.spec.and_then(|spec| spec.mtls);
        Ok(mtls.and_then(|mtls| mtls.enabled).unwrap_or(true))
    }

    /// The same Configuration whenever it changes, without end.
    pub fn configuration(
        &self,
        namespace: &str,
    ) -> impl Stream<Item = Event<DynamicObject>> + Send + use<> {
        let kind = GroupVersionKind::gvk("dapr.io", "v1alpha1", "Configuration");
        let kind = ApiResource::from_gvk(&kind);
        let api = Api::namespaced_with(self.0.clone(), namespace, &kind);
        let name = format!("metadata.name={CONFIGURATION}");
        let one = ListParams::default().fields(&name);
        trilby_k8s::watch_reduced(api, "Configuration", one, Some)
    }

    pub(crate) async fn get<T: DeserializeOwned>(
        &self,
        what: &'static str,
        path: &str,
    ) -> Result<T, CallError> {
        self.read(what, Request::builder().uri(path).body(Vec::new()))
            .await
    }

    async fn read<T: DeserializeOwned>(
        &self,
        what: &'static str,
        request: http::Result<Request<Vec<u8>>>,
    ) -> Result<T, CallError> {
        let text = self.text(what, request).await?;
        serde_json::from_str(&text).map_err(|error| CallError {
            what,
            source: CallCause::Api(Box::new(kube::Error::SerdeError(error))),
        })
    }

    async fn text(
        &self,
        what: &'static str,
        request: http::Result<Request<Vec<u8>>>,
    ) -> Result<String, CallError> {
        let failed = |source| CallError { what, source };
        let request = request.map_err(|error| failed(CallCause::Request(error)))?;
        let answer = tokio::time::timeout(TIMEOUT, self.0.request_text(request)).await;
        let answer = answer.map_err(|_| failed(CallCause::Timeout))?;
        answer.map_err(|error| failed(CallCause::Api(Box::new(error))))
    }
}

/// The name of a namespace comes with a review, and must not lead to another path.
fn in_path(what: &'static str, namespace: &str) -> Result<(), CallError> {
    let refused = || CallError {
        what,
        source: CallCause::Namespace,
    };
    is_label(namespace).then_some(()).ok_or_else(refused)
}

// === impl Version ===

impl Version {
    fn number(&self) -> (u32, u32) {
        let digits = |text: &str| {
            let end = text.find(|c: char| !c.is_ascii_digit());
            text[..end.unwrap_or(text.len())]
                .parse()
                .unwrap_or_default()
        };
        (digits(&self.major), digits(&self.minor))
    }
}

// === impl CallError ===

impl CallError {
    fn is_not_found(&self) -> bool {
        self.status() == Some(404)
    }

    pub(crate) fn is_forbidden(&self) -> bool {
        self.status() == Some(403)
    }

    /// The HTTP status, if the API server answered.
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

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("1", "30", (1, 30))]
    #[case("1", "34+", (1, 34))]
    #[case("", "x", (0, 0))]
    fn reads_versions(#[case] major: &str, #[case] minor: &str, #[case] expected: (u32, u32)) {
        let (major, minor) = (major.to_owned(), minor.to_owned());
        assert_eq!(Version { major, minor }.number(), expected);
    }
}
