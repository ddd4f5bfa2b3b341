//! Defragments etcd's database file, which releases its free pages to the file system.
//!
//! A member serves no requests while it defragments, so members take turns under a lock.

use std::time::Duration;

use tokio::time::timeout;
use tonic::{Code, Status};
use trilby_proto::etcd::{
    DefragmentRequest, MemberListRequest, MoveLeaderRequest, StatusRequest, StatusResponse,
    cluster_client::ClusterClient,
};

use crate::store::etcd::client::{Client, Lease};

const LOCK: &str = "trilby/defragmentation";
/// Maximum total time for acquiring the lock and defragmenting.
const TIMEOUT: Duration = Duration::from_mins(15);

/// Defragments the local etcd member, unless another member is being defragmented.
///
/// If etcd has no space for the lock, the member defragments without it. The cluster accepts no jobs
/// until every member is below its quota. The alarm does not reliably indicate this case, because the
/// smaller members keep disarming it.
///
/// # Errors
/// Returns an error if etcd has no quorum to grant the lock, or if the defragmentation fails, for
/// example because the volume is full.
pub(super) async fn defragment(etcd: &Client) -> Result<(), Status> {
    let attempt = async {
        match rewrite_under_lock(etcd).await {
            Err(status) if status.code() == Code::ResourceExhausted => rewrite(etcd).await,
            result => result,
        }
    };
    let finished = timeout(TIMEOUT, attempt).await;
    finished.map_err(|_| Status::deadline_exceeded("the defragmentation timed out"))?
}

async fn rewrite_under_lock(etcd: &Client) -> Result<(), Status> {
    Lease::scope(etcd, |lease| async move {
        let is_locked = etcd.create(LOCK.into(), lease.to_string().into(), lease);
        if is_locked.await? {
            resign_leadership(etcd).await?;
            rewrite(etcd).await?;
        }
        Ok(())
    })
    .await?
}

async fn rewrite(etcd: &Client) -> Result<(), Status> {
    tracing::info!("defragmenting etcd");
    match etcd.maintenance().defragment(DefragmentRequest {}).await {
        // etcd keeps defragmenting after the request times out, and responds again when it is done.
        Err(error) if error.code() == Code::Cancelled => status(etcd).await.map(drop),
        result => result.map(drop),
    }
}

/// Transfers Raft leadership to another etcd member if the local member is the leader. A leader
/// cannot renew the replicas' leases while it defragments.
async fn resign_leadership(etcd: &Client) -> Result<(), Status> {
    let status = status(etcd).await?;
    let own = status.header.unwrap_or_default().member_id;
    if status.leader != own {
        return Ok(());
    }
    let mut cluster = ClusterClient::new(etcd.channel.clone());
    let members = cluster.member_list(MemberListRequest::default()).await?;
    for member in members.into_inner().members {
        let request = MoveLeaderRequest {
            target_id: member.id,
        };
        if member.id == own {
            continue;
        }
        match etcd.maintenance().move_leader(request).await {
            Ok(_) => break,
            Err(status) => {
                tracing::debug!(member = member.name, %status, "failed to move the etcd leader");
            }
        }
    }
    Ok(())
}

async fn status(etcd: &Client) -> Result<StatusResponse, Status> {
    etcd.retry(|| async { etcd.maintenance().status(StatusRequest {}).await })
        .await
}
