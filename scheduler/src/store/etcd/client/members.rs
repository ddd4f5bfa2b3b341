//! Reads and changes the member list of the etcd cluster.

use std::time::Duration;

use tokio::time::sleep;
use tonic::{Request, Status};
use trilby_diagnostics::Reason;
use trilby_k8s::PodEvents;
use trilby_proto::etcd::{
    Member, MemberAddRequest, MemberListRequest, MemberPromoteRequest, MemberRemoveRequest,
    RangeRequest, StatusRequest, cluster_client::ClusterClient, kv_client::KvClient,
};
use trilby_scheduler_core::etcd::keys::LEADERSHIP;

use super::{Client, credentials::Authenticated, request::end};

/// The timeout of each request. Without a quorum, etcd does not respond.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Polling interval while waiting for a starting etcd member to become a voter.
const VOTER_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The `action` field of all Kubernetes Events about etcd members.
const ACTION: &str = "Scale";

/// A handle that reads and changes the etcd cluster's member list through the local etcd. Changes
/// are logged and published as Kubernetes Events.
///
/// No request is retried. All requests fail while the local etcd is down or is a learner.
#[derive(Clone, Debug)]
pub(crate) struct Members {
    etcd: Client,
    events: PodEvents,
}

/// The change to etcd's member list that lets a replica without data start its etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Admission {
    /// No change is needed. The cluster already has a member at this URL, and that member has never
    /// started.
    Expected,
    /// Add a learner.
    Add,
    /// Remove the member with this index and add a learner. The old member has lost its data or has
    /// moved.
    Replace(usize),
}

// === impl Members ===

impl Members {
    /// Returns the members of the cluster that `etcd` belongs to.
    pub(crate) fn new(etcd: Client, events: PodEvents) -> Self {
        Self { etcd, events }
    }

    /// Returns the members known to the local etcd. This needs no quorum, so the result can be
    /// stale.
    pub(crate) async fn list(&self) -> Result<Vec<Member>, Status> {
        self.read(false).await
    }

    /// Returns the member ID of the leader, if the local etcd knows one.
    pub(crate) async fn leader(&self) -> Option<u64> {
        let status = self
            .etcd
            .maintenance()
            .status(with_timeout(StatusRequest {}))
            .await;
        let status =
            status.inspect_err(|status| tracing::debug!(%status, "failed to read the etcd leader"));
        let leader = status.ok()?.get_ref().leader;
        (leader != 0).then_some(leader)
    }

    /// Returns the IDs of the replicas that currently take part in firing jobs.
    pub(crate) async fn active_replicas(&self) -> Result<Vec<String>, Status> {
        let request = with_timeout(RangeRequest {
            key: LEADERSHIP.into(),
            range_end: end(LEADERSHIP),
            keys_only: true,
            ..RangeRequest::default()
        });
        let mut client = KvClient::new(self.etcd.channel.clone());
        let keys = client.range(request).await?.into_inner().kvs;
        let ids = keys
            .iter()
            .filter_map(|found| found.key.strip_prefix(LEADERSHIP.as_bytes()));
        Ok(ids.map(|id| String::from_utf8_lossy(id).into()).collect())
    }

    /// Prepares the cluster for a joining replica that has no data. Returns the `name=URL` entries
    /// for the `--initial-cluster` flag of that replica's etcd.
    ///
    /// The replica is added as a learner, so the quorum does not depend on whether the replica
    /// starts.
    ///
    /// # Errors
    /// Returns an error if there is no quorum, another learner is still catching up, or a voting
    /// member has been unreachable during the last 5 s.
    pub(crate) async fn admit(&self, name: &str, url: &str) -> Result<Vec<String>, Status> {
        let mut members = self.read(true).await?;
        let admission = admission(&members, name, url);
        if let Admission::Replace(index) = admission {
            let why = "it has lost its data or changed its address";
            self.remove(&members[index], why).await?;
        }
        if admission != Admission::Expected {
            members = self.add_learner(name, url).await?;
        }
        Ok(initial_cluster(&members, name, url))
    }

    /// Makes a learner a voting member.
    ///
    /// # Errors
    /// Returns an error if the learner has not caught up with the leader or there is no quorum.
    pub(crate) async fn promote(&self, learner: &Member) -> Result<(), Status> {
        let request = with_timeout(MemberPromoteRequest { id: learner.id });
        self.cluster().member_promote(request).await?;
        let note = format!("promoted etcd learner {} to a voter", label(learner));
        self.report(Reason::EtcdMemberPromoted, note);
        Ok(())
    }

    /// Removes a member. `why` is the cause to include in the log line and the Event.
    ///
    /// # Errors
    /// Returns an error if there is no quorum or the remaining members would not have one.
    pub(crate) async fn remove(&self, member: &Member, why: &str) -> Result<(), Status> {
        let request = with_timeout(MemberRemoveRequest { id: member.id });
        self.cluster().member_remove(request).await?;
        let note = format!("removed etcd member {}: {why}", label(member));
        self.report(Reason::EtcdMemberRemoved, note);
        Ok(())
    }

    async fn add_learner(&self, name: &str, url: &str) -> Result<Vec<Member>, Status> {
        let request = with_timeout(MemberAddRequest {
            peer_ur_ls: vec![url.to_owned()],
            is_learner: true,
        });
        let added = self.cluster().member_add(request).await?;
        self.report(
            Reason::EtcdMemberAdded,
            format!("added etcd learner {name}"),
        );
        Ok(added.into_inner().members)
    }

    async fn read(&self, linearizable: bool) -> Result<Vec<Member>, Status> {
        let request = with_timeout(MemberListRequest { linearizable });
        let listed = self.cluster().member_list(request).await;
        let listed = listed
            .inspect_err(|status| tracing::debug!(%status, "failed to list the etcd members"));
        Ok(listed?.into_inner().members)
    }

    fn cluster(&self) -> ClusterClient<Authenticated> {
        ClusterClient::new(self.etcd.channel.clone())
    }

    fn report(&self, reason: Reason, note: String) {
        tracing::info!("{note}");
        self.events.publish(ACTION, reason, note);
    }
}

/// Logs a warning and publishes an Event about a membership change that failed or is overdue.
pub(crate) fn report_failure(events: &PodEvents, note: String) {
    tracing::warn!("{note}");
    events.publish(ACTION, Reason::EtcdMemberChangeFailed, note);
}

/// Waits until the local etcd is a voting member rather than a learner. A learner cannot serve
/// jobs, and a rolling update must not count a learner toward the quorum. If the local etcd does
/// not catch up with the leader, another replica removes it from the cluster.
pub(crate) async fn wait_until_voter(etcd: &Client) {
    loop {
        let status = etcd
            .maintenance()
            .status(with_timeout(StatusRequest {}))
            .await;
        match status {
            Ok(status) if !status.get_ref().is_learner => return,
            Ok(_) => tracing::debug!("this etcd member is still a learner"),
            Err(status) => tracing::debug!(%status, "failed to read the status of etcd"),
        }
        sleep(VOTER_POLL_INTERVAL).await;
    }
}

/// Returns the name of a member, or its URL if it has never started and therefore has no name.
pub(crate) fn label(member: &Member) -> String {
    if member.name.is_empty() {
        return member.peer_ur_ls.join(",");
    }
    member.name.clone()
}

/// Returns true if the etcd member has started at least once. This is detected from its client
/// URLs, which a member publishes when it starts.
pub(crate) fn has_started(member: &Member) -> bool {
    !member.client_ur_ls.is_empty()
}

/// Returns true if the member has this peer URL.
pub(crate) fn is_at(member: &Member, url: &str) -> bool {
    member.peer_ur_ls.iter().any(|own| own == url)
}

fn with_timeout<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(TIMEOUT);
    request
}

fn admission(members: &[Member], name: &str, url: &str) -> Admission {
    let at_url = members.iter().position(|member| is_at(member, url));
    let named = members.iter().position(|member| member.name == name);
    match at_url {
        Some(index) if !has_started(&members[index]) => Admission::Expected,
        _ => at_url.or(named).map_or(Admission::Add, Admission::Replace),
    }
}

/// Returns the `--initial-cluster` entries for a joining member. etcd joins only if the list has
/// exactly the URLs of the cluster's members. The joining member's name must be correct. The other
/// names only have to be distinct.
fn initial_cluster(members: &[Member], name: &str, url: &str) -> Vec<String> {
    let entries = members.iter().flat_map(|member| {
        let name = if is_at(member, url) {
            name.to_owned()
        } else {
            format!("{:x}", member.id)
        };
        let urls = member.peer_ur_ls.iter();
        urls.map(move |url| format!("{name}={url}"))
    });
    entries.collect()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn member(name: &str, has_started: bool) -> Member {
        let client_urls = has_started.then(|| "http://localhost:2379".to_owned());
        Member {
            id: 7,
            name: name.to_owned(),
            peer_ur_ls: vec!["https://a:2380".to_owned()],
            client_ur_ls: client_urls.into_iter().collect(),
            is_learner: false,
        }
    }

    #[rstest]
    #[case::founder_that_never_started(member("a", false), "a", "a", Admission::Expected)]
    #[case::added_and_never_started(member("", false), "a", "a", Admission::Expected)]
    #[case::lost_its_data(member("a", true), "a", "a", Admission::Replace(0))]
    #[case::moved(member("a", true), "a", "b", Admission::Replace(0))]
    #[case::moved_before_its_first_start(member("a", false), "a", "b", Admission::Replace(0))]
    #[case::additional_replica(member("a", true), "b", "b", Admission::Add)]
    fn a_member_is_replaced_only_if_it_had_data_or_moved(
        #[case] member: Member,
        #[case] name: &str,
        #[case] host: &str,
        #[case] expected: Admission,
    ) {
        let url = format!("https://{host}:2380");
        assert_eq!(admission(&[member], name, &url), expected);
    }
}
