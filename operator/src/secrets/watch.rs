//! Watches the metadata of Secrets, to learn when a cached Secret has changed.

use std::collections::HashMap;
use std::mem;
use std::pin::pin;

use futures::StreamExt;
use k8s_openapi::api::core::v1::Secret;
use kube::runtime::watcher::{Config, Error, Event};
use kube::{Resource, ResourceExt};
use tokio::time::Instant;
use trilby_k8s::{events, is_inaccessible, scoped_api};
use trilby_model::NamespacedName;
use trilby_operator_core::secret_cache::FORBIDDEN_TIME;
use trilby_runtime::chain;

use super::Secrets;

type Metadata = trilby_k8s::Metadata<Secret>;

/// A series of refused attempts to watch Secrets.
#[derive(Clone, Copy)]
struct Refusals {
    /// The time of the first attempt since all Secrets were last read.
    first: Instant,
    last: Instant,
}

impl Secrets {
    /// Reports each change of a Secret to the cache. Never returns.
    pub(super) async fn watch(&self) {
        let api = scoped_api::<Metadata>(self.0.client.clone(), self.0.namespace.as_deref());
        let mut events = pin!(events(api, Config::default()));
        let mut listed = HashMap::new();
        let mut refusals = None;
        while let Some(event) = events.next().await {
            match event {
                Ok(Event::Init) => listed.clear(),
                Ok(Event::InitApply(secret)) => {
                    listed.insert(name(&secret), version(&secret).into());
                }
                Ok(Event::InitDone) => {
                    let versions = mem::take(&mut listed);
                    self.update(|cache, now| cache.observe_all(&versions, now));
                }
                Ok(Event::Apply(secret)) => self.observe(&secret, Some(version(&secret))),
                Ok(Event::Delete(secret)) => self.observe(&secret, None),
                Err(error) => refusals = self.handle_error(&error, refusals),
            }
        }
    }

    fn observe(&self, secret: &Metadata, version: Option<&str>) {
        self.update(|cache, now| cache.observe(&name(secret), version, now));
    }

    /// Handles a failure of the watch. If RBAC keeps refusing the watch, all Secrets are read again
    /// periodically, so that a rotated Secret still reaches the sidecars.
    fn handle_error(&self, error: &Error, refusals: Option<Refusals>) -> Option<Refusals> {
        tracing::warn!(
            error = chain(error),
            kind = "Secret",
            "failed to watch resources; retrying"
        );
        let (Error::InitialListFailed(cause) | Error::WatchStartFailed(cause)) = error else {
            return None;
        };
        if !is_inaccessible(cause) {
            return None;
        }
        let last = Instant::now();
        // A long pause means that the watch worked in between.
        let ongoing = refusals.filter(|refusals| refusals.last.elapsed() < FORBIDDEN_TIME / 2);
        let mut first = ongoing.map_or(last, |refusals| refusals.first);
        if first.elapsed() >= FORBIDDEN_TIME {
            self.update(|cache, _| cache.refresh_all());
            first = last;
        }
        Some(Refusals { first, last })
    }
}

fn name(secret: &Metadata) -> NamespacedName {
    NamespacedName::new(&secret.namespace().unwrap_or_default(), &secret.name_any())
}

fn version(secret: &Metadata) -> &str {
    secret
        .meta()
        .resource_version
        .as_deref()
        .unwrap_or_default()
}
