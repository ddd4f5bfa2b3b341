//! The gRPC API that scheduler replicas call on each other.

use std::{path::PathBuf, sync::atomic::Ordering};

use jiff::Timestamp;
use tonic::{Request, Response, Status};
use trilby_proto::{
    backup::v1::ReplicaReport,
    replicas::v1::{
        InspectRequest, JoinRequest, JoinResponse, ListPeersRequest, ListPeersResponse,
        replicas_server::Replicas,
    },
};

use super::{Recovery, Topology};
use crate::store::etcd::{
    client::{Client, Members},
    flags::Settings,
    server::{data_dir, last_quorum, origin},
};

/// Serves the RPCs that only other replicas may call.
#[derive(Clone, Debug)]
pub(crate) struct ReplicasApi {
    topology: Topology,
    pub(crate) recovery: Recovery,
    members: Members,
    data_dir: PathBuf,
}

// === impl ReplicasApi ===

impl ReplicasApi {
    /// Creates the gRPC service. `etcd` is the client for this replica's etcd member.
    pub(crate) fn new(
        etcd: Client,
        topology: Topology,
        recovery: Recovery,
        settings: &Settings,
    ) -> Self {
        Self {
            members: Members::new(etcd, topology.events.clone()),
            recovery,
            topology,
            data_dir: data_dir::path(settings),
        }
    }

    /// Returns the name of the joining replica if that replica should be an etcd member. Otherwise
    /// rejects the request. This prevents a deliberately removed replica from rejoining while it is
    /// still running.
    async fn desired_name(&self, request: &JoinRequest) -> Result<String, Status> {
        let url = &request.peer_url;
        let listed = self.topology.peers().find(|peer| peer.url == *url);
        let name = listed.map_or(&request.name, |peer| &peer.name);
        if let Some(stateful_set) = &self.topology.stateful_set
            && let Ok(Some(pods)) = stateful_set.desired_pods().await
        {
            let surplus = || Status::not_found(format!("the StatefulSet has no pod {name}"));
            return pods
                .contains(name)
                .then(|| name.clone())
                .ok_or_else(surplus);
        }
        let remedy = || format!("restart this replica with {url} among its members");
        let name = listed.map(|peer| peer.name.clone());
        name.ok_or_else(|| Status::not_found(remedy()))
    }
}

#[tonic::async_trait]
impl Replicas for ReplicasApi {
    async fn join(&self, request: Request<JoinRequest>) -> Result<Response<JoinResponse>, Status> {
        self.topology.security.authorize_replica(&request)?;
        let origin = origin::read(&self.data_dir)?;
        let is_existing = origin.is_some();
        let members = if is_existing {
            let name = self.desired_name(request.get_ref()).await?;
            let admitted = self.members.admit(&name, &request.get_ref().peer_url);
            admitted.await.map_err(|status| admission_error(&status))?
        } else {
            self.topology.entries()
        };
        Ok(Response::new(JoinResponse {
            is_existing,
            members,
            origin: origin.unwrap_or_default(),
        }))
    }

    async fn list_peers(
        &self,
        request: Request<ListPeersRequest>,
    ) -> Result<Response<ListPeersResponse>, Status> {
        self.topology.security.authorize_replica(&request)?;
        Ok(Response::new(ListPeersResponse {
            peers: self.topology.entries(),
            origin: origin::read(&self.data_dir)?,
            last_quorum: last_quorum::read(&self.data_dir).map(Timestamp::as_second),
            runs_etcd: self.topology.runs_etcd.load(Ordering::Relaxed),
        }))
    }

    async fn inspect(
        &self,
        request: Request<InspectRequest>,
    ) -> Result<Response<ReplicaReport>, Status> {
        self.topology.security.authorize_replica(&request)?;
        Ok(Response::new(self.recovery.inspect().await))
    }
}

/// Converts an etcd error to `FAILED_PRECONDITION`. The caller must not mistake etcd's status code
/// for a statement about this replica.
fn admission_error(status: &Status) -> Status {
    Status::failed_precondition(format!(
        "etcd cannot add a member now: {}",
        status.message()
    ))
}
