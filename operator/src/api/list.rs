//! Lists resources, so that one that cannot be sent does not block the others.

use std::slice;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use tonic::{Response, Status};
use trilby_identity_core::Workload;
use trilby_model::Kind;
use trilby_net::{Share, holding};
use trilby_operator_core::{canary::ROLLOUT_TIME, resource::Resource, status::is_actor_store};
use trilby_runtime::chain;

use super::caller::{Caller, Stage};
use super::guard_versions::NEEDS_RESTART;
use super::render::{RenderError, is_verbatim, scaled};
use super::{Api, unread};
use crate::resource_log::{log_resource, out_of_scope};

/// Maximum time that a list request waits while its namespace has too much unsent response data.
/// Requests wait only if some sidecars do not read their responses promptly.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);

/// How often a waiting list request checks whether the canary sidecar has loaded a changed
/// Component.
const CANARY_POLL_INTERVAL: Duration = Duration::from_millis(500);

const NOT_ROLLED_OUT: &str = "it is not yet rolled out to all sidecars of the app";

/// What a list contains for one resource.
enum Entry {
    /// The resource, with its secrets.
    Complete(Vec<u8>),
    /// A [placeholder](Resource::placeholder) with this cause, so that a running sidecar keeps the
    /// version that it has.
    Withheld(String),
    /// Nothing, so that a sidecar starts without the resource.
    Omitted,
}

impl Api {
    /// Lists the resources that are visible to the caller, and builds the response with `message`.
    ///
    /// A running sidecar lists every minute, which is how it receives rotated Secrets. It discards
    /// a list with a withheld resource, so the other resources are then sent on its update stream.
    pub(super) async fn list<T>(
        &self,
        caller: &Caller,
        kind: Kind,
        message: fn(Vec<Vec<u8>>) -> T,
    ) -> Result<Response<T>, Status> {
        let store = self.available(kind).await?;
        if kind == Kind::HttpEndpoint {
            self.restarts.record_read(caller.address, kind);
        }
        let app = &caller.app;
        let mut documents = Vec::new();
        if kind == Kind::Component {
            // This waits for a new operator's pods, so it must precede the snapshot and the quota.
            documents.extend(self.protect_orphan(caller).await);
        }
        let mut resources = store.map_or_else(Vec::new, |store| store.list(&app.namespace));
        // Filter first, so that only the Secrets of visible resources are read.
        resources.retain(|resource| {
            let is_visible = resource.is_visible_to(&app.app_id);
            if !is_visible {
                out_of_scope(resource, &app.app_id);
            }
            is_visible
        });
        if kind == Kind::Component && caller.stage == Stage::Starting {
            self.await_canaries(caller, &resources).await?;
        }
        let mut shares = vec![self.share(&app.namespace, &resources).await?];
        if kind == Kind::Component && documents.is_empty() {
            documents.extend(
                self.disconnect_if_slow(caller, self.protect_list(caller))
                    .await?,
            );
        }
        let mut is_discarded = !documents.is_empty();
        for resource in resources {
            match self.entry(caller, &resource).await? {
                Entry::Complete(json) => {
                    if !resource.secrets().is_empty() {
                        let secrets = json.len().saturating_sub(resource.json().len());
                        shares.push(self.count(&app.namespace, secrets)?);
                    }
                    log_resource!(debug, resource, app_id = app.app_id, "listed resource");
                    documents.push(scaled(kind, json, caller.size));
                }
                Entry::Withheld(cause) => {
                    is_discarded = true;
                    documents.push(resource.placeholder(&cause));
                }
                Entry::Omitted => {}
            }
        }
        tracing::debug!(
            kind = kind.name(),
            namespace = app.namespace,
            app_id = app.app_id,
            stage = ?caller.stage,
            count = documents.len(),
            "sent list"
        );
        if is_discarded {
            self.stores.of(kind).resend(&app.namespace, caller.address);
        }
        Ok(holding(message(documents), shares))
    }

    async fn entry(&self, caller: &Caller, resource: &Resource) -> Result<Entry, Status> {
        let is_running = caller.stage == Stage::Running && !resource.kind().restarts_sidecars();
        if is_running && self.awaits_canary(caller, resource).await {
            return Ok(Entry::Withheld(NOT_ROLLED_OUT.to_owned()));
        }
        if is_verbatim(resource) {
            return Ok(Entry::Complete(resource.typed_json()));
        }
        let reading = self.render_response(resource, &caller.app);
        let error = match self.disconnect_if_slow(caller, reading).await {
            Ok(json) => return Ok(self.rendered_entry(caller, resource, json).await),
            Err(error) => error,
        };
        let app_id = &caller.app.app_id;
        let reason = chain(&error);
        let status = match error {
            error if is_running && error.is_permanent() => {
                log_resource!(debug, resource, app_id, reason, "withheld resource");
                return Ok(Entry::Withheld(reason));
            }
            RenderError::Secret(_) | RenderError::Revoked | RenderError::Pods(_) => {
                Status::new(error.code(), &reason)
            }
            _ if self.is_essential(&caller.app, resource).await => {
                Status::unavailable(format!("the app needs {resource:?} to start: {reason}"))
            }
            RenderError::Unresolved(_) | RenderError::Unprotected(_) => {
                log_resource!(warn, resource, app_id, reason, "skipped resource");
                return Ok(Entry::Omitted);
            }
        };
        log_resource!(debug, resource, app_id, reason, "failed to list resource");
        Err(status)
    }

    async fn rendered_entry(&self, caller: &Caller, resource: &Resource, json: Vec<u8>) -> Entry {
        let Caller {
            app,
            address,
            stage,
            ..
        } = caller;
        if self
            .may_get_version(app, *address, *stage, resource, &json)
            .await
        {
            Entry::Complete(json)
        } else {
            Entry::Withheld(NEEDS_RESTART.to_owned())
        }
    }

    /// Returns true if it is unsafe for the app's sidecars to start without the resource.
    ///
    /// daprd silently skips missing middleware, and so admits requests that it should reject. Before
    /// 1.18.3, daprd loads an actor state store only while it starts, so it would never recover.
    /// Later versions stop their actors if a list lacks that store.
    async fn is_essential(&self, app: &Workload, resource: &Resource) -> bool {
        resource.kind() == Kind::Component
            && (is_actor_store(resource) || self.pipeline_needs(app, resource).await)
    }

    /// Returns true if the resource is a Component that another sidecar of the app must load first.
    async fn awaits_canary(&self, caller: &Caller, resource: &Resource) -> bool {
        let (Some(canaries), Kind::Component) = (&self.canaries, resource.kind()) else {
            return false;
        };
        let components = slice::from_ref(resource);
        let withheld = canaries.first_withheld(&caller.app, caller.address.ip(), false, components);
        withheld.await.is_some()
    }

    /// Delays a sidecar that restarts its runtime until the canary sidecar has loaded all changed
    /// Components. Failing the request at once would make the sidecar exit.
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
        while let Some(component) = canaries
            .first_withheld(app, address, true, components)
            .await
        {
            if self.stopping.is_cancelled() || Instant::now() >= deadline {
                return Err(Status::unavailable(format!(
                    "{component:?}: {NOT_ROLLED_OUT}"
                )));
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
}
