//! Sums the shares of an app's backlog over all replicas.

use std::{collections::HashMap, sync::Arc};

use futures::future::try_join_all;
use parking_lot::Mutex;
use tokio::sync::OnceCell;
use tonic::{Code, Status, transport::Channel};
use trilby_model::NamespacedName;
use trilby_proto::replicas::v1::{GetShareRequest, backlogs_client::BacklogsClient};
use trilby_scheduler_core::{
    Partition,
    backlog::{self, Share},
};

use super::api::own_share;
use crate::{
    inventory::Inventory,
    security::{Security, connect_to_replica},
    store::Hosts,
};

/// A client of all replicas, including this one.
#[derive(Debug)]
pub(crate) struct Collector {
    own_address: String,
    inventory: Inventory,
    hosts: Hosts,
    security: Option<Security>,
    /// The connection to each other replica, by address. Concurrent requests share one attempt to
    /// connect. A channel reconnects by itself.
    channels: Mutex<HashMap<String, Arc<OnceCell<Channel>>>>,
}

/// The reason why the sum could be too low.
#[derive(Debug, thiserror::Error)]
pub(super) enum Incomplete {
    #[error("the replicas do not agree on which of them owns which jobs")]
    Ownership,
    #[error("replica {0} runs Dapr's scheduler, which does not report a backlog")]
    Unsupported(String),
    #[error("replica {address} is unavailable: {message}")]
    Unavailable { address: String, message: String },
}

// === impl Collector ===

impl Collector {
    /// Creates the client for the replica that advertises `own_address`.
    pub(crate) fn new(
        own_address: String,
        inventory: Inventory,
        hosts: Hosts,
        security: Option<Security>,
    ) -> Self {
        Self {
            own_address,
            inventory,
            hosts,
            security,
            channels: Mutex::default(),
        }
    }

    /// Returns the backlog of `app`. The caller must set a deadline.
    pub(super) async fn total(&self, app: &NamespacedName) -> Result<u64, Incomplete> {
        let hosts = self.hosts.borrow().clone().ok_or(Incomplete::Ownership)?;
        self.channels
            .lock()
            .retain(|address, _| hosts.contains(address));
        let shares = try_join_all(hosts.iter().map(|address| self.share(address, app))).await?;
        backlog::total(&shares).ok_or(Incomplete::Ownership)
    }

    async fn share(&self, address: &str, app: &NamespacedName) -> Result<Share, Incomplete> {
        let share = if address == self.own_address {
            own_share(&self.inventory, app.clone()).await
        } else {
            self.remote_share(address, app).await
        };
        share.map_err(|status| match status.code() {
            Code::Unimplemented => Incomplete::Unsupported(address.to_owned()),
            _ => Incomplete::Unavailable {
                address: address.to_owned(),
                message: status.message().to_owned(),
            },
        })
    }

    async fn remote_share(&self, address: &str, app: &NamespacedName) -> Result<Share, Status> {
        let channel = Arc::clone(self.channels.lock().entry(address.to_owned()).or_default());
        let connect = || connect_to_replica(address, self.security.as_ref());
        let mut client = BacklogsClient::new(channel.get_or_try_init(connect).await?.clone());
        let request = GetShareRequest {
            namespace: app.namespace.to_string(),
            app_id: app.name.to_string(),
        };
        let response = client.get_share(request).await?.into_inner();
        Ok(Share {
            partition: Partition {
                index: response.partition_index,
                count: response.partition_count,
            },
            jobs: response.jobs,
            was_busy: response.was_busy,
        })
    }
}
