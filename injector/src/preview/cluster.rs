//! What a preview asks the cluster for.

use std::{collections::BTreeMap, env};

use k8s_openapi::api::{
    admissionregistration::v1::{MutatingWebhook, MutatingWebhookConfiguration},
    apps::v1::Deployment,
};
use trilby_sidecar::Defaults;

use super::{Preview, PreviewError};
use crate::{
    Kubernetes,
    kubernetes::{CallError, List},
    namespaces::Metadata,
};

/// Name of the injector's container, and label `app` of its objects.
const INJECTOR: &str = "dapr-sidecar-injector";
/// The flag of the injector that is a variable here.
const SCHEDULER_FLAG: &str = "--scheduler-enabled=";
/// The same as variable.
pub(super) const SCHEDULER: &str = "SCHEDULER_ENABLED";

/// What matters of a namespace.
pub(super) struct Namespace {
    pub(super) labels: BTreeMap<String, String>,
    pub(super) defaults: Defaults,
}

/// The client of a cluster, if there is one and it may be asked. A kubeconfig that is named has to
/// be there.
pub(super) async fn connect(preview: &Preview) -> Result<Option<Kubernetes>, PreviewError> {
    if preview.offline {
        return Ok(None);
    }
    let variable = env::var_os("KUBECONFIG").is_some_and(|path| !path.is_empty());
    match trilby_k8s::client(preview.kubeconfig.as_deref()).await {
        Ok(client) => Ok(Some(Kubernetes::new(client))),
        Err(error) if variable || preview.kubeconfig.is_some() => Err(error.into()),
        Err(_) => Ok(None),
    }
}

// === impl Namespace ===

impl Namespace {
    /// As it is in the cluster, or will be if nobody says anything about it.
    pub(super) async fn read(
        kubernetes: Option<&Kubernetes>,
        name: &str,
    ) -> Result<Self, CallError> {
        let metadata = match kubernetes {
            Some(kubernetes) => kubernetes.namespace(name).await?.map(|one| one.metadata),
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
    /// One namespace, if it exists. As a list, because the injector's account may list them.
    async fn namespace(&self, name: &str) -> Result<Option<Metadata>, CallError> {
        let path = format!("/api/v1/namespaces?fieldSelector=metadata.name%3D{name}");
        let list: List<Metadata> = self.get("reading the namespace", &path).await?;
        Ok(list.items.unwrap_or_default().into_iter().next())
    }

    /// By which pods the API server asks each injector; empty if there is none, or the account may
    /// not see it.
    pub(super) async fn webhooks(&self) -> Result<Vec<MutatingWebhook>, CallError> {
        let path = format!(
            "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations?labelSelector=app%3D{INJECTOR}"
        );
        let list: Result<List<MutatingWebhookConfiguration>, _> =
            self.get("reading the webhook configurations", &path).await;
        let all = match list {
            Err(error) if error.is_forbidden() => None,
            list => list?.items,
        };
        let webhooks = all.into_iter().flatten().filter_map(|one| one.webhooks);
        Ok(webhooks.flatten().collect())
    }

    /// The settings of the injector in a namespace: its environment.
    pub(super) async fn injector(
        &self,
        namespace: &str,
    ) -> Result<BTreeMap<String, String>, CallError> {
        let path = format!(
            "/apis/apps/v1/namespaces/{namespace}/deployments?labelSelector=app%3D{INJECTOR}"
        );
        let list: List<Deployment> = self.get("reading the injector's settings", &path).await?;
        let found = list.items.unwrap_or_default().into_iter().next();
        let mut settings = found.map(settings).unwrap_or_default();
        settings.insert("NAMESPACE".into(), namespace.into());
        Ok(settings)
    }
}

fn settings(deployment: Deployment) -> BTreeMap<String, String> {
    let pod = deployment.spec.and_then(|spec| spec.template.spec);
    let own = pod.and_then(|pod| pod.containers.into_iter().find(|one| one.name == INJECTOR));
    let own = own.unwrap_or_default();
    let plain = own.env.into_iter().flatten();
    let plain = plain.filter_map(|variable| Some((variable.name, variable.value?)));
    let args = own.args.into_iter().flatten();
    let flags = args.filter_map(|arg| {
        let value = arg.strip_prefix(SCHEDULER_FLAG)?.to_owned();
        Some((SCHEDULER.to_owned(), value))
    });
    plain.chain(flags).collect()
}
