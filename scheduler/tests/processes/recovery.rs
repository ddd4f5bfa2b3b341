//! Tests of the recovery from one replica, and of who may read or replace all jobs.

mod damaged;
mod outdated;

use std::{
    fs::{self, File},
    io::BufReader,
    path::{Path, PathBuf},
    time::SystemTime,
};

use futures::TryStreamExt;
use tonic::{Code, Status};
use trilby_proto::backup::v1::{
    BeginRequest, ExportRequest, Job, RecoverRequest, RecoveryPlan, ReplicaReport,
    exports_client::ExportsClient, recoveries_client::RecoveriesClient, replica_report::State,
    restores_client::RestoresClient,
};
use trilby_runtime::now;
use trilby_scheduler_backup::{NewFile, format::Decoder, save};

use crate::deployment::{Deployment, eventually};

fn accepting_any_age() -> RecoverRequest {
    RecoverRequest {
        accepted_time: Some(0),
        ..RecoverRequest::default()
    }
}

async fn plan(hosts: &Deployment, index: usize, request: RecoverRequest) -> RecoveryPlan {
    let mut client = RecoveriesClient::new(hosts.admin(index).await);
    client.plan(request).await.unwrap().into_inner()
}

/// Waits until the replicas are in these states, and returns the plan for data of any age.
async fn plan_for(hosts: &Deployment, index: usize, states: &[State]) -> RecoveryPlan {
    eventually("the replicas report the expected states", async || {
        let plan = plan(hosts, index, accepting_any_age()).await;
        let reported: Vec<_> = plan.replicas.iter().map(ReplicaReport::state).collect();
        (reported == states).then_some(plan)
    })
    .await
}

async fn recover(hosts: &Deployment, index: usize, request: RecoverRequest) -> Result<(), Status> {
    let mut client = RecoveriesClient::new(hosts.admin(index).await);
    let reports = client.recover(request).await?;
    reports.into_inner().try_for_each(async |_| Ok(())).await
}

/// Returns etcd's data directory `member` of a replica.
fn member(hosts: &mut Deployment, index: usize) -> PathBuf {
    let volume = hosts.replica(index).data_dir();
    volume.join(format!("default-scheduler-{index}/dapr-0.1/member"))
}

/// Waits until a replica has recorded that it has all changes so far.
async fn wait_until_current(hosts: &Deployment, index: usize) {
    let start = now().as_second();
    eventually("the replica records its quorum", async || {
        let plan = plan(hosts, index, RecoverRequest::default()).await;
        plan.replicas[index]
            .last_quorum
            .filter(|last| *last > start)
    })
    .await;
}

/// Takes a backup through a replica, and returns its time and its jobs. If `is_from_volume` is
/// true, the replica reads its volume.
async fn back_up(
    hosts: &Deployment,
    index: usize,
    is_from_volume: bool,
) -> anyhow::Result<(i64, Vec<Job>)> {
    let folder = tempfile::tempdir()?;
    let path = folder.path().join("backup");
    let replica = is_from_volume.then(|| format!("scheduler-{index}"));
    let request = ExportRequest { replica };
    let file = NewFile::create(&path)?;
    save(hosts.admin(index).await, request, now(), None, file, |_| {}).await?;
    let mut decoder = Decoder::new(BufReader::new(File::open(path)?))?;
    assert_ne!(decoder.header().installation, "");
    let backup = (
        decoder.header().time.as_second(),
        decoder.by_ref().collect(),
    );
    decoder.finish()?;
    Ok(backup)
}

/// Returns the last time at which etcd wrote to its log or database in a data directory.
fn last_write(data: &Path) -> SystemTime {
    let directories = ["member/wal", "member/snap"].map(|name| data.join(name));
    let files = directories
        .iter()
        .flat_map(|directory| fs::read_dir(directory).unwrap());
    let times = files.map(|file| modified(&file.unwrap().path()));
    times.max().unwrap()
}

fn modified(path: &Path) -> SystemTime {
    path.metadata().unwrap().modified().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn one_replica_rebuilds_the_cluster_once_the_others_are_known_to_be_empty() {
    let mut hosts = Deployment::new().await;
    hosts.add(0..3, 3).await;
    hosts.check(3).await;
    // The survivor confirms that it has the job.
    hosts.store_through(1).await;
    assert_eq!(plan(&hosts, 1, accepting_any_age()).await.survivor, "");
    assert_eq!(
        recover(&hosts, 1, accepting_any_age())
            .await
            .unwrap_err()
            .code(),
        Code::Aborted
    );

    hosts.replicas[0] = None;
    hosts.replicas[2] = None;
    hosts.start(0, 3);
    hosts.admin(0).await;
    let refusal = recover(&hosts, 1, accepting_any_age()).await.unwrap_err();
    assert!(
        refusal.message().contains("--lost=scheduler-2"),
        "{refusal}"
    );

    hosts.start(2, 3);
    let planned = plan_for(&hosts, 0, &[State::Empty, State::NoQuorum, State::Empty]).await;
    assert_eq!(
        (&*planned.survivor, planned.is_survivor),
        ("scheduler-1", false)
    );
    assert_eq!(
        recover(&hosts, 0, accepting_any_age())
            .await
            .unwrap_err()
            .code(),
        Code::Aborted
    );
    recover(&hosts, 1, accepting_any_age()).await.unwrap();
    hosts.check(3).await;

    let volume = hosts.replica(1).data_dir().join("default-scheduler-1");
    let copied = modified(&volume.join("dapr-0.1/member"));
    assert!(last_write(&volume.join("dapr-0.1-before-recovery")) <= copied);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn only_one_of_two_survivors_rebuilds_the_cluster_and_the_other_joins_it() {
    let mut hosts = Deployment::new().await;
    hosts.add(0..5, 5).await;
    hosts.store_through(0).await;
    hosts.replicas[2..].fill_with(|| None);
    for index in 2..5 {
        hosts.start(index, 5);
        hosts.admin(index).await;
    }
    let from = async |index| {
        let request = RecoverRequest {
            survivor: format!("scheduler-{index}"),
            ..accepting_any_age()
        };
        let mut client = RecoveriesClient::new(hosts.admin(index).await);
        client.recover(request).await
    };
    // The recovery continues although its client disconnects.
    drop(from(0).await.unwrap());
    let refusal = from(1).await.unwrap_err();
    assert!(
        refusal.message().contains("already running on scheduler-0"),
        "{refusal}"
    );
    // The replicas join one at a time, and each gets its own deadline.
    for index in 2..5 {
        hosts.replica(index).wait_for_health(200).await;
    }
    hosts.wait_for_voters(5).await;
    hosts.check(5).await;
}

/// A replica that starts without a quorum has an etcd that serves no requests.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn a_recovery_can_be_repeated_after_the_survivor_was_killed() {
    let mut hosts = Deployment::new().await;
    hosts.add(0..3, 3).await;
    hosts.store_through(0).await;
    hosts.replicas[1..].fill_with(|| None);
    for index in 1..3 {
        hosts.start(index, 3);
        hosts.admin(index).await;
    }
    let volume = hosts.replica(0).data_dir().join("default-scheduler-0");
    let mut client = RecoveriesClient::new(hosts.admin(0).await);
    client.recover(accepting_any_age()).await.unwrap();
    let directories = ["dapr-0.1-recovering", "dapr-0.1-before-recovery"];
    let has_copied = async || {
        directories
            .into_iter()
            .find(|name| volume.join(name).exists())
    };
    eventually("the recovery begins", has_copied).await;
    hosts.start(0, 3);

    // If the kill came after the copy was adopted, no further recovery is needed.
    if let Err(status) = recover(&hosts, 0, accepting_any_age()).await {
        assert_eq!(
            plan(&hosts, 0, accepting_any_age()).await.survivor,
            "",
            "{status}"
        );
    }
    hosts.wait_for_voters(3).await;
    hosts.check(3).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn the_grpc_port_exports_jobs_only_to_the_backup_pod_and_changes_none() {
    const BACKUPS: &str = "spiffe://localhost/ns/default/dapr-scheduler-backups";
    let mut hosts = Deployment::new().await;
    hosts.add(0..1, 1).await;
    let export = async |hosts: &Deployment, id| {
        let mut client = ExportsClient::new(hosts.connect_as(0, id).await);
        let exported = client.export(ExportRequest::default()).await;
        exported.map(drop).map_err(|status| status.code())
    };
    assert_eq!(export(&hosts, BACKUPS).await, Err(Code::Unimplemented));

    hosts.replica(0).restart_with("--serve-backups=true");
    assert_eq!(export(&hosts, BACKUPS).await, Ok(()));
    for id in [
        "spiffe://localhost/ns/default/app",
        "spiffe://localhost/ns/shop/dapr-scheduler-backups",
    ] {
        assert_eq!(export(&hosts, id).await, Err(Code::PermissionDenied));
    }
    let channel = hosts.connect_as(0, BACKUPS).await;
    let begun = RestoresClient::new(channel.clone())
        .begin(BeginRequest::default())
        .await;
    assert_eq!(begun.unwrap_err().code(), Code::Unimplemented);
    let planned = RecoveriesClient::new(channel)
        .plan(RecoverRequest::default())
        .await;
    assert_eq!(planned.unwrap_err().code(), Code::Unimplemented);
}
