//! Determines how a replica without data starts its etcd.

use std::time::Duration;

use tokio::time::{Instant, timeout};
use tonic::{Code, Status};
use trilby_proto::replicas::v1::{JoinRequest, JoinResponse};
use trilby_runtime::Backoff;

use super::Topology;
use crate::store::etcd::{
    client::report_failure,
    server::{Peer, origin},
};

/// Timeout for a join request. The other replica calls the Kubernetes API server and its own etcd
/// before it answers. This timeout is therefore longer than the timeouts of those calls.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Minimum and maximum backoff before the join request is sent to the other replicas again.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(2)];
/// How long a replica waits for the others before it reports a failure.
const REPORT_FAILURE_AFTER: Duration = Duration::from_mins(2);

/// How a replica without data starts its etcd.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Start {
    /// The members of the existing cluster as `name=URL` entries, or `None` if this replica is to
    /// create a new cluster with the others.
    pub(crate) members: Option<Vec<String>>,
    /// The [`origin`] of the cluster.
    pub(crate) origin: String,
}

/// The conclusion drawn from another replica's response to a join request.
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    /// The cluster has data and expects this replica.
    Join(Start),
    /// The other replica has no data either, and would create the same cluster.
    Create,
    /// No decision is possible yet. Holds the reason.
    Wait(String),
}

// === impl Topology ===

impl Topology {
    /// Asks the other replicas whether a cluster exists.
    ///
    /// Waits without a deadline, because an unreachable replica may hold all jobs. A cluster is
    /// created only if all other replicas confirm that they have no data.
    pub(crate) async fn join(&self) -> Start {
        if self.others.is_empty() {
            return Start {
                members: None,
                origin: origin::generate(),
            };
        }
        let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
        let mut reported = Instant::now();
        let mut logged = String::new();
        loop {
            let reasons = match self.ask_all().await {
                Verdict::Join(start) => return start,
                Verdict::Create => return Start::default(),
                Verdict::Wait(reasons) => reasons,
            };
            if reported.elapsed() > REPORT_FAILURE_AFTER {
                let note = format!(
                    "failed to join the etcd cluster; retrying: {reasons}; if most replicas have \
                     lost their data, run `trilby scheduler recover`"
                );
                report_failure(&self.events, note);
                reported = Instant::now();
            } else if reasons != logged {
                tracing::info!(reasons, "waiting to join the etcd cluster");
            }
            logged = reasons;
            backoff.wait().await;
        }
    }

    /// Sends a join request to one replica at a time, because etcd drops concurrent membership
    /// changes.
    async fn ask_all(&self) -> Verdict {
        let mut reasons = Vec::new();
        for peer in &self.others {
            let response = timeout(TIMEOUT, self.ask(peer)).await;
            let response = response.unwrap_or_else(|_| Err(Status::deadline_exceeded("timed out")));
            match verdict(response, &self.entries()) {
                Verdict::Join(start) => return Verdict::Join(start),
                Verdict::Create => {}
                Verdict::Wait(reason) => reasons.push(format!("{}: {reason}", peer.name)),
            }
        }
        if reasons.is_empty() {
            return Verdict::Create;
        }
        Verdict::Wait(reasons.join("; "))
    }

    async fn ask(&self, peer: &Peer) -> Result<JoinResponse, Status> {
        let request = JoinRequest {
            peer_url: self.own.url.clone(),
            name: self.own.name.clone(),
        };
        let response = self.connect(&peer.host).await?.join(request).await?;
        Ok(response.into_inner())
    }
}

/// Interprets the response to a join request. `configured` is this replica's own list of etcd
/// members.
fn verdict(response: Result<JoinResponse, Status>, configured: &[String]) -> Verdict {
    match response {
        Ok(response) => match (response.is_existing, response.members) {
            (true, members) => Verdict::Join(Start {
                members: Some(members),
                origin: response.origin,
            }),
            (false, members) if members == configured => Verdict::Create,
            (false, members) => Verdict::Wait(format!(
                "it is configured with other peers: {}",
                members.join(",")
            )),
        },
        // Dapr's scheduler does not have this RPC. Its etcd rejects a member that has run before.
        Err(status) if status.code() == Code::Unimplemented => Verdict::Create,
        Err(status) => Verdict::Wait(status.message().to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn list(entries: &str) -> Vec<String> {
        entries.split_whitespace().map(str::to_owned).collect()
    }

    #[rstest]
    #[case::has_data(true, "a b", Verdict::Join(Start { members: Some(list("a b")), origin: "x".into() }))]
    #[case::new(false, "a b c", Verdict::Create)]
    #[case::creates_another_cluster(
        false, "a", Verdict::Wait("it is configured with other peers: a".into()))]
    fn a_response_decides_how_to_start(
        #[case] is_existing: bool,
        #[case] members: &str,
        #[case] expected: Verdict,
    ) {
        let response = JoinResponse {
            is_existing,
            members: list(members),
            origin: "x".into(),
        };
        assert_eq!(verdict(Ok(response), &list("a b c")), expected);
    }

    #[rstest]
    #[case::unreachable(Code::Unavailable, Verdict::Wait(String::new()))]
    #[case::no_quorum(Code::FailedPrecondition, Verdict::Wait(String::new()))]
    #[case::dapr(Code::Unimplemented, Verdict::Create)]
    fn waits_for_replica_that_may_have_data(#[case] code: Code, #[case] expected: Verdict) {
        assert_eq!(verdict(Err(Status::new(code, "")), &list("a")), expected);
    }
}
