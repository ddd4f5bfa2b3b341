//! Stores the CA in a Secret, which is the source of truth. A `ConfigMap` holds a public copy of
//! the trust anchors.
//!
//! The Helm chart creates both objects. A running sentry recreates either one if it is deleted.

use std::{collections::BTreeMap, fmt::Debug, time::Duration};

use anyhow::{Context as _, Result, bail, ensure};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ConfigMap, Secret as SecretObject};
use k8s_openapi::{ByteString, NamespaceResourceScope};
use kube::{Api, Client, Resource, ResourceExt as _, api::PostParams};
use parking_lot::Mutex;
use serde::{Serialize, de::DeserializeOwned};
use tokio::time::Instant;
use trilby_k8s::{Events, is_conflict, is_missing};
use trilby_runtime::chain;
use trilby_sentry_core::{
    reconcile::{Observed, ObservedCluster, Plan, RotationRequest},
    rotation::BundleEvent,
};

use crate::kubernetes::{Namespaces, dependent_pod};

/// Name of both the Secret and the `ConfigMap`.
pub(super) const NAME: &str = "dapr-trust-bundle";
/// Maximum number of attempts to write the `ConfigMap` when updates conflict. If all attempts fail,
/// the watch reports the conflicting write, which causes another reconciliation.
const MAX_ATTEMPTS: u8 = 5;
/// Minimum time before sentry recreates a deleted Secret. A client that replaces the CA by deleting
/// and creating the Secret would otherwise fail, and the previous CA would stay in use.
const RECREATION_DELAY: Duration = Duration::from_secs(30);
/// Secret annotation that requests a rotation each time its value changes.
const ROTATE: &str = "trilby.dev/rotate";
/// Secret annotation that makes sentry drop the roots of earlier CAs.
const FORGET_ROOTS: &str = "trilby.dev/forget-roots";

/// The Secret and `ConfigMap` as they were read, or `None` if the CA is stored in files. The
/// resource versions of the two objects are used to detect concurrent changes when writing.
pub(crate) type Objects = Option<Box<(SecretObject, ConfigMap)>>;

/// Stores the CA in the `dapr-trust-bundle` Secret in sentry's namespace.
pub struct Secret {
    client: Client,
    namespaces: Namespaces,
    events: Events,
    missing_since: Mutex<Option<Instant>>,
}

// === impl Secret ===

impl Secret {
    /// Creates a store for the Secret in `namespaces.own`.
    pub fn new(client: Client, namespaces: Namespaces) -> Self {
        Self {
            events: Events::new(client.clone(), "dapr-sentry"),
            client,
            namespaces,
            missing_since: Mutex::default(),
        }
    }

    pub(super) async fn read(&self) -> Result<(Observed, Objects)> {
        let secret: SecretObject = self.get().await?;
        let config_map: ConfigMap = self.get().await?;
        let request = request(&secret);
        let entries = secret.data.iter().flatten();
        let entries = entries.map(|(name, ByteString(text))| (name.clone(), text.clone().into()));
        let observed = Observed {
            store: entries.collect(),
            cluster: Some(ObservedCluster {
                config_map: config_map.data.clone().unwrap_or_default(),
                request,
            }),
        };
        Ok((observed, Some(Box::new((secret, config_map)))))
    }

    pub(super) async fn write(
        &self,
        plan: &Plan,
        (mut secret, mut config_map): (SecretObject, ConfigMap),
    ) -> Result<bool> {
        if !plan.store.is_empty() {
            let data = secret.data.get_or_insert_default();
            for (name, text) in &plan.store {
                data.insert(name.clone(), ByteString(text.to_vec()));
            }
            if !self.put(&secret).await? {
                return Ok(false);
            }
        }
        for _ in 0..MAX_ATTEMPTS {
            let data = config_map.data.get_or_insert_default();
            data.extend(plan.config_map.clone());
            if plan.config_map.is_empty() || self.put(&config_map).await? {
                break;
            }
            config_map = self.get().await?;
        }
        Ok(true)
    }

    pub(super) async fn time(&self) -> Result<Option<Timestamp>> {
        let time = trilby_k8s::api_server_time(&self.client).await;
        time.context("failed to read the API server's clock")
    }

    /// Fails if `secret` was deleted less than [`RECREATION_DELAY`] ago. The periodic
    /// reconciliation recreates it after that.
    pub(super) fn ensure_not_just_deleted(&self, secret: &SecretObject) -> Result<()> {
        let mut missing_since = self.missing_since.lock();
        if secret.metadata.resource_version.is_some() {
            *missing_since = None;
            return Ok(());
        }
        ensure!(
            missing_since.get_or_insert_with(Instant::now).elapsed() >= RECREATION_DELAY,
            "Secret {NAME} was deleted. Unless you create it, sentry soon recreates it with the \
             current CA"
        );
        Ok(())
    }

    /// Fails unless the empty `secret` belongs to a new installation, or an administrator has asked
    /// for a new CA.
    pub(super) async fn ensure_no_earlier_ca(
        &self,
        secret: &SecretObject,
        now: Timestamp,
    ) -> Result<()> {
        // An installation creates the Secret, so a missing one means that a restore is under way.
        // If sentry created the Secret, the backup tool would skip it, and the CA would be lost.
        ensure!(
            secret.metadata.resource_version.is_some(),
            "Secret {NAME} does not exist, so sentry has no CA. Restore the Secret from a backup. \
             To start over with a new CA, create an empty Secret of that name"
        );
        if request(secret).forget {
            return Ok(());
        }
        let found = dependent_pod(self.client.clone(), &self.namespaces, now).await;
        if let Some(pod) = found.context("failed to list pods with a sidecar")? {
            bail!(
                "Secret {NAME} is empty, but the control plane and the sidecar of pod {pod} still \
                 use the CA that it held. A new CA would break their connections. Restore the \
                 Secret (with Helm, repeat the release with its dapr_sentry.tls values), or \
                 annotate it with {FORGET_ROOTS}=true to start over with a new CA"
            );
        }
        Ok(())
    }

    /// Publishes `event` as a Kubernetes Event about the `ConfigMap`. More users have access to the
    /// `ConfigMap` than to the Secret. Fetches the `ConfigMap` first to get its UID, because tools
    /// look up Events by UID.
    pub(super) async fn notify(&self, event: &BundleEvent) {
        let about = match self.get::<ConfigMap>().await {
            Ok(config_map) => config_map.object_ref(&()),
            Err(error) => {
                let error = chain(&*error);
                let reason = event.reason.name();
                return tracing::warn!(error, reason, "failed to publish Event");
            }
        };
        self.events
            .publish(&about, "Reconcile", event.reason, &event.note)
            .await;
    }

    /// Fetches the trust bundle object of kind `K`. If the object does not exist, returns an empty
    /// one with the Helm chart's label. The empty object also has the annotation that prevents
    /// `helm uninstall` from deleting it.
    async fn get<K>(&self) -> Result<K>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
        K: Clone + Debug + Default + DeserializeOwned,
    {
        let api = Api::<K>::namespaced(self.client.clone(), &self.namespaces.own);
        let mut object = match api.get(NAME).await {
            Err(error) if is_missing(&error) => K::default(),
            found => found.with_context(|| self.error_context::<K>("get"))?,
        };
        let metadata = object.meta_mut();
        metadata.namespace = Some(self.namespaces.own.clone());
        if metadata.name.is_none() {
            let entry = |key: &str, value: &str| Some(BTreeMap::from([(key.into(), value.into())]));
            metadata.name = Some(NAME.to_owned());
            metadata.labels = entry("app", "dapr-sentry");
            metadata.annotations = entry("helm.sh/resource-policy", "keep");
        }
        Ok(object)
    }

    /// Updates the object with optimistic concurrency, or creates it if it did not exist. Returns
    /// false if another writer, such as another replica, changed it first.
    async fn put<K>(&self, object: &K) -> Result<bool>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
        K: Clone + Debug + Serialize + DeserializeOwned,
    {
        let api = Api::<K>::namespaced(self.client.clone(), &self.namespaces.own);
        let params = PostParams::default();
        let written = match object.meta().resource_version {
            Some(_) => api.replace(NAME, &params, object).await,
            None => api.create(&params, object).await,
        };
        match written {
            Ok(_) => Ok(true),
            Err(error) if is_conflict(&error) => Ok(false),
            Err(error) => Err(error).with_context(|| self.error_context::<K>("update")),
        }
    }

    fn error_context<K: Resource<DynamicType = ()>>(&self, verb: &str) -> String {
        format!(
            "failed to {verb} {} {}/{NAME}",
            K::kind(&()),
            self.namespaces.own
        )
    }
}

/// Returns the actions that the annotations of `secret` request.
fn request(secret: &SecretObject) -> RotationRequest {
    let annotations = secret.annotations();
    let forget = annotations.get(FORGET_ROOTS);
    RotationRequest {
        rotate: annotations.get(ROTATE).cloned(),
        forget: forget.is_some_and(|text| trilby_config::truthy(text)),
    }
}
