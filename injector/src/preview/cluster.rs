//! The cluster queries of `injector preview`.

use std::{collections::BTreeMap, env};

use k8s_openapi::api::{
    admissionregistration::v1::{MutatingWebhook, MutatingWebhookConfiguration},
    apps::v1::Deployment,
};
use trilby_sidecar::Defaults;

use super::{error::PreviewError, flags::Preview};
use crate::{
    Kubernetes,
    kubernetes::{CallError, List},
    namespaces::Metadata,
};

/// Name of the injector's container. The `app` label on the injector's objects has the same value.
const INJECTOR: &str = "dapr-sidecar-injector";
/// Prefix of the injector's scheduler flag. The preview converts this flag to the [`SCHEDULER`]
/// environment variable.
const SCHEDULER_FLAG: &str = "--scheduler-enabled=";
/// Environment variable that is equivalent to `--scheduler-enabled`.
pub(super) const SCHEDULER: &str = "SCHEDULER_ENABLED";

/// The properties of a namespace that affect injection.
pub(super) struct Namespace {
    pub(super) labels: BTreeMap<String, String>,
    pub(super) defaults: Defaults,
}

/// Connects to the cluster. Returns `None` if `--offline` is set or no cluster is configured.
///
/// Returns an error if `--kubeconfig` or `KUBECONFIG` names a kubeconfig that cannot be used.
pub(super) async fn connect(preview: &Preview) -> Result<Option<Kubernetes>, PreviewError> {
    if preview.offline {
        return Ok(None);
    }
    let has_env_var = env::var_os("KUBECONFIG").is_some_and(|path| !path.is_empty());
    match trilby_k8s::client(preview.kubeconfig.as_deref()).await {
        Ok(client) => Ok(Some(Kubernetes::new(client))),
        Err(error) if has_env_var || preview.kubeconfig.is_some() => Err(error.into()),
        Err(_) => Ok(None),
    }
}

// === impl Namespace ===

impl Namespace {
    /// Reads the namespace from the cluster. If there is no cluster or the namespace does not
    /// exist, returns the properties that a new namespace would have.
    pub(super) async fn read(
        kubernetes: Option<&Kubernetes>,
        name: &str,
    ) -> Result<Self, CallError> {
        let metadata = match kubernetes {
            Some(kubernetes) => kubernetes
                .namespace(name)
                .await?
                .map(|namespace| namespace.metadata),
            None => None,
        };
        let metadata = metadata.unwrap_or_default();
        let mut labels = metadata.labels.unwrap_or_default();
        labels.insert("kubernetes.io/metadata.name".into(), name.into());
        let annotations = metadata.annotations.unwrap_or_default();
        Ok(Self {
            labels,
            defaults: Defaults::new(annotations).0,
        })
    }
}

// === impl Kubernetes ===

impl Kubernetes {
    /// Returns the namespace `name`, if it exists. Uses a list request, because the injector's
    /// service account has `list` permission on namespaces.
    async fn namespace(&self, name: &str) -> Result<Option<Metadata>, CallError> {
        let path = format!("/api/v1/namespaces?fieldSelector=metadata.name%3D{name}");
        let list: List<Metadata> = self.get("get the namespace", &path).await?;
        Ok(list.items.unwrap_or_default().into_iter().next())
    }

    /// Returns the webhooks of all injectors. A webhook's selectors determine which pods are sent
    /// to its injector. Returns an empty list if there are no such webhooks or if access is
    /// forbidden.
    pub(super) async fn webhooks(&self) -> Result<Vec<MutatingWebhook>, CallError> {
        let path = format!(
            "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations?labelSelector=app%3D{INJECTOR}"
        );
        let list: Result<List<MutatingWebhookConfiguration>, _> =
            self.get("list MutatingWebhookConfigurations", &path).await;
        let all = match list {
            Err(error) if error.is_forbidden() => None,
            list => list?.items,
        };
        let webhooks = all
            .into_iter()
            .flatten()
            .filter_map(|configuration| configuration.webhooks);
        Ok(webhooks.flatten().collect())
    }

    /// Returns the settings of the injector deployed in `namespace`, as environment variables.
    pub(super) async fn injector(
        &self,
        namespace: &str,
    ) -> Result<BTreeMap<String, String>, CallError> {
        let path = format!(
            "/apis/apps/v1/namespaces/{namespace}/deployments?labelSelector=app%3D{INJECTOR}"
        );
        let list: List<Deployment> = self.get("list the injector's Deployments", &path).await?;
        let found = list.items.unwrap_or_default().into_iter().next();
        let mut settings = found.map(settings).unwrap_or_default();
        settings.insert("NAMESPACE".into(), namespace.into());
        Ok(settings)
    }
}

fn settings(deployment: Deployment) -> BTreeMap<String, String> {
    let pod = deployment.spec.and_then(|spec| spec.template.spec);
    let injector = pod.and_then(|pod| {
        pod.containers
            .into_iter()
            .find(|container| container.name == INJECTOR)
    });
    let injector = injector.unwrap_or_default();
    let plain = injector.env.into_iter().flatten();
    let plain = plain.filter_map(|variable| Some((variable.name, variable.value?)));
    let args = injector.args.into_iter().flatten();
    let flags = args.filter_map(|arg| {
        let value = arg.strip_prefix(SCHEDULER_FLAG)?.to_owned();
        Some((SCHEDULER.to_owned(), value))
    });
    plain.chain(flags).collect()
}
