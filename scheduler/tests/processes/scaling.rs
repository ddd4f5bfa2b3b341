//! Tests that add and remove replicas while jobs are being stored. The tests use mTLS and real etcd
//! processes.

use std::{fs, net::IpAddr, ops::Range, sync::Arc, time::Duration};

use serde_json::json;
use tempfile::TempDir;
use tokio::time::{sleep, timeout};
use tonic::{Code, transport::Channel};
use trilby_cluster::free_ports;
use trilby_faults::{ApiServer, Authority, Sentry};
use trilby_identity::{Identity, tls};
use trilby_proto::{
    etcd::{Member, MemberListRequest, cluster_client::ClusterClient},
    replicas::v1::{
        GetShareRequest, JoinRequest, ListPeersRequest, backlogs_client::BacklogsClient,
        replicas_client::ReplicasClient,
    },
    scheduler::v1::{ListJobsRequest, scheduler_client::SchedulerClient},
};

use crate::{
    replica::{DEADLINE, Replica},
    sidecar::{Jobs, job, later, metadata},
};

const MAX_REPLICAS: usize = 5;
/// How long a test waits to confirm that the member list does not change. The replicas check the
/// list several times in this period.
const SEVERAL_CHECKS: Duration = Duration::from_secs(4);
const STATEFUL_SETS: &str = "/apis/apps/v1/namespaces/default/statefulsets";

/// A test cluster of up to five replicas. All replicas use the same gRPC port, so each needs its
/// own address: replica N listens on `127.0.0.N+1`.
struct Deployment {
    replicas: [Option<Replica>; MAX_REPLICAS],
    authority: Arc<Authority>,
    /// The flags that all replicas share.
    flags: Vec<String>,
    port: u16,
    peer_ports: [u16; MAX_REPLICAS],
    client_ports: [u16; MAX_REPLICAS],
    folder: TempDir,
    /// The number of acknowledged jobs.
    stored: usize,
}

fn host(index: usize) -> IpAddr {
    [127, 0, 0, u8::try_from(index).unwrap() + 1].into()
}

async fn eventually<T>(condition: &str, mut check: impl AsyncFnMut() -> Option<T>) -> T {
    let checked = timeout(DEADLINE, async {
        loop {
            match check().await {
                Some(found) => return found,
                None => sleep(Duration::from_millis(100)).await,
            }
        }
    });
    checked.await.expect(condition)
}

impl Deployment {
    async fn new() -> Self {
        trilby_identity::install_crypto_provider();
        let authority = Arc::new(Authority::new().with_addresses((0..MAX_REPLICAS).map(host)));
        let id = spiffe_id("dapr-sentry");
        let life = Duration::from_hours(1);
        let sentry = Sentry::start(Arc::clone(&authority), &id, life, 0).await;
        let folder = tempfile::tempdir().unwrap();
        let anchors = folder.path().join("ca.crt");
        fs::write(&anchors, authority.pem()).unwrap();
        let [port] = free_ports().unwrap();
        Self {
            replicas: Default::default(),
            authority,
            flags: vec![
                "--tls-enabled".to_owned(),
                format!("--trust-anchors-file={}", anchors.display()),
                format!("--sentry-address={}", sentry.address),
                format!("--port={port}"),
            ],
            port,
            peer_ports: free_ports().unwrap(),
            client_ports: free_ports().unwrap(),
            folder,
            stored: 0,
        }
    }

    /// Configures the replicas to run as pods of the StatefulSet `scheduler`.
    async fn in_kubernetes(mut self, api: &ApiServer) -> Self {
        let kubeconfig = self.folder.path().join("kubeconfig");
        fs::write(&kubeconfig, api.kubeconfig(api.listen().await)).unwrap();
        self.flags.extend([
            "--mode=kubernetes".to_owned(),
            "--follow-namespaces=false".to_owned(),
            "--etcd-stateful-set=scheduler".to_owned(),
            format!("--kubeconfig={}", kubeconfig.display()),
        ]);
        self
    }

    /// Starts or restarts a replica with a list of `count` peers. A restarted replica keeps its
    /// data.
    fn start(&mut self, index: usize, count: usize) {
        let entry = |peer| {
            format!(
                "scheduler-{peer}=https://{}:{}",
                host(peer),
                self.peer_ports[peer]
            )
        };
        let peers: Vec<_> = (0..count).map(entry).collect();
        let peers = format!("--etcd-initial-cluster={}", peers.join(","));
        if let Some(replica) = &mut self.replicas[index] {
            return replica.restart_with(&peers);
        }
        let name = format!("scheduler-{index}");
        let identity = self.folder.path().join(&name);
        let mut flags = self.flags.clone();
        flags.extend([
            peers,
            format!("--id={name}"),
            format!("--listen-address={}", host(index)),
            format!("--etcd-client-port={}", self.client_ports[index]),
            format!("--identity-directory-write={}", identity.display()),
        ]);
        let environment = [
            ("DAPR_UNSAFE_SKIP_CONTAINER_UID_GID_CHECK", "true"),
            ("NAMESPACE", "default"),
            ("POD_NAME", &name),
            ("POD_UID", &name),
        ];
        self.replicas[index] = Some(Replica::with(flags, &environment));
    }

    fn replica(&mut self, index: usize) -> &mut Replica {
        self.replicas[index].as_mut().unwrap()
    }

    /// Terminates these replicas at the same time, and waits until they have exited.
    async fn stop(&mut self, indexes: Range<usize>) {
        for index in indexes.clone() {
            self.replica(index).terminate();
        }
        for index in indexes {
            let exited = async || self.replica(index).has_exited().then_some(());
            eventually("the replica exits", exited).await;
        }
    }

    /// Restarts these replicas one at a time, starting with the highest index. Each replica gets a
    /// list of `count` peers.
    async fn roll(&mut self, indexes: Range<usize>, count: usize) {
        for index in indexes.rev() {
            self.stop(index..index + 1).await;
            self.start(index, count);
            self.replica(index).wait_for_health(200).await;
        }
    }

    /// Starts these replicas at the same time, and waits until they are ready.
    async fn add(&mut self, indexes: Range<usize>, count: usize) {
        indexes.clone().for_each(|index| self.start(index, count));
        for index in indexes {
            self.replica(index).wait_for_health(200).await;
        }
    }

    /// Returns the etcd members as reported by the first replica.
    async fn members(&self) -> Vec<Member> {
        let url = format!("http://localhost:{}", self.client_ports[0]);
        let list = async || {
            let channel = Channel::from_shared(url.clone()).unwrap().connect_lazy();
            let request = MemberListRequest { linearizable: true };
            ClusterClient::new(channel).member_list(request).await.ok()
        };
        let members = eventually("etcd has a quorum", list).await;
        members.into_inner().members
    }

    /// Returns the sorted names of the voting members.
    async fn voters(&self) -> Vec<String> {
        let members = self.members().await.into_iter();
        let voters = members.filter(|member| !member.is_learner);
        let mut names: Vec<_> = voters.map(|member| member.name).collect();
        names.sort();
        names
    }

    /// Connects to a replica with the identity of an app.
    async fn connect(&self, index: usize) -> Channel {
        let identity = Identity::empty();
        identity.set(self.authority.svid(&spiffe_id("app")));
        let server = spiffe_id("dapr-scheduler").parse().unwrap();
        let tls = tls::client(Some(&identity), &self.authority.anchors(), server).unwrap();
        let address = format!("{}:{}", host(index), self.port);
        let connect = async || {
            let channel = trilby_identity::channel(&address, Some(Arc::clone(&tls)), DEADLINE);
            channel.await.ok()
        };
        eventually("the replica listens", connect).await
    }

    /// Checks that exactly the first `count` replicas are voting members. Also checks that the last
    /// of these replicas accepts a job and lists all earlier jobs.
    async fn check(&mut self, count: usize) {
        let names = (0..count).map(|index| format!("scheduler-{index}"));
        assert_eq!(self.voters().await, names.collect::<Vec<_>>());
        self.store_through(count - 1).await;
    }

    async fn store_through(&mut self, index: usize) {
        let mut client = SchedulerClient::new(self.connect(index).await);
        let mut request = later(&format!("job-{}", self.stored));
        request.overwrite = true;
        let schedule = async || client.schedule_job(request.clone()).await.ok();
        eventually("the job is accepted", schedule).await;
        self.stored += 1;
        let request = ListJobsRequest {
            metadata: Some(metadata("app")),
        };
        let list = async || client.list_jobs(request.clone()).await.ok();
        let jobs = eventually("the jobs are listed", list).await.into_inner();
        assert_eq!(jobs.jobs.len(), self.stored);
    }

    async fn wait_for_voters(&self, count: usize) {
        let is_reached = async || (self.voters().await.len() == count).then_some(());
        eventually("surplus members are removed", is_reached).await;
    }
}

fn spiffe_id(app: &str) -> String {
    format!("spiffe://localhost/ns/default/{app}")
}

fn scale(api: &ApiServer, replicas: usize) {
    let spec = json!({"replicas": replicas, "selector": {}, "template": {}});
    let object = json!({"metadata": {"name": "scheduler"}, "spec": spec});
    api.put(STATEFUL_SETS, object);
}

/// Checks that a StatefulSet scales from one replica to five and back. The steps follow the order
/// that Kubernetes uses with parallel pod management. New pods must be ready before an old pod gets
/// the new peer list. Surplus pods terminate together with the first pod of the rolling update.
#[tokio::test(flavor = "multi_thread")]
async fn a_stateful_set_scales_from_one_to_five_replicas_and_back() {
    let api = ApiServer::new();
    let mut pods = Deployment::new().await.in_kubernetes(&api).await;
    scale(&api, 1);
    pods.add(0..1, 1).await;
    pods.check(1).await;
    for (from, to) in [(1, 3), (3, 5)] {
        scale(&api, to);
        pods.add(from..to, to).await;
        pods.check(to).await;
        pods.roll(0..from, to).await;
    }

    scale(&api, 3);
    pods.stop(2..5).await;
    // Two of the former five members are a quorum.
    pods.store_through(0).await;
    pods.add(2..3, 3).await;
    pods.roll(0..2, 3).await;
    pods.check(3).await;

    scale(&api, 1);
    pods.stop(0..3).await;
    let has_data = |index| pods.replica(index).data_dir().join("dapr-0.1").exists();
    assert_eq!(
        [0, 1, 2, 3, 4].map(has_data),
        [true, false, false, false, false]
    );
    pods.add(0..1, 1).await;
    pods.check(1).await;
    let mut client = SchedulerClient::new(pods.connect(0).await);
    client.schedule_job(job("due")).await.unwrap();
    let mut jobs = Jobs::take(&mut client, "app").await.unwrap();
    assert_eq!(jobs.succeed().await, "due");

    let requests = api.take_requests();
    let count = |reason: &str| {
        let bodies = requests.iter().map(|request| &request.body);
        bodies.filter(|body| body["reason"] == reason).count()
    };
    let reasons = ["EtcdMemberAdded", "EtcdMemberPromoted", "EtcdMemberRemoved"];
    assert_eq!(reasons.map(count), [4, 4, 4]);
}

/// Checks that a self-hosted cluster scales from one replica to five and back. The test follows the
/// procedure in `docs/guides/self-hosted.md`.
#[tokio::test(flavor = "multi_thread")]
async fn a_list_of_peers_scales_from_one_to_five_replicas_and_back() {
    let mut hosts = Deployment::new().await;
    hosts.add(0..1, 1).await;
    hosts.check(1).await;
    for (from, to) in [(1, 3), (3, 5)] {
        hosts.roll(0..from, to).await;
        hosts.add(from..to, to).await;
        hosts.check(to).await;
    }
    for (from, to) in [(5, 3), (3, 1)] {
        hosts.stop(from - 1..from).await;
        hosts.roll(0..to, to).await;
        hosts.wait_for_voters(to).await;
        hosts.stop(to..from - 1).await;
        hosts.check(to).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn empty_replicas_wait_for_the_one_that_has_the_jobs() {
    let mut hosts = Deployment::new().await;
    hosts.add(0..1, 1).await;
    hosts.check(1).await;
    hosts.stop(0..1).await;
    for index in 1..3 {
        hosts.start(index, 3);
        hosts.connect(index).await;
    }
    // Give the two empty replicas time to wrongly create their own cluster, which would lack the
    // job.
    sleep(Duration::from_secs(4)).await;
    hosts.add(0..1, 3).await;
    hosts.wait_for_voters(3).await;
    hosts.check(3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_joins_again_after_losing_its_data_or_its_membership() {
    let api = ApiServer::new();
    let mut pods = Deployment::new().await.in_kubernetes(&api).await;
    scale(&api, 3);
    pods.add(0..3, 3).await;
    pods.check(3).await;
    pods.replica(2).kill();
    pods.replicas[2] = None;
    pods.add(2..3, 3).await;
    pods.check(3).await;

    // The member is removed while it is down, so its data still names it as a member.
    pods.stop(2..3).await;
    scale(&api, 2);
    pods.wait_for_voters(2).await;
    scale(&api, 3);
    pods.add(2..3, 3).await;
    pods.check(3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_learner_is_promoted_only_while_its_replica_responds() {
    let api = ApiServer::new();
    let mut pods = Deployment::new().await.in_kubernetes(&api).await;
    scale(&api, 1);
    pods.add(0..1, 1).await;
    pods.start(1, 2);
    // The learner's etcd catches up, but the first replica cannot reach the learner's gRPC port.
    pods.replica(1).restart_with("--listen-address=127.0.0.9");
    scale(&api, 2);
    let has_started = async || {
        let mut members = pods.members().await.into_iter();
        members.find(|member| member.name == "scheduler-1")
    };
    eventually("the learner starts", has_started).await;
    sleep(SEVERAL_CHECKS).await;
    pods.check(1).await;

    pods.stop(1..2).await;
    pods.replica(1).restart_with("--listen-address=127.0.0.2");
    pods.wait_for_voters(2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn outdated_single_entry_peer_list_does_not_remove_a_running_majority() {
    let mut hosts = Deployment::new().await;
    hosts.add(0..3, 3).await;
    hosts.roll(0..1, 1).await;
    // etcd itself rejects removals for 5 s after a restart.
    sleep(Duration::from_secs(5) + SEVERAL_CHECKS).await;
    hosts.check(3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_app_calls_to_the_replicas_api() {
    let mut hosts = Deployment::new().await;
    hosts.start(0, 1);
    let mut client = ReplicasClient::new(hosts.connect(0).await);
    let joined = client.join(JoinRequest::default()).await;
    assert_eq!(joined.unwrap_err().code(), Code::PermissionDenied);
    let listed = client.list_peers(ListPeersRequest {}).await;
    assert_eq!(listed.unwrap_err().code(), Code::PermissionDenied);
    let mut client = BacklogsClient::new(hosts.connect(0).await);
    let share = client.get_share(GetShareRequest::default()).await;
    assert_eq!(share.unwrap_err().code(), Code::PermissionDenied);
}
