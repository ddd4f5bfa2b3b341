//! The state that the listeners and all layers of their stacks share.

use std::{net::IpAddr, sync::Arc};

use trilby_net::Quota;

use super::{keys::Keys, peers::Peers, settings::Settings};
use crate::{forwarder::Forwarder, metrics::Metrics, replicas::Replicas};

/// Maximum number of connections from one client address. It is high, because all clients behind a
/// Gateway share its address. The limits of each key apply in addition.
const MAX_CONNECTIONS: usize = 4_096;

/// Maximum number of streams on one connection. It exceeds the largest `spec.limits.concurrent`, so
/// that calls which wait for workflows leave room for the results of those workflows.
pub(super) const MAX_STREAMS: u32 = 1_250;

/// Serves clients that use API keys or port forwarding.
#[derive(Debug)]
pub struct Hosted {
    pub(super) settings: Settings,
    pub(super) keys: Arc<Keys>,
    pub(super) peers: Arc<Peers>,
    pub(super) forwarder: Arc<Forwarder>,
    pub(super) connections: Quota<IpAddr>,
    /// Bytes of the messages that are held for a check, by the name of their key.
    pub(super) buffers: Quota<Arc<str>>,
    pub(super) replicas: Arc<Replicas>,
    pub(super) metrics: Metrics,
}

impl Hosted {
    /// Creates the server. It rejects all keys until [`Self::keys`] has been loaded.
    pub fn new(settings: Settings, replicas: Arc<Replicas>, metrics: Metrics) -> Arc<Self> {
        Arc::new(Self {
            keys: Keys::new(
                replicas.upstream().clone(),
                replicas.forwarder().report().clone(),
                metrics.keys.clone(),
            ),
            peers: Arc::default(),
            connections: Quota::new(MAX_CONNECTIONS),
            buffers: Quota::new(settings.max_body.min(1 << 30) * 2),
            settings,
            forwarder: replicas.forwarder().clone(),
            replicas,
            metrics,
        })
    }

    /// Returns the keys that the server accepts.
    pub fn keys(&self) -> &Arc<Keys> {
        &self.keys
    }

    /// Returns the instance's pods, as the server reports them to connected clients.
    pub fn peers(&self) -> &Arc<Peers> {
        &self.peers
    }
}
