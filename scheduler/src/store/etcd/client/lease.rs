//! etcd leases, which show that a replica is alive. When the replica stops renewing its lease, etcd
//! deletes the keys that are attached to the lease.

use std::{pin::pin, time::Duration};

use futures::stream;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;
use trilby_proto::etcd::{
    KeyValue, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest,
    lease_client::LeaseClient,
};

use super::{Client, credentials::Authenticated};

/// Time to live of a lease. If a replica crashes, its jobs wait this long before another replica
/// takes over. Dapr uses 20 s.
const TTL: Duration = Duration::from_secs(10);
/// Delay before a failed renewal is retried. The retry must happen before the lease expires.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const REVOKE_TIMEOUT: Duration = Duration::from_secs(5);

/// An etcd lease.
#[derive(Debug)]
pub(crate) struct Lease {
    client: LeaseClient<Authenticated>,
    id: i64,
}

// === impl Lease ===

impl Lease {
    /// Creates a lease. Waits until etcd has a quorum.
    ///
    /// # Errors
    /// Returns an error if etcd rejects the request, for example during a `NOSPACE` alarm.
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

    /// Runs `work` with the ID of a new lease. Renews the lease while the work runs and revokes it
    /// afterward. The work continues if the lease is lost.
    ///
    /// # Errors
    /// Returns an error if etcd does not grant a lease, for example during a `NOSPACE` alarm.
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

    /// Returns the lease that `key` is attached to.
    pub(crate) fn of(etcd: &Client, key: &KeyValue) -> Self {
        Self {
            client: LeaseClient::new(etcd.channel.clone()),
            id: key.lease,
        }
    }

    /// Returns the lease ID, which is used to attach keys to the lease.
    pub(crate) fn id(&self) -> i64 {
        self.id
    }

    /// Keeps renewing the lease, and returns when the lease is lost. The lease is lost if it is
    /// revoked or no renewal succeeds within its TTL. Calls `renewed` with the remaining lifetime
    /// after each renewal.
    pub(crate) async fn lost(&self, renewed: impl Fn(Duration)) {
        let mut expiry = Instant::now() + TTL;
        while Instant::now() < expiry {
            let sent_at = Instant::now();
            match timeout(TTL / 3, self.renew()).await {
                Ok(Ok(true)) => {
                    expiry = sent_at + TTL;
                    renewed(expiry.saturating_duration_since(Instant::now()));
                    sleep(TTL / 3).await;
                    continue;
                }
                Ok(Ok(false)) => return,
                Ok(Err(status)) => tracing::warn!(%status, "failed to renew etcd lease"),
                Err(_) => tracing::warn!("failed to renew etcd lease: request timed out"),
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn renew(&self) -> Result<bool, Status> {
        let request = stream::iter([LeaseKeepAliveRequest { id: self.id }]);
        let mut client = self.client.clone();
        let mut responses = client.lease_keep_alive(request).await?.into_inner();
        let response = responses.message().await?;
        Ok(response.is_some_and(|response| response.ttl > 0))
    }

    /// Revokes the lease, so that other replicas do not have to wait for it to expire.
    pub(crate) async fn revoke(mut self) {
        let revoked = self.client.lease_revoke(LeaseRevokeRequest { id: self.id });
        if !matches!(timeout(REVOKE_TIMEOUT, revoked).await, Ok(Ok(_))) {
            tracing::warn!("failed to revoke etcd lease; it will expire within {TTL:?}");
        }
    }
}
