//! etcd leases, which show that a replica is alive. When the replica stops renewing its lease, etcd
//! deletes the keys that are attached to the lease.

use std::{future::ready, pin::pin, time::Duration};

use futures::{Stream, StreamExt, future::OptionFuture, stream};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout, timeout_at};
use tonic::{Code, Status};
use trilby_proto::etcd::{
    KeyValue, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest,
    lease_client::LeaseClient,
};

use super::{Client, credentials::Authenticated};

/// Time to live of a lease. If a replica crashes, its jobs wait this long before another replica
/// takes over. Dapr uses the same value. With slow disks, etcd can reject all renewals for over 10 s.
const TTL: Duration = Duration::from_secs(20);
/// Interval between renewals. It does not depend on their responses, which a slow disk delays.
const RENEW_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between attempts to revoke a lease. etcd loses a request if its leader changes.
const REVOKE_INTERVAL: Duration = Duration::from_secs(1);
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
            () = lease.lost(|| true, |_| {}) => return Ok(work.await),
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

    /// Keeps renewing the lease whenever `may_renew` returns true, and returns when the lease is lost.
    /// The lease is lost if it is revoked or no renewal succeeds within its TTL. Calls `renewed` with
    /// the remaining lifetime after each renewal.
    pub(crate) async fn lost(&self, may_renew: impl Fn() -> bool, renewed: impl Fn(Duration)) {
        let mut expiry = Instant::now() + TTL;
        let renew = || {
            let renewal = async { (Instant::now(), timeout(TTL, self.renew()).await) };
            OptionFuture::from(may_renew().then_some(renewal))
        };
        let mut renewals = pin!(overlapping(RENEW_INTERVAL, renew).filter_map(ready));
        while let Ok(Some((sent_at, result))) = timeout_at(expiry, renewals.next()).await {
            match result {
                Ok(Ok(true)) => {
                    expiry = expiry.max(sent_at + TTL);
                    renewed(expiry.saturating_duration_since(Instant::now()));
                }
                Ok(Ok(false)) => return,
                Ok(Err(status)) => tracing::warn!(%status, "failed to renew etcd lease"),
                Err(_) => tracing::warn!("failed to renew etcd lease: request timed out"),
            }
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
    pub(crate) async fn revoke(self) {
        let revoke = || {
            let mut client = self.client.clone();
            let request = LeaseRevokeRequest { id: self.id };
            async move { client.lease_revoke(request).await.err() }
        };
        let revoked = overlapping(REVOKE_INTERVAL, revoke)
            .any(|error| ready(error.is_none_or(|error| error.code() == Code::NotFound)));
        if timeout(REVOKE_TIMEOUT, revoked).await.is_err() {
            tracing::warn!("failed to revoke etcd lease; it will expire within {TTL:?}");
        }
    }
}

/// Starts a request now and after each `period`, without waiting for the earlier ones. Returns the
/// results as they arrive. The caller must limit the duration of the requests.
fn overlapping<F: Future>(
    period: Duration,
    mut request: impl FnMut() -> F,
) -> impl Stream<Item = F::Output> {
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let ticks = stream::poll_fn(move |context| ticks.poll_tick(context).map(Some));
    ticks.map(move |_| request()).buffer_unordered(usize::MAX)
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slow_responses_do_not_lower_the_rate_of_requests() {
        let start = Instant::now();
        let responses = overlapping(RENEW_INTERVAL, || sleep(Duration::from_secs(7)));
        let seconds = responses.map(|()| start.elapsed().as_secs()).take(3);
        assert_eq!(seconds.collect::<Vec<_>>().await, [7, 8, 9]);
    }
}
