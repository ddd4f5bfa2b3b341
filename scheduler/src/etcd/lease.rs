//! The lease that says that a replica lives: what is attached to it goes when the replica does.

use std::{pin::pin, time::Duration};

use futures::stream;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;
use trilby_proto::etcd::{
    KeyValue, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest,
    lease_client::LeaseClient,
};

use super::{Client, credentials::Authenticated};

/// If a replica dies without a word, its jobs wait this long for another. Dapr has 20 s.
const TTL: Duration = Duration::from_secs(10);
/// After a renewal that failed: the next one has to come while the lease lasts.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const REVOKE_TIMEOUT: Duration = Duration::from_secs(5);

/// A lease of etcd.
#[derive(Debug)]
pub(crate) struct Lease {
    client: LeaseClient<Authenticated>,
    id: i64,
}

// === impl Lease ===

impl Lease {
    /// A new one; waits until etcd has a quorum.
    ///
    /// # Errors
    /// As etcd says.
    pub(crate) async fn grant(etcd: &Client) -> Result<Self, Status> {
        let client = LeaseClient::new(etcd.channel.clone());
        let request = LeaseGrantRequest {
            ttl: TTL.as_secs().cast_signed(),
            id: 0,
        };
        let grant = || {
            let mut client = client.clone();
            async move { client.lease_grant(request).await }
        };
        let lease = etcd.retry(grant).await?;
        Ok(Self {
            client,
            id: lease.id,
        })
    }

    /// Runs `work` with the ID of a new lease, renews the lease meanwhile, and then revokes it.
    /// The work continues if the lease is lost.
    ///
    /// # Errors
    /// If etcd refuses to grant a lease, for example under its `NOSPACE` alarm.
    pub(crate) async fn scope<F: Future>(
        etcd: &Client,
        work: impl FnOnce(i64) -> F,
    ) -> Result<F::Output, Status> {
        let lease = Self::grant(etcd).await?;
        let mut work = pin!(work(lease.id));
        let output = tokio::select! {
            output = &mut work => output,
            () = lease.lost(|_| {}) => return Ok(work.await),
        };
        lease.revoke().await;
        Ok(output)
    }

    /// The one that a key goes with.
    pub(crate) fn of(etcd: &Client, key: &KeyValue) -> Self {
        Self {
            client: LeaseClient::new(etcd.channel.clone()),
            id: key.lease,
        }
    }

    /// What keys name it by.
    pub(crate) fn id(&self) -> i64 {
        self.id
    }

    /// Keeps it alive until it is lost: revoked by others, or without an answer for its whole time. Tells
    /// `renewed` each time how long it lasts.
    pub(crate) async fn lost(&self, renewed: impl Fn(Duration)) {
        let mut end = Instant::now() + TTL;
        while Instant::now() < end {
            let asked = Instant::now();
            match timeout(TTL / 3, self.renew()).await {
                Ok(Ok(true)) => {
                    end = asked + TTL;
                    renewed(end.saturating_duration_since(Instant::now()));
                    sleep(TTL / 3).await;
                    continue;
                }
                Ok(Ok(false)) => return,
                Ok(Err(status)) => tracing::warn!(%status, "the lease was not renewed"),
                Err(_) => tracing::warn!("the lease was not renewed in time"),
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn renew(&self) -> Result<bool, Status> {
        let request = stream::iter([LeaseKeepAliveRequest { id: self.id }]);
        let mut client = self.client.clone();
        let mut answers = client.lease_keep_alive(request).await?.into_inner();
        let answer = answers.message().await?;
        Ok(answer.is_some_and(|answer| answer.ttl > 0))
    }

    /// Ends it, so that others need not wait for that.
    pub(crate) async fn revoke(mut self) {
        let revoked = self.client.lease_revoke(LeaseRevokeRequest { id: self.id });
        if !matches!(timeout(REVOKE_TIMEOUT, revoked).await, Ok(Ok(_))) {
            tracing::warn!("the lease was not revoked; it ends by itself within {TTL:?}");
        }
    }
}
