//! A cluster of replicas that use mTLS and real etcd processes.

use std::{fs, net::IpAddr, ops::Range, path::PathBuf, sync::Arc, time::Duration};

use serde_json::json;
use tempfile::TempDir;
use tonic::transport::Channel;
use trilby_fake_kube::{ApiServer, Authority, Sentry};
use trilby_identity::{Identity, tls};
use trilby_proto::{
    etcd::{Member, MemberListRequest, cluster_client::ClusterClient},
    scheduler::v1::{ListJobsRequest, scheduler_client::SchedulerClient},
};
use trilby_test_process::{CommandLine, Wait, free_ports};

use crate::{
    replica::{DEADLINE, Replica},
    sidecar::{later, metadata},
};

const MAX_REPLICAS: usize = 5;
const STATEFUL_SETS: &str = "/apis/apps/v1/namespaces/default/statefulsets";

/// A test cluster of up to five replicas. All replicas use the same gRPC port, so each needs its
/// own address: replica N listens on `127.0.0.N+1`.
pub(crate) struct Deployment {
    pub(crate) replicas: [Option<Replica>; MAX_REPLICAS],
    authority: Arc<Authority>,
    /// The flags that all replicas share.
    flags: CommandLine,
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

/// Waits until `check` returns a value. Panics after [`DEADLINE`].
pub(crate) async fn eventually<T>(condition: &str, check: impl AsyncFnMut() -> Option<T>) -> T {
    let wait = Wait::new(condition, DEADLINE).every(Duration::from_millis(100));
    wait.find(check).await.unwrap()
}

impl Deployment {
    pub(crate) async fn new() -> Self {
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
            flags: CommandLine::default()
                .mtls(&sentry.address.to_string(), &anchors)
                .port(port),
            port,
            peer_ports: free_ports().unwrap(),
            client_ports: free_ports().unwrap(),
            folder,
            stored: 0,
        }
    }

    /// Configures the replicas to run as pods of the StatefulSet `scheduler`.
    pub(crate) async fn in_kubernetes(mut self, api: &ApiServer) -> Self {
        let kubeconfig = self.folder.path().join("kubeconfig");
        fs::write(&kubeconfig, api.kubeconfig(api.listen().await)).unwrap();
        self.flags = self
            .flags
            .flag("mode", "kubernetes")
            .flag("follow-namespaces", false)
            .flag("etcd-stateful-set", "scheduler")
            .kubeconfig(&kubeconfig);
        self
    }

    /// Passes additional flags to the replicas.
    pub(crate) fn with_flags(mut self, flags: CommandLine) -> Self {
        self.flags = self.flags.with(flags);
        self
    }

    /// Starts or restarts a replica with a list of `count` peers. A restarted replica keeps its
    /// data.
    pub(crate) fn start(&mut self, index: usize, count: usize) {
        let entry = |peer| {
            let url = format!("https://{}:{}", host(peer), self.peer_ports[peer]);
            (format!("scheduler-{peer}"), url)
        };
        let peers = CommandLine::default().etcd_peers((0..count).map(entry));
        if let Some(replica) = &mut self.replicas[index] {
            return replica.restart_with(&peers.into_iter().collect::<String>());
        }
        let name = format!("scheduler-{index}");
        let flags = peers
            .with(self.flags.clone())
            .id(&name)
            .flag("listen-address", host(index))
            .etcd_client_port(self.client_ports[index])
            .admin_socket(&self.admin_socket(index))
            .identity_directory(&self.folder.path().join(&name));
        let environment = [
            ("DAPR_UNSAFE_SKIP_CONTAINER_UID_GID_CHECK", "true"),
            ("NAMESPACE", "default"),
            ("POD_NAME", &name),
            ("POD_UID", &name),
        ];
        self.replicas[index] = Some(Replica::with(flags, &environment));
    }

    pub(crate) fn replica(&mut self, index: usize) -> &mut Replica {
        self.replicas[index].as_mut().unwrap()
    }

    /// Terminates these replicas at the same time, and waits until they have exited.
    pub(crate) async fn stop(&mut self, indexes: Range<usize>) {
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
    pub(crate) async fn roll(&mut self, indexes: Range<usize>, count: usize) {
        for index in indexes.rev() {
            self.stop(index..index + 1).await;
            self.start(index, count);
            self.replica(index).wait_for_health(200).await;
        }
    }

    /// Starts these replicas at the same time, and waits until they are ready.
    pub(crate) async fn add(&mut self, indexes: Range<usize>, count: usize) {
        indexes.clone().for_each(|index| self.start(index, count));
        for index in indexes {
            self.replica(index).wait_for_health(200).await;
        }
    }

    /// Returns the etcd members as reported by the first replica.
    pub(crate) async fn members(&self) -> Vec<Member> {
        let url = format!("http://localhost:{}", self.client_ports[0]);
        let list = async || {
            let channel = trilby_net::http2::endpoint(url.clone())
                .unwrap()
                .connect_lazy();
            let request = MemberListRequest { linearizable: true };
            ClusterClient::new(channel).member_list(request).await.ok()
        };
        let members = eventually("etcd has a quorum", list).await;
        members.into_inner().members
    }

    /// Returns the sorted names of the voting members.
    pub(crate) async fn voters(&self) -> Vec<String> {
        let members = self.members().await.into_iter();
        let voters = members.filter(|member| !member.is_learner);
        let mut names: Vec<_> = voters.map(|member| member.name).collect();
        names.sort();
        names
    }

    /// Connects to a replica with the identity of an app.
    pub(crate) async fn connect(&self, index: usize) -> Channel {
        self.connect_as(index, &spiffe_id("app")).await
    }

    /// Connects to the admin endpoint of a replica.
    pub(crate) async fn admin(&self, index: usize) -> Channel {
        let socket = format!("unix://{}", self.admin_socket(index).display());
        let endpoint = trilby_net::http2::endpoint(socket).unwrap();
        eventually("the replica listens", async || {
            endpoint.connect().await.ok()
        })
        .await
    }

    fn admin_socket(&self, index: usize) -> PathBuf {
        self.folder.path().join(format!("run/admin-{index}.sock"))
    }

    /// Connects to a replica with this SPIFFE ID.
    pub(crate) async fn connect_as(&self, index: usize, id: &str) -> Channel {
        let identity = Identity::empty();
        identity.set(self.authority.svid(id));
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
    pub(crate) async fn check(&mut self, count: usize) {
        let names = (0..count).map(|index| format!("scheduler-{index}"));
        assert_eq!(self.voters().await, names.collect::<Vec<_>>());
        self.store_through(count - 1).await;
    }

    pub(crate) async fn store_through(&mut self, index: usize) {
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

    pub(crate) async fn wait_for_voters(&self, count: usize) {
        let is_reached = async || (self.voters().await.len() == count).then_some(());
        eventually("surplus members are removed", is_reached).await;
    }
}

fn spiffe_id(app: &str) -> String {
    format!("spiffe://localhost/ns/default/{app}")
}

pub(crate) fn scale(api: &ApiServer, replicas: usize) {
    let spec = json!({"replicas": replicas, "selector": {}, "template": {}});
    let object = json!({"metadata": {"name": "scheduler"}, "spec": spec});
    api.put(STATEFUL_SETS, object);
}
