//! How a replica that lost its data gets it back: another one has etcd's cluster expect it as a new member.

use std::{path::PathBuf, time::Duration};

use futures::future::join_all;
use identity::{Identity, Peer, channel, tls};
use process::Backoff;
use proto::replicas::v1::{
    JoinRequest, JoinResponse,
    replicas_client::ReplicasClient,
    replicas_server::{Replicas, ReplicasServer},
};
use tokio::time::timeout;
use tonic::{Code, Request, Response, Status};

use crate::{
    etcd::{self, Client, data_dir},
    flags::Flags,
    security::Security,
};

/// Longer than the other one asks its etcd.
const TIMEOUT: Duration = Duration::from_secs(20);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Between the attempts to learn how to start.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(5)];

/// The rpc, for replicas alone.
#[derive(Debug)]
pub(crate) struct ReplicasApi {
    etcd: Client,
    identity: Identity,
    data_dir: PathBuf,
    /// As `--etcd-initial-cluster` has them.
    members: Vec<String>,
}

/// A replica that has to ask the others if it has no data.
#[derive(Debug)]
pub(crate) struct Joiner {
    /// Where its etcd will be.
    pub(crate) peer_url: String,
    /// The other replicas, as host:port of their rpcs.
    pub(crate) others: Vec<String>,
    pub(crate) security: Security,
}

// === impl ReplicasApi ===

impl ReplicasApi {
    /// The service of a replica with this etcd and identity.
    pub(crate) fn server(etcd: Client, security: &Security, flags: &Flags) -> ReplicasServer<Self> {
        ReplicasServer::new(Self {
            etcd,
            identity: security.identity.clone(),
            data_dir: data_dir::path(flags),
            members: flags.etcd.etcd_initial_cluster.clone(),
        })
    }

    fn authorize<T>(&self, request: &Request<T>) -> Result<(), Status> {
        let own = self.identity.current();
        let caller = request.extensions().get::<Peer>().and_then(Peer::spiffe_id);
        let is_replica = own.is_some_and(|own| caller == Some(own.spiffe_id()));
        let refused = || Status::permission_denied("only replicas of the scheduler may join");
        is_replica.then_some(()).ok_or_else(refused)
    }
}

#[tonic::async_trait]
impl Replicas for ReplicasApi {
    async fn join(&self, request: Request<JoinRequest>) -> Result<Response<JoinResponse>, Status> {
        self.authorize(&request)?;
        let is_new = data_dir::is_new(&self.data_dir)?;
        let peer_url = &request.get_ref().peer_url;
        let admitted = async || etcd::admit(&self.etcd, &self.members, peer_url).await;
        let is_existing = !is_new && admitted().await.map_err(|status| not_now(&status))?;
        Ok(Response::new(JoinResponse { is_existing }))
    }
}

// === impl Joiner ===

impl Joiner {
    /// Whether the cluster has data. Waits until another replica knows: there is no quorum without one,
    /// and a member that started anew beside its own former votes could undo what was decided.
    pub(crate) async fn joins_existing(&self) -> bool {
        let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
        loop {
            let answers = join_all(self.others.iter().map(|address| self.ask(address))).await;
            if let Some(is_existing) = decide(&answers) {
                return is_existing;
            }
            backoff.wait().await;
        }
    }

    async fn ask(&self, address: &str) -> Result<bool, Status> {
        let asked = timeout(TIMEOUT, self.ask_once(address)).await;
        match asked.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer in time"))) {
            // Dapr's scheduler: etcd decides alone.
            Err(status) if status.code() == Code::Unimplemented => Ok(false),
            Err(status) => {
                let reason = status.message();
                tracing::info!(
                    address,
                    reason,
                    "waiting for another replica to say if there is data"
                );
                Err(status)
            }
            answer => answer,
        }
    }

    async fn ask_once(&self, address: &str) -> Result<bool, Status> {
        let Security { identity, anchors } = &self.security;
        let own = identity
            .current()
            .ok_or_else(|| Status::unavailable("no certificate"))?;
        let tls = tls::client(Some(identity), anchors, own.spiffe_id().clone());
        let tls = tls.map_err(|error| Status::internal(error.to_string()))?;
        let channel = channel(address, Some(tls), CONNECT_TIMEOUT).await;
        let channel = channel.map_err(|error| Status::unavailable(error.to_string()))?;
        let peer_url = self.peer_url.clone();
        let mut replica = ReplicasClient::new(channel);
        let answer = replica.join(JoinRequest { peer_url }).await?;
        Ok(answer.into_inner().is_existing)
    }
}

/// Says that this replica has data, unlike one that can't be reached.
fn not_now(status: &Status) -> Status {
    Status::failed_precondition(format!(
        "etcd can't take a member back now: {}",
        status.message()
    ))
}

/// What the answers of the others mean: one that has data knows, and is waited for.
fn decide(answers: &[Result<bool, Status>]) -> Option<bool> {
    let has_data = answers.iter().any(|answer| matches!(answer, Ok(true)));
    let is_waited_for = |answer: &Result<bool, Status>| matches!(answer, Err(status) if status.code() != Code::Unavailable);
    let is_new = answers.iter().any(Result::is_ok) && !answers.iter().any(is_waited_for);
    (has_data || is_new).then_some(has_data)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn unreachable() -> Result<bool, Status> {
        Err(Status::unavailable(""))
    }

    #[rstest]
    #[case::nobody_answers([unreachable(), unreachable()], None)]
    #[case::all_are_new([Ok(false), Ok(false)], Some(false))]
    #[case::one_is_new_and_one_is_away([Ok(false), unreachable()], Some(false))]
    #[case::one_has_data([Ok(false), Ok(true)], Some(true))]
    #[case::one_has_data_and_no_quorum([Ok(false), Err(not_now(&Status::unavailable("")))], None)]
    fn starts_as_those_with_data_say(
        #[case] answers: [Result<bool, Status>; 2],
        #[case] expected: Option<bool>,
    ) {
        assert_eq!(decide(&answers), expected);
    }

    #[tokio::test]
    async fn only_replicas_may_ask() {
        let etcd = Client::new(
            &["127.0.0.1:1".to_owned()],
            etcd::Credentials::default(),
            None,
        );
        let api = ReplicasApi {
            etcd: etcd.unwrap(),
            identity: Identity::empty(),
            data_dir: PathBuf::new(),
            members: Vec::new(),
        };
        let mut request = Request::new(JoinRequest::default());
        let app = "spiffe://cluster.local/ns/default/app".parse().unwrap();
        let peer = Peer::new(([127, 0, 0, 1], 1).into(), Some(app));
        request.extensions_mut().insert(peer);
        assert_eq!(
            api.join(request).await.unwrap_err().code(),
            Code::PermissionDenied
        );
    }
}
