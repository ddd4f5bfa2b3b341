//! Streams of changes.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use async_stream::try_stream;
use futures::Stream;
use tokio::time::sleep;
use tonic::Status;
use trilby_identity_core::Workload;
use trilby_model::Kind;
use trilby_operator_core::{
    canary::ROLLOUT_TIME,
    change::{Change, EventType},
    resource::Resource,
    status::had_secrets,
};
use trilby_proto::operator::v1::ResourceEventType;
use trilby_runtime::{chain, now};

use super::caller::Caller;
use super::render::{RenderError, event};
use super::rolling_restarts::Replica;
use super::{Api, stopping};
use crate::secrets::Secrets;
use crate::store::Subscription;

/// Until pods that could not be listed are listed again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Until it is asked again whether a replica may restart that waits for others.
const RESTART_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A change as it is sent: the resource, and what happened to it.
pub(super) type Update = (Vec<u8>, ResourceEventType);

/// The sidecar at the other end of a stream.
struct Subscriber {
    app: Workload,
    address: IpAddr,
    /// For kinds whose changes make it restart.
    replica: Option<Replica>,
    api: Api,
}

impl Api {
    /// The changes of a kind that a caller may see, from now on until the process stops.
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
        let since = replica.as_ref().map(|replica| replica.has_read);
        let store = self.stores.of(kind);
        let subscription = store.subscribe(&caller.app.namespace, since);
        let subscriber = Subscriber {
            app: caller.app,
            address: caller.address.ip(),
            replica,
            api: self.clone(),
        };
        Ok(stream(subscription, subscriber))
    }
}

/// Ends quietly when the process stops. Ends with an error if a change cannot be sent and the
/// sidecar should ask again.
fn stream(
    mut subscription: Subscription,
    subscriber: Subscriber,
) -> impl Stream<Item = Result<Update, Status>> + Send {
    try_stream! {
        while let Some(change) = subscriber.unless_stopping(subscription.next()).await {
            let Some((event_type, resource)) = change.clone().for_app(&subscriber.app.app_id) else {
                continue;
            };
            if !subscriber.may_read(&resource).await {
                continue;
            }
            if !subscriber.may_send(&change, event_type).await {
                subscription.put_back(change);
                continue;
            }
            if let Some(json) = json(&resource, event_type, &subscriber.api.secrets).await? {
                let _share = subscriber.api.count(resource.namespace(), json.len())?;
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

/// What is sent of a resource. A deletion needs no secrets. A resource whose secret does not exist
/// waits for the sidecar's next list; if that is unknown, the sidecar is made to list now.
async fn json(
    resource: &Resource,
    event_type: EventType,
    secrets: &Secrets,
) -> Result<Option<Vec<u8>>, Status> {
    match event(resource, secrets).await {
        Ok(json) => Ok(Some(json)),
        Err(_) if event_type == EventType::Deleted => Ok(Some(resource.json().to_vec())),
        Err(RenderError::Unresolved(error)) => {
            tracing::warn!("{resource:?} is not sent to sidecars: {error}");
            Ok(None)
        }
        Err(error) => Err(Status::unavailable(chain(&error))),
    }
}

// === impl Subscriber ===

impl Subscriber {
    /// Whether a resource is for the app: a Configuration only if its pods refer to it, whatever the
    /// sidecar says. In doubt they are listed until it is known, since a sidecar never asks for what it
    /// missed.
    async fn may_read(&self, resource: &Arc<Resource>) -> bool {
        if resource.kind() != Kind::Configuration {
            return true;
        }
        loop {
            let listing = self.api.pods.refer_to(&self.app, resource.name());
            match self.unless_stopping(listing).await {
                Some(Ok(is_referenced)) => return is_referenced,
                Some(Err(error)) => {
                    let error = chain(&*error);
                    tracing::warn!(error, "{resource:?} is not sent to sidecars yet; retrying");
                }
                None => return false,
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Whether a change is sent now. One that may end the replica, or makes it restart, waits for others of
    /// its app, a moment for each question.
    async fn may_send(&self, change: &Change, event: EventType) -> bool {
        let is_harmless = !change.restarts_sidecars() || self.keeps_components().await;
        let may_take = async || self.unless_stopping(self.may_take(change)).await == Some(true);
        if is_harmless && may_take().await && self.may_restart(change).await {
            return true;
        }
        let waiting = self.unless_stopping(sleep(RESTART_POLL_INTERVAL));
        let is_stopping = waiting.await.is_none();
        // The next operator tells of what is new, where the sidecar can see that it is not.
        let is_recognised = change.new.as_ref().is_some_and(|new| new.is_recognised());
        let is_last_chance = event == EventType::Deleted || !is_recognised;
        is_harmless && is_stopping && is_last_chance
    }

    /// Whether a restart leaves the sidecar its Components. Waits while it may be loading one: daprd ends if
    /// a restart cancels that.
    async fn keeps_components(&self) -> bool {
        if let Some(left) = self.component_rollout() {
            self.unless_stopping(sleep(left)).await;
        }
        !Box::pin(self.lacks_secret()).await
    }

    /// Whether none of the app's sidecars failed by the change, and one has tried it that had to. What is
    /// deleted ends sidecars only where they restart, and then look for it.
    async fn may_take(&self, change: &Change) -> bool {
        let new = change
            .new
            .as_deref()
            .filter(|it| it.kind() == Kind::Component);
        let restarting = change.resource().filter(|_| change.restarts_sidecars());
        let Some(resource) = new.or(restarting) else {
            return true;
        };
        let canaries = &self.api.canaries;
        let withheld =
            canaries.first_withheld(&self.app, self.address, std::slice::from_ref(resource));
        withheld.await.is_none()
    }

    async fn may_restart(&self, change: &Change) -> bool {
        match self.replica.as_ref().filter(|_| change.restarts_sidecars()) {
            Some(replica) => {
                self.others_wait(replica).await && replica.may_restart(change.may_be_known)
            }
            None => true,
        }
    }

    /// Whether a Secret is gone of a Component that sidecars of the app may have: they would restart without it.
    async fn lacks_secret(&self) -> bool {
        let has_any = |it: &Arc<Resource>| !it.secrets().is_empty() && had_secrets(it);
        for component in self.components().filter(has_any) {
            for name in component.secrets() {
                if let Ok(None) = self.api.secrets.read(&self.app.namespace, name).await {
                    return true;
                }
            }
        }
        false
    }

    fn components(&self) -> impl Iterator<Item = Arc<Resource>> {
        let all = self
            .api
            .stores
            .of(Kind::Component)
            .list(&self.app.namespace);
        all.into_iter()
            .filter(|it| it.is_visible_to(&self.app.app_id))
    }

    /// For how much longer sidecars of the app may be loading a changed Component.
    fn component_rollout(&self) -> Option<Duration> {
        let own = self.components();
        let ages = own.filter_map(|it| Some(now().duration_since(it.available_since()?).abs()));
        (ROLLOUT_TIME - ages.min()?).try_into().ok()
    }

    /// Whether the other operators leave the app alone: they have no replicas of it, or it is not their
    /// time.
    async fn others_wait(&self, replica: &Replica) -> bool {
        let count = self.unless_stopping(self.api.pods.count(&self.app)).await;
        let are_all_here = matches!(count, Some(Ok(count)) if count <= replica.count());
        are_all_here || self.api.operators.may_notify().await
    }

    async fn unless_stopping<F: Future>(&self, future: F) -> Option<F::Output> {
        self.api.stopping.run_until_cancelled(future).await
    }
}
