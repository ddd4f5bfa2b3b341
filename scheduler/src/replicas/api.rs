//! The RPCs between replicas.

use std::path::PathBuf;

use tonic::{Request, Response, Status};
use trilby_identity::Identity;
use trilby_net::Peer;
use trilby_proto::replicas::v1::{
    JoinRequest, JoinResponse, ListPeersRequest, ListPeersResponse,
    replicas_server::{Replicas, ReplicasServer},
};

use super::Topology;
use crate::{
    etcd::{Client, Members, data_dir},
    flags::Flags,
};

/// Serves the RPCs that only other replicas may call.
#[derive(Debug)]
pub(crate) struct ReplicasApi {
    topology: Topology,
    members: Members,
    data_dir: PathBuf,
}

// === impl ReplicasApi ===

impl ReplicasApi {
    /// Returns the service of the replica that runs this etcd.
    pub(crate) fn server(etcd: Client, topology: Topology, flags: &Flags) -> ReplicasServer<Self> {
        ReplicasServer::new(Self {
            members: Members::new(etcd, topology.events.clone()),
            topology,
            data_dir: data_dir::path(flags),
        })
    }

    /// Returns the name of the joining replica if it is meant to be a member. A replica that was
    /// removed on purpose is refused, so that it cannot join again while it still runs.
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
        authorize(&self.topology.security.identity, &request)?;
        let is_existing = !data_dir::is_new(&self.data_dir)?;
        let members = if is_existing {
            let name = self.desired_name(request.get_ref()).await?;
            let admitted = self.members.admit(&name, &request.get_ref().peer_url);
            admitted.await.map_err(|status| not_now(&status))?
        } else {
            self.topology.entries()
        };
        Ok(Response::new(JoinResponse {
            is_existing,
            members,
        }))
    }

    async fn list_peers(
        &self,
        request: Request<ListPeersRequest>,
    ) -> Result<Response<ListPeersResponse>, Status> {
        authorize(&self.topology.security.identity, &request)?;
        let peers = self.topology.entries();
        Ok(Response::new(ListPeersResponse { peers }))
    }
}

fn authorize<T>(identity: &Identity, request: &Request<T>) -> Result<(), Status> {
    let own = identity.current();
    let caller = request.extensions().get::<Peer>().and_then(Peer::spiffe_id);
    let is_replica = own.is_some_and(|own| caller == Some(own.spiffe_id()));
    let refused = || Status::permission_denied("only replicas of the scheduler may join");
    is_replica.then_some(()).ok_or_else(refused)
}

/// Replaces etcd's code: replicas of earlier releases read `UNAVAILABLE` as "may have no data".
fn not_now(status: &Status) -> Status {
    Status::failed_precondition(format!(
        "etcd cannot add a member now: {}",
        status.message()
    ))
}
