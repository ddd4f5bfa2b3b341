//! The certificate authority in a Secret, the truth, with a public copy of its trust anchors in a
//! `ConfigMap`.
//!
//! The chart makes both. One that was deleted meanwhile is made again.

use std::{collections::BTreeMap, fmt::Debug};

use anyhow::{Context as _, Result};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ConfigMap, Secret as SecretObject};
use k8s_openapi::{ByteString, NamespaceResourceScope};
use kube::{Api, Client, Resource, api::PostParams};
use serde::{Serialize, de::DeserializeOwned};
use trilby_k8s::{Events, is_conflict};
use trilby_runtime::chain;
use trilby_sentry_core::{
    reconcile::{Observed, ObservedCluster, Plan, RotationRequest},
    rotation::BundleEvent,
};

use super::Objects;
use crate::kubernetes::{Namespaces, dependent_pod};

/// Name of both objects.
const NAME: &str = "dapr-trust-bundle";
/// How often a `ConfigMap` is written that others write too; the next minute compares again.
const MAX_ATTEMPTS: u8 = 5;
/// Asks for a rotation, with a text that was not there before.
const ROTATE: &str = "trilby.dev/rotate";
/// Gives up the roots of earlier authorities.
const FORGET_ROOTS: &str = "trilby.dev/forget-roots";

/// The certificate authority in the Secret of sentry's own namespace.
pub struct Secret {
    client: Client,
    namespaces: Namespaces,
    events: Events,
}

// === impl Secret ===

impl Secret {
    /// In sentry's own namespace.
    pub fn new(client: Client, namespaces: Namespaces) -> Self {
        Self {
            events: Events::new(client.clone(), "dapr-sentry"),
            client,
            namespaces,
        }
    }

    pub(super) async fn read(&self) -> Result<(Observed, Objects)> {
        let (secret, config_map): (SecretObject, ConfigMap) =
            (self.get().await?, self.get().await?);
        let annotation = |name: &str| secret.metadata.annotations.as_ref()?.get(name).cloned();
        let request = RotationRequest {
            rotate: annotation(ROTATE),
            forget: annotation(FORGET_ROOTS).is_some_and(|text| trilby_config::truthy(&text)),
        };
        let texts = secret.data.iter().flatten();
        let texts = texts.map(|(name, ByteString(text))| (name.clone(), text.clone().into()));
        let observed = Observed {
            store: texts.collect(),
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

    pub(super) async fn dependent_pod(&self, now: Timestamp) -> Result<Option<String>> {
        let found = dependent_pod(self.client.clone(), &self.namespaces, now).await;
        found.context("list the pods that have a sidecar")
    }

    /// The Event is about the copy: everybody may see that one. It names the object by its UID too,
    /// by which tools look for it.
    pub(super) async fn notify(&self, event: &BundleEvent) {
        let about = match self.get::<ConfigMap>().await {
            Ok(config_map) => config_map.object_ref(&()),
            Err(error) => {
                let (error, reason) = (chain(&*error), event.reason);
                return tracing::warn!(error, reason, "an Event could not be written");
            }
        };
        let (events, reason, note) = (&self.events, event.reason, &event.note);
        if event.is_warning {
            events.warn(&about, "Reconcile", reason, note).await;
        } else {
            events.inform(&about, "Reconcile", reason, note).await;
        }
    }

    /// An empty one if there is none, with what the chart gives it: whoever removes the release
    /// leaves the bundle.
    async fn get<K>(&self) -> Result<K>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
        K: Clone + Debug + Default + DeserializeOwned,
    {
        let api = Api::<K>::namespaced(self.client.clone(), &self.namespaces.own);
        let found = api.get_opt(NAME).await;
        let found = found.with_context(|| self.doing::<K>("get"))?;
        let mut object = found.unwrap_or_default();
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

    /// Replaces the version that was read, so that of several replicas one wins; makes the object
    /// if none was. False if somebody else was first.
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
            Err(error) => Err(error).with_context(|| self.doing::<K>("update")),
        }
    }

    fn doing<K: Resource<DynamicType = ()>>(&self, verb: &str) -> String {
        format!("{verb} {} {}/{NAME}", K::kind(&()), self.namespaces.own)
    }
}
