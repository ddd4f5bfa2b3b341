//! The streams that send resource updates to sidecars.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_stream::try_stream;
use futures::Stream;
use jiff::Timestamp;
use tokio::time::sleep;
use tonic::Status;
use tracing::Level;
use trilby_diagnostics::Reason;
use trilby_identity_core::Workload;
use trilby_model::Kind;
use trilby_operator_core::{
    canary::{LOAD_TIME, ROLLOUT_TIME},
    change::{Change, EventType},
    gate::{Check, Gate, Verdict},
    loaded_guards::force_restart,
    resource::Resource,
    status::{had_secrets, has_secrets},
};
use trilby_proto::operator::v1::ResourceEventType;
use trilby_runtime::{chain, now};
use trilby_sidecar::shared::ReplicaSize;

use super::caller::{Caller, Stage};
use super::guard_versions::NEEDS_RESTART;
use super::render::{RenderError, scaled};
use super::rolling_restarts::Replica;
use super::{Api, client_tls, stopping};
use crate::resource_log::{log_resource, out_of_scope};
use crate::store::Subscription;

/// Delay before retrying a failed pod list.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How often a delayed change is checked again while it waits for other replicas of the app.
const RESTART_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// An update as sent to a sidecar: the resource JSON and the event type.
pub(super) type Update = (Vec<u8>, ResourceEventType);

/// The sidecar that receives an update stream.
struct Subscriber {
    app: Workload,
    kind: Kind,
    address: SocketAddr,
    size: ReplicaSize,
    /// Handle for coordinating the sidecar's restart with other replicas. Set only for resource
    /// kinds whose changes restart the sidecar.
    replica: Option<Replica>,
    api: Api,
}

impl Api {
    /// Returns a stream of changes to the resources of one kind. The stream includes only resources
    /// that the caller can see, and runs until the operator shuts down.
    pub(super) fn updates(
        &self,
        caller: Caller,
        kind: Kind,
    ) -> Result<impl Stream<Item = Result<Update, Status>> + Send + use<>, Status> {
        if self.stopping.is_cancelled() {
            return Err(stopping());
        }
        let restarts = kind.restarts_sidecars();
        let replica = restarts.then(|| self.restarts.open(&caller));
        let since = replica.as_ref().map(|replica| replica.synced_at);
        let store = self.stores.of(kind);
        let subscription = store.subscribe(&caller.app.namespace, caller.address, since);
        if let Some(replica) = &replica {
            let resources = store.list(&caller.app.namespace);
            // The previous operator may have held back a Configuration whose middleware is missing.
            let is_held = |resource: &Resource| {
                kind == Kind::Configuration && self.exposure(&caller.app, resource).is_some()
            };
            let missed = resources
                .iter()
                .filter(|resource| replica.may_lack(resource) || is_held(resource));
            missed.for_each(|resource| subscription.replay(resource));
        }
        let subscriber = Subscriber {
            app: caller.app,
            size: caller.size,
            kind,
            address: caller.address,
            replica,
            api: self.clone(),
        };
        subscriber.log("opened update stream");
        Ok(stream(subscription, subscriber))
    }
}

/// Builds the update stream. It closes without an error on shutdown. It closes with an error if a
/// change cannot be sent and the sidecar should reconnect.
fn stream(
    mut subscription: Subscription,
    subscriber: Subscriber,
) -> impl Stream<Item = Result<Update, Status>> + Send {
    try_stream! {
        while let Some(change) = subscriber.unless_stopping(subscription.next()).await {
            let Some((event_type, resource)) = subscriber.visible(&change) else {
                continue;
            };
            if !subscriber.may_read(&resource).await || subscriber.keeps_protection(&resource, event_type).await {
                continue;
            }
            if !subscriber.may_send(&change, event_type).await {
                subscription.put_back(change);
                continue;
            }
            if let Some(mut json) = subscriber.json(&resource, event_type).await? {
                if subscriber.guard_change(&change).is_some() {
                    json = force_restart(&json);
                }
                let _share = subscriber.api.count(resource.namespace(), json.len())?;
                let app_id = &subscriber.app.app_id;
                log_resource!(debug, resource, app_id, event = ?event_type, "sent resource");
                yield (json, resource_event_type(event_type));
            }
        }
    }
}

fn resource_event_type(event_type: EventType) -> ResourceEventType {
    match event_type {
        EventType::Created => ResourceEventType::Created,
        EventType::Updated => ResourceEventType::Updated,
        EventType::Deleted => ResourceEventType::Deleted,
    }
}

// === impl Subscriber ===

impl Drop for Subscriber {
    fn drop(&mut self) {
        self.log("closed update stream");
    }
}

impl Subscriber {
    fn log(&self, message: &str) {
        tracing::debug!(
            kind = self.kind.name(),
            namespace = self.app.namespace,
            app_id = self.app.app_id,
            peer = %self.address,
            "{message}"
        );
    }

    fn log_delay(&self, change: &Change, reason: &str) {
        if let Some(resource) = change.resource() {
            log_resource!(
                debug,
                resource,
                app_id = self.app.app_id,
                reason,
                "delayed resource"
            );
        }
    }

    /// Returns the event for the app, or `None` if the resource's scopes exclude the app.
    fn visible(&self, change: &Change) -> Option<(EventType, Arc<Resource>)> {
        if let Some(resource) = change.resource()
            && tracing::enabled!(Level::DEBUG)
            && !resource.is_visible_to(&self.app.app_id)
        {
            out_of_scope(resource, &self.app.app_id);
        }
        change.clone().for_app(&self.app.app_id)
    }

    /// Renders the JSON for an update.
    ///
    /// A deletion has no secret values. The app has lost its access to the resource, and the Secrets
    /// may have been rotated since.
    ///
    /// Returns `None` if a Secret is missing or forbidden. The sidecar then gets the resource after
    /// a later list request. Returns an error if a Secret cannot be read for another reason. The
    /// error makes the sidecar list the resources again immediately.
    async fn json(
        &self,
        resource: &Resource,
        event_type: EventType,
    ) -> Result<Option<Vec<u8>>, Status> {
        if event_type == EventType::Deleted {
            return Ok(Some(resource.json().to_vec()));
        }
        let app_id = &self.app.app_id;
        let error = match self.api.render_event(resource, &self.app).await {
            Ok(json) if Box::pin(self.keeps_version(resource, &json)).await => return Ok(None),
            Ok(json) => return Ok(Some(scaled(self.kind, json, self.size))),
            // A sidecar lists these kinds only when it restarts, and the stream may close before
            // the next event. The restart needs no secret values.
            Err(RenderError::Revoked) if self.kind.restarts_sidecars() => {
                return Ok(Some(resource.json().to_vec()));
            }
            Err(RenderError::Revoked) => return Ok(None),
            Err(error) => error,
        };
        if error.is_permanent() {
            log_resource!(
                warn,
                resource,
                app_id,
                reason = chain(&error),
                "skipped resource"
            );
            return Ok(None);
        }
        log_resource!(
            debug,
            resource,
            app_id,
            error = chain(&error),
            "failed to resolve Secrets"
        );
        Err(Status::unavailable(chain(&error)))
    }

    /// Returns true if the app may read the resource. A Configuration must be referenced by one of
    /// the app's pods, regardless of what the sidecar claims.
    ///
    /// If listing the pods fails, this method retries until it succeeds. Skipping the update is not
    /// an option, because a sidecar never requests missed updates.
    async fn may_read(&self, resource: &Arc<Resource>) -> bool {
        if resource.kind() != Kind::Configuration {
            return true;
        }
        loop {
            let listing = self.api.pods.refer_to(&self.app, resource.name());
            match self.unless_stopping(listing).await {
                Some(Ok(true)) => return true,
                Some(Ok(false)) => {
                    self.log_skip(resource, "no pod of the app uses the Configuration");
                    return false;
                }
                Some(Err(error)) => {
                    let error = chain(&*error);
                    tracing::warn!(
                        error,
                        "failed to check which apps may read {resource:?}; retrying"
                    );
                }
                None => return false,
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    fn log_skip(&self, resource: &Resource, reason: &str) {
        log_resource!(
            debug,
            resource,
            app_id = self.app.app_id,
            reason,
            "skipped resource"
        );
    }

    /// Returns true if the event must be dropped, so that the sidecar stays protected.
    async fn keeps_protection(&self, resource: &Resource, event: EventType) -> bool {
        let keeps = Box::pin(
            self.api
                .weakens_protection(&self.app, self.address, resource, event),
        )
        .await;
        if keeps {
            self.log_skip(resource, "the sidecar would lose a guard or a secret scope");
        }
        keeps
    }

    /// Returns true if the event must be dropped, because daprd would skip a guard while it reloads it.
    async fn keeps_version(&self, resource: &Resource, json: &[u8]) -> bool {
        let Self {
            api, app, address, ..
        } = self;
        let keeps = !api
            .may_get_version(app, *address, Stage::Running, resource, json)
            .await;
        if keeps {
            self.log_skip(resource, NEEDS_RESTART);
        }
        keeps
    }

    /// Returns the time at which a guard changed, if `change` is the one that restarts the sidecar for it.
    fn guard_change(&self, change: &Change) -> Option<Timestamp> {
        if self.kind != Kind::Configuration || !change.restarts_sidecars() {
            return None;
        }
        self.api.guards.lock().outdated_since(self.address)
    }

    /// Runs the checks that the [`Gate`] asks for, and returns true if the change can be sent now.
    /// If the change is held, this method sleeps for one poll interval before it returns.
    async fn may_send(&self, change: &Change, event: EventType) -> bool {
        let mut gate = Gate::new(change, event);
        while let Some(check) = gate.next_check() {
            if !self.passes(check, change).await {
                gate.fail(check);
            }
        }
        let verdict = gate.verdict();
        if verdict == Verdict::Send {
            return true;
        }
        let waited = self.unless_stopping(sleep(RESTART_POLL_INTERVAL)).await;
        waited.is_none() && verdict == Verdict::HoldUntilShutdown
    }

    async fn passes(&self, check: Check, change: &Change) -> bool {
        match check {
            Check::SafeRestart => self.keeps_components(change).await,
            Check::SafeRotation => self.may_rotate(change).await,
            Check::Canary => self.unless_stopping(self.may_load(change)).await == Some(true),
            Check::RestartTurn => self.may_restart(change).await,
        }
    }

    /// Returns true if the sidecar would still have all its Components after a restart. This method
    /// first waits for any Component that the sidecar may be loading, because daprd exits if a
    /// restart interrupts the loading.
    async fn keeps_components(&self, change: &Change) -> bool {
        if let Some(left) = self.component_rollout() {
            self.unless_stopping(sleep(left)).await;
        }
        if Box::pin(self.lacks_secret()).await || Box::pin(self.api.is_refused(&self.app)).await {
            self.log_delay(
                change,
                "after a restart, a Component would lack its Secret, or the app its protection",
            );
            return false;
        }
        true
    }

    /// Returns true if a rotation may restart the sidecar. Otherwise, reports the obstacle. The
    /// restart for a changed guard has no such obstacles.
    async fn may_rotate(&self, change: &Change) -> bool {
        if self.guard_change(change).is_none()
            && let Some((obstacle, reason)) = Box::pin(self.obstacle_to_rotation(change)).await
        {
            self.log_delay(change, reason);
            Box::pin(self.report_obstacle(&obstacle, reason)).await;
            return false;
        }
        true
    }

    /// Returns true if the canary rollout allows this sidecar to load the change. Returns false if
    /// the change has made any sidecar of the app fail. Also returns false if the change needs a
    /// canary and the canary has not loaded it yet.
    async fn may_load(&self, change: &Change) -> bool {
        let (Some(canaries), Some(resource)) = (&self.api.canaries, change.resource()) else {
            return true;
        };
        if !change.needs_canary() {
            return true;
        }
        // A sidecar that has exited since a guard changed holds back the restart for that guard.
        let changed = self.guard_change(change);
        let changed = changed.map(|time| Box::new(resource.rotated_at(time)));
        let resources = [changed.as_deref().unwrap_or(resource)];
        let withheld = canaries.first_withheld(&self.app, self.address.ip(), false, &resources);
        withheld.await.is_none()
    }

    async fn may_restart(&self, change: &Change) -> bool {
        if let Some(replica) = &self.replica
            && !(self.has_restart_turn(replica).await && replica.may_restart(change.may_be_known))
        {
            self.log_delay(change, "the sidecars of the app restart one at a time");
            return false;
        }
        true
    }

    /// Returns true if a Secret is missing or unreadable for a Component that the app's sidecars may
    /// have loaded. After a restart, the sidecars would exit or run without that Component.
    async fn lacks_secret(&self) -> bool {
        for component in self
            .components()
            .filter(|component| !component.secrets().is_empty())
        {
            if !had_secrets(&component) && !self.api.pipeline_needs(&self.app, &component).await {
                continue;
            }
            if let Err(error) = self.api.render_event(&component, &self.app).await {
                log_resource!(
                    debug,
                    component,
                    error = chain(&error),
                    "failed to resolve Secrets"
                );
                return true;
            }
        }
        false
    }

    /// Returns a Configuration, `HTTPEndpoint` or `MCPServer` that the app's sidecars would lose or
    /// fail to load after a restart, and the reason. A rotation must not cause that restart.
    ///
    /// The rotated resource itself is the obstacle for an app with one pod. With Dapr, a write to a
    /// Secret never interrupts an app.
    async fn obstacle_to_rotation(&self, change: &Change) -> Option<(Arc<Resource>, &'static str)> {
        if self.api.pods.count(&self.app) == Some(1) {
            let reason = "a restart of its sidecar would interrupt the app's only pod";
            return Some((change.new.clone()?, reason));
        }
        let mut resources: Vec<_> = self.api.stores.list(&self.app.namespace).collect();
        resources.retain(|resource| {
            resource.kind() != Kind::Component
                && !resource.secrets().is_empty()
                && resource.is_visible_to(&self.app.app_id)
        });
        for resource in resources {
            if let Some(reason) = self.fault_after_restart(&resource).await {
                return Some((resource, reason));
            }
        }
        None
    }

    async fn report_obstacle(&self, resource: &Resource, reason: &str) {
        let note = format!(
            "app {} keeps the previous values of rotated Secrets, because {reason}; correct that, \
             or restart the app's pods",
            self.app.app_id
        );
        let about = resource.object_ref();
        let events = &self.api.events;
        if events
            .warn_once(&about, "Rotate", Reason::RotationHeld, &note)
            .await
        {
            tracing::warn!("withholding a rotation of {resource:?}: {note}");
        }
    }

    async fn fault_after_restart(&self, resource: &Resource) -> Option<&'static str> {
        let is_incomplete = match self.api.render_event(resource, &self.app).await {
            Ok(json) => match client_tls::fault(&json) {
                None => !has_secrets(resource),
                fault => return fault,
            },
            Err(error) => matches!(error, RenderError::Unresolved(_)),
        };
        (is_incomplete && had_secrets(resource)).then_some("a Secret or one of its keys is missing")
    }

    fn components(&self) -> impl Iterator<Item = Arc<Resource>> {
        let all = self
            .api
            .stores
            .of(Kind::Component)
            .list(&self.app.namespace);
        all.into_iter()
            .filter(|component| component.is_visible_to(&self.app.app_id))
    }

    /// Returns the remaining time during which the app's sidecars may be loading a changed
    /// Component.
    fn component_rollout(&self) -> Option<Duration> {
        let own = self.components();
        let ages = own
            .filter_map(|component| Some(now().duration_since(component.available_since()?).abs()));
        let total = match self.api.canaries {
            Some(_) => ROLLOUT_TIME,
            None => LOAD_TIME,
        };
        (total - ages.min()?).try_into().ok()
    }

    /// Returns true if it is certain that no other operator replica is restarting the app's
    /// sidecars. This is certain during this operator's time slot, or if all the app's sidecars are
    /// connected to this operator.
    async fn has_restart_turn(&self, replica: &Replica) -> bool {
        let count = self.api.pods.count(&self.app);
        let are_all_here = count.is_some_and(|count| count <= replica.count());
        are_all_here || self.api.operators.may_notify().await
    }

    async fn unless_stopping<F: Future>(&self, future: F) -> Option<F::Output> {
        self.api.stopping.run_until_cancelled(future).await
    }
}
