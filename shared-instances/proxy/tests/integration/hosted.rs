//! A proxy that serves API keys, for the tests in `keys` and `tunnels`.

use std::{net::SocketAddr, sync::Arc};

use prometheus_client::{encoding::text::encode, registry::Registry};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio_stream::wrappers::UnboundedReceiverStream;
use trilby_crds::api_key::{BuildingBlock, Limits, Targets};
use trilby_k8s::Event;
use trilby_model::shared::key::TokenDigest;
use trilby_proxy::{
    forwarder::Protocol,
    hosted::{Authorization, Hosted, Settings},
    location::AppLocation,
    metrics::Metrics,
};
use trilby_proxy_core::keys::Grant;

use crate::setup::{Forwarding, PODS, no_max_age, port, replicas};

/// Maximum size of a request body in these tests, in bytes.
pub(crate) const MAX_BODY: usize = 1_000;
pub(crate) const HTTP_APP: (AppLocation, Protocol) = (PODS, Protocol::Http);

pub(crate) struct HostedProxy {
    pub(crate) hosted: Arc<Hosted>,
    pub(crate) address: SocketAddr,
    events: UnboundedSender<Event<(String, Option<Grant>)>>,
    registry: Registry,
}

/// Returns the rights of a key whose token is the same as its name.
pub(crate) fn grant(name: &str) -> Grant {
    Grant {
        name: name.into(),
        digest: TokenDigest::of(name.as_bytes()),
        expires_at: None,
        limits: Limits {
            requests_per_second: 100_000,
            concurrent: 100,
        },
        building_blocks: BuildingBlock::ALL.into(),
        targets: Targets::default(),
        actor_types: Arc::default(),
        allow: [].into(),
        receives: true,
    }
}

impl HostedProxy {
    /// Starts the key port of the pod `pod`. It has not loaded its keys yet.
    pub(crate) fn start(
        pod: &str,
        daprd: SocketAddr,
        (location, protocol): (AppLocation, Protocol),
        forwarding: &Forwarding,
    ) -> Self {
        let settings = Settings {
            app_id: "orders".to_owned(),
            namespace: "shop".to_owned(),
            pod: pod.to_owned(),
            max_body: MAX_BODY,
            location,
            protocol,
        };
        let metrics = Metrics::default();
        let mut registry = Registry::default();
        metrics.register(&mut registry);
        let replicas = replicas(daprd, "", None, forwarding.forwarder.clone());
        let hosted = Hosted::new(settings, replicas, metrics);
        let listener = port(100);
        let (events, received) = unbounded_channel();
        let address = listener.address().unwrap();
        let keys = hosted.keys().clone();
        tokio::spawn(async move { keys.apply(UnboundedReceiverStream::new(received)).await });
        tokio::spawn(
            hosted
                .clone()
                .serve(listener, Authorization::Key, None, no_max_age()),
        );
        Self {
            hosted,
            address,
            events,
            registry,
        }
    }

    /// Replaces all keys. On the test's single thread, the change applies before the next request.
    pub(crate) fn set_keys(&self, grants: impl IntoIterator<Item = Grant>) {
        let all = grants
            .into_iter()
            .map(|grant| (grant.name.to_string(), Some(grant)));
        self.events.send(Event::Reset(all.collect())).unwrap();
    }

    pub(crate) fn metrics(&self) -> String {
        let mut text = String::new();
        encode(&mut text, &self.registry).unwrap();
        text
    }
}
