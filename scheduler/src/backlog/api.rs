//! The gRPC API through which a replica reports its share of an app's backlog to other replicas.

use tonic::{Request, Response, Status};
use trilby_model::NamespacedName;
use trilby_proto::replicas::v1::{GetShareRequest, GetShareResponse, backlogs_server::Backlogs};
use trilby_scheduler_core::backlog::Share;

use crate::{inventory::Inventory, security::Security};

/// Serves this replica's share of each app's backlog.
#[derive(Debug)]
pub(crate) struct BacklogApi {
    inventory: Inventory,
    /// Not set if mTLS is disabled. Every client can then list the jobs of every app anyway.
    security: Option<Security>,
}

/// Returns this replica's share of an app's backlog.
///
/// # Errors
/// Fails with `UNAVAILABLE` if the count could be too low.
pub(super) async fn own_share(inventory: &Inventory, app: NamespacedName) -> Result<Share, Status> {
    let share = inventory.backlog(app).await;
    share.ok_or_else(|| Status::unavailable("it has no quorum, or is loading or catching up"))
}

// === impl BacklogApi ===

impl BacklogApi {
    pub(crate) fn new(inventory: Inventory, security: Option<Security>) -> Self {
        Self {
            inventory,
            security,
        }
    }
}

#[tonic::async_trait]
impl Backlogs for BacklogApi {
    async fn get_share(
        &self,
        request: Request<GetShareRequest>,
    ) -> Result<Response<GetShareResponse>, Status> {
        if let Some(security) = &self.security {
            security.authorize_replica(&request)?;
        }
        let GetShareRequest { namespace, app_id } = request.get_ref();
        let share = own_share(&self.inventory, NamespacedName::new(namespace, app_id)).await?;
        Ok(Response::new(GetShareResponse {
            partition_index: share.partition.index,
            partition_count: share.partition.count,
            jobs: share.jobs,
            was_busy: share.was_busy,
        }))
    }
}
