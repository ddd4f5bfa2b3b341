//! Promotes etcd learners and removes surplus members.
//!
//! Every replica runs this loop. etcd applies one change at a time and rejects a change that would
//! break the quorum, so the replicas need no further coordination.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::join_all;
use http::Uri;
use tokio::{
    sync::Mutex,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::Instrument;
use trilby_proto::etcd::Member;
use trilby_runtime::{chain, reconcile_span};

use super::{
    Topology, is_member_of,
    stateful_set::{ReadError, StatefulSet},
};
use crate::store::etcd::{
    client::{Client, Members, has_started, label, report_failure},
    server::Peer,
};

/// Interval between checks of etcd's member list.
const INTERVAL: Duration = Duration::from_secs(1);
/// How often a terminating replica checks whether it may stop its etcd.
const DRAIN_INTERVAL: Duration = Duration::from_millis(250);
/// How long a terminating replica waits for surplus etcd members to be removed. The wait starts at
/// most 6 s into the shutdown, and the whole shutdown may take at most 20 s.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a drained replica waits for the response to its own removal of a member.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a terminating replica retries if it may not read the StatefulSet. A starting API server
/// denies requests for about a second. `helm uninstall` removes the permission for good.
const DENIED_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval between reads of the StatefulSet while the same desired replicas are down.
const RECHECK_INTERVAL: Duration = Duration::from_secs(15);
/// How long a learner may take to catch up. etcd allows only one learner at a time, so a stuck
/// learner blocks all other joins.
const LEARNER_TIMEOUT: Duration = Duration::from_mins(5);
/// How long member removals may fail before the failure is reported. etcd rejects removals for 5 s
/// after a restart.
const REPORT_FAILURE_AFTER: Duration = Duration::from_mins(1);
/// The timeout of a request to another replica.
const PEER_TIMEOUT: Duration = Duration::from_secs(5);

/// Reconciles etcd's member list with the desired replicas.
#[derive(Debug)]
pub(crate) struct Scaler {
    topology: Topology,
    members: Members,
    /// Locked while this replica removes surplus members.
    removing: Mutex<()>,
}

/// The last check that found idle etcd members, but no surplus member among them.
#[derive(Debug)]
struct IdleCheck {
    members: Vec<u64>,
    time: Instant,
}

// === impl Scaler ===

impl Scaler {
    /// Creates the scaler. `etcd` is the client for this replica's etcd member.
    pub(crate) fn new(etcd: Client, topology: Topology) -> Self {
        let members = Members::new(etcd, topology.events.clone());
        Self {
            topology,
            members,
            removing: Mutex::default(),
        }
    }

    /// Runs until `stopping` is canceled and the local etcd can stop without breaking the quorum.
    pub(crate) async fn run(&self, stopping: &CancellationToken) {
        let span = reconcile_span("etcd-members", &self.topology.own.name);
        let drained = async {
            stopping.cancelled().await;
            if let Some(stateful_set) = &self.topology.stateful_set {
                self.drain(stateful_set).await;
                // etcd updates its member list before it responds to a removal, and only that
                // response causes the log line and the Event.
                let _ = timeout(RESPONSE_TIMEOUT, self.removing.lock()).await;
            }
        };
        tokio::select! {
            never = self.reconcile().instrument(span) => match never {},
            () = drained => {}
        }
    }

    async fn reconcile(&self) -> ! {
        let mut learner_seen = None;
        let mut last_check = None;
        let mut last_success = Instant::now();
        loop {
            sleep(INTERVAL).await;
            let members = self.members.list().await.unwrap_or_default();
            self.promote(&members, &mut learner_seen).await;
            match self.shrink(&members, &mut last_check).await {
                Ok(()) => last_success = Instant::now(),
                Err(error) if last_success.elapsed() > REPORT_FAILURE_AFTER => {
                    self.report(&error);
                    last_success = Instant::now();
                }
                Err(error) => tracing::debug!(
                    error = chain(&*error),
                    "failed to remove surplus etcd members; retrying"
                ),
            }
        }
    }

    /// Reports a failed removal. An error of the API server causes no Event, because no member may
    /// be due for removal.
    fn report(&self, error: &anyhow::Error) {
        if error.is::<ReadError>() {
            let error = chain(&**error);
            tracing::warn!(error, "failed to check for surplus etcd members; retrying");
        } else {
            report_failure(&self.topology.events, chain(&**error));
        }
    }

    /// Promotes the current etcd learner if it is ready, or removes it after [`LEARNER_TIMEOUT`].
    /// `seen` holds the learner's ID and the time at which this replica first saw the learner.
    async fn promote(&self, members: &[Member], seen: &mut Option<(u64, Instant)>) {
        let Some(learner) = members.iter().find(|member| member.is_learner) else {
            return;
        };
        seen.take_if(|(id, _)| *id != learner.id);
        let (_, since) = *seen.get_or_insert((learner.id, Instant::now()));
        if self.may_vote(learner).await {
            match self.members.promote(learner).await {
                Ok(()) => return,
                Err(status) => {
                    tracing::debug!(member = label(learner), %status, "failed to promote an etcd learner");
                }
            }
        }
        let why = "it did not catch up with the leader or did not respond in time";
        if since.elapsed() <= LEARNER_TIMEOUT {
            return;
        }
        match self.members.remove(learner, why).await {
            Ok(()) => {
                let note = format!("failed to promote etcd learner {}: {why}", label(learner));
                report_failure(&self.topology.events, note);
            }
            Err(status) => {
                tracing::debug!(member = label(learner), %status, "failed to remove an etcd learner");
            }
        }
    }

    /// Returns true if the learner is running and belongs to a desired replica. etcd itself checks
    /// only that the learner has caught up. Promoting a learner that is down can break the quorum.
    async fn may_vote(&self, learner: &Member) -> bool {
        has_started(learner) && self.is_desired(learner).await && self.responds(learner).await
    }

    async fn is_desired(&self, member: &Member) -> bool {
        if let Some(stateful_set) = &self.topology.stateful_set
            && let Ok(Some(pods)) = stateful_set.desired_pods().await
        {
            return pods.contains(&member.name);
        }
        self.is_listed(member)
    }

    fn is_listed(&self, member: &Member) -> bool {
        self.topology.peers().any(|peer| is_member_of(member, peer))
    }

    /// Removes the surplus members, and continues if a removal fails. etcd may refuse to remove a
    /// running member until a stopped member has been removed.
    async fn shrink(&self, members: &[Member], last_check: &mut Option<IdleCheck>) -> Result<()> {
        let mut surplus = match &self.topology.stateful_set {
            Some(stateful_set) => self.scaled_away(stateful_set, members, last_check).await?,
            None => self.unlisted(members).await?,
        };
        if surplus.len() > 1 {
            // Remove the leader last. A request sent during the election that follows its removal
            // is lost and times out, which takes half of `DRAIN_TIMEOUT`.
            let leader = self.members.leader().await;
            surplus.sort_by_key(|member| Some(member.id) == leader);
        }
        let _removing = self.removing.lock().await;
        let mut result = Ok(());
        for member in surplus {
            let removed = self.members.remove(member, "the scheduler was scaled down");
            let context = || format!("failed to remove etcd member {}", label(member));
            result = result.and(removed.await.with_context(context));
        }
        result
    }

    /// Returns the etcd members that can be removed after a scale-down. A member qualifies once its
    /// surplus pod has handed over its jobs, because the pod needs etcd for the handover.
    ///
    /// Returns no members if this replica is itself surplus. This rule ensures that the last
    /// remaining member is running.
    async fn scaled_away<'m>(
        &self,
        stateful_set: &StatefulSet,
        members: &'m [Member],
        last_check: &mut Option<IdleCheck>,
    ) -> Result<Vec<&'m Member>, ReadError> {
        // Without a quorum no member can be removed, and other reports cover that condition.
        let active = match self.members.active_replicas().await {
            Ok(active) => active,
            Err(status) => {
                tracing::debug!(%status, "failed to list the active replicas");
                return Ok(Vec::new());
            }
        };
        let is_idle = |member: &&Member| !active.contains(&member.name);
        let mut idle: Vec<_> = members.iter().filter(is_idle).collect();
        let ids: Vec<_> = idle.iter().map(|member| member.id).collect();
        // A replica can be down for days. A scale-down terminates a pod, which changes `ids`.
        last_check.take_if(|last| last.members != ids || last.time.elapsed() > RECHECK_INTERVAL);
        if idle.is_empty() || last_check.is_some() {
            return Ok(Vec::new());
        }
        let pods = stateful_set.desired_pods().await?;
        let pods = pods.filter(|pods| pods.contains(&self.topology.own.name));
        idle.retain(|member| {
            pods.as_ref()
                .is_some_and(|pods| pods.is_surplus(&member.name))
        });
        *last_check = idle.is_empty().then(|| IdleCheck {
            members: ids,
            time: Instant::now(),
        });
        Ok(idle)
    }

    /// Returns the etcd members that are not in `--etcd-initial-cluster`. This replica's list may
    /// be outdated, so the result is empty unless all configured replicas have the same list.
    ///
    /// # Errors
    /// Returns an error if a majority of the members are running but are not in the list. This
    /// check detects an outdated list that has a single entry. Such a list names no other replica,
    /// so it cannot be compared with other lists.
    async fn unlisted<'m>(&self, members: &'m [Member]) -> Result<Vec<&'m Member>> {
        let unlisted: Vec<_> = members
            .iter()
            .filter(|member| !self.is_listed(member))
            .collect();
        if unlisted.is_empty() {
            return Ok(unlisted);
        }
        let others = self.topology.others.iter();
        let agreed = join_all(others.map(|peer| self.has_same_peers(peer))).await;
        if agreed.contains(&false) {
            return Ok(Vec::new());
        }
        let responses = join_all(unlisted.iter().map(|member| self.responds(member))).await;
        let running = responses.into_iter().filter(|responds| *responds).count();
        ensure!(
            running <= members.len() / 2,
            "failed to remove etcd members: {running} of {} are running but are not among this \
             replica's peers; correct its peers, or stop a surplus replica to scale down",
            members.len()
        );
        Ok(unlisted)
    }

    async fn has_same_peers(&self, peer: &Peer) -> bool {
        self.list_peers(&peer.host).await == Some(self.topology.entries())
    }

    /// Returns true if the replica of this member is running.
    async fn responds(&self, member: &Member) -> bool {
        let url = member.peer_ur_ls.first();
        let url = url.and_then(|url| url.parse::<Uri>().ok());
        match url.as_ref().and_then(Uri::host) {
            Some(host) => self.list_peers(host).await.is_some(),
            None => false,
        }
    }

    async fn list_peers(&self, host: &str) -> Option<Vec<String>> {
        Some(self.topology.list_peers(host, PEER_TIMEOUT).await?.peers)
    }

    /// Keeps the local etcd running until no surplus etcd member is left. On a scale-down,
    /// Kubernetes terminates all surplus pods at once, and restarts one of the other pods at the
    /// same time. Together, these pods are a majority of the etcd members.
    async fn drain(&self, stateful_set: &StatefulSet) {
        let mut has_seen_surplus = false;
        let drained = timeout(DRAIN_TIMEOUT, async {
            let mut last_undenied = Instant::now();
            loop {
                match self.has_surplus(stateful_set).await {
                    Ok(false) => return,
                    Err(error) if error.is_denied() => {
                        if last_undenied.elapsed() > DENIED_TIMEOUT {
                            return;
                        }
                    }
                    result => {
                        has_seen_surplus |= result.is_ok();
                        last_undenied = Instant::now();
                    }
                }
                sleep(DRAIN_INTERVAL).await;
            }
        });
        if drained.await.is_ok() {
            return;
        }
        let note = "failed to confirm before shutdown that etcd has no surplus members; if the \
                    scheduler was scaled down and has no quorum, restore its replica count";
        if has_seen_surplus {
            report_failure(&self.topology.events, note.to_owned());
        } else {
            tracing::warn!("{note}");
        }
    }

    async fn has_surplus(&self, stateful_set: &StatefulSet) -> Result<bool, ReadError> {
        // An etcd that is down, has been removed or is a learner does not count toward the quorum.
        let members = self.members.list().await.unwrap_or_default();
        if members.len() <= 1 {
            return Ok(false);
        }
        let pods = stateful_set.desired_pods().await?;
        Ok(pods.is_some_and(|pods| members.iter().any(|member| pods.is_surplus(&member.name))))
    }
}
