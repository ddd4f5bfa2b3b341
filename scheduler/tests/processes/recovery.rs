//! Tests of the recovery from one replica, and of who may read or replace all jobs.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use futures::TryStreamExt;
use tonic::{Code, Status};
use trilby_proto::backup::v1::{
    BeginRequest, ExportRequest, RecoverRequest, RecoveryPlan, exports_client::ExportsClient,
    recoveries_client::RecoveriesClient, restores_client::RestoresClient,
};

use crate::deployment::{Deployment, eventually};

async fn plan(hosts: &Deployment, index: usize) -> Result<RecoveryPlan, Status> {
    let mut client = RecoveriesClient::new(hosts.admin(index).await);
    Ok(client.plan(RecoverRequest::default()).await?.into_inner())
}

async fn recover(hosts: &Deployment, index: usize) -> Result<(), Status> {
    let mut client = RecoveriesClient::new(hosts.admin(index).await);
    let reports = client.recover(RecoverRequest::default()).await?;
    reports.into_inner().try_for_each(async |_| Ok(())).await
}

/// Returns the contents of the write-ahead log in a data directory.
fn log(data: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let files = fs::read_dir(data.join("member/wal")).unwrap();
    let files = files.map(|entry| entry.unwrap().path());
    let files = files.filter(|file| file.extension().is_some_and(|extension| extension == "wal"));
    let read = |file: PathBuf| (file.file_name().unwrap().into(), fs::read(&file).unwrap());
    files.map(read).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn one_replica_rebuilds_the_cluster_once_the_others_are_known_to_be_empty() {
    let mut hosts = Deployment::new().await;
    hosts.add(0..3, 3).await;
    hosts.check(3).await;
    // The survivor confirms that it has the job.
    hosts.store_through(1).await;
    assert_eq!(plan(&hosts, 1).await.unwrap().survivor, "");
    assert_eq!(recover(&hosts, 1).await.unwrap_err().code(), Code::Aborted);

    hosts.replicas[0] = None;
    hosts.replicas[2] = None;
    hosts.start(0, 3);
    hosts.admin(0).await;
    let refusal = recover(&hosts, 1).await.unwrap_err();
    assert!(
        refusal.message().contains("--lost=scheduler-2"),
        "{refusal}"
    );

    hosts.start(2, 3);
    let planned = eventually("all replicas respond", async || plan(&hosts, 0).await.ok()).await;
    assert_eq!(
        (&*planned.survivor, planned.is_survivor),
        ("scheduler-1", false)
    );
    assert_eq!(recover(&hosts, 0).await.unwrap_err().code(), Code::Aborted);
    let volume = hosts.replica(1).data_dir().join("default-scheduler-1");
    // The original no longer changes once etcd has stopped and the copy has begun.
    let original = async || {
        let is_copying = volume.join("dapr-0.1-recovering").exists();
        is_copying.then(|| log(&volume.join("dapr-0.1")))
    };
    let (recovered, before) = tokio::join!(
        recover(&hosts, 1),
        eventually("the recovery begins", original)
    );
    recovered.unwrap();
    hosts.check(3).await;
    assert!(log(&volume.join("dapr-0.1-before-recovery")) == before);
}

#[tokio::test(flavor = "multi_thread")]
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
        let survivor = format!("scheduler-{index}");
        let lost = Vec::new();
        let mut client = RecoveriesClient::new(hosts.admin(index).await);
        client.recover(RecoverRequest { survivor, lost }).await
    };
    // The recovery continues although its client disconnects.
    drop(from(0).await.unwrap());
    let refusal = from(1).await.unwrap_err();
    assert!(
        refusal.message().contains("already running on scheduler-0"),
        "{refusal}"
    );
    hosts.wait_for_voters(5).await;
    hosts.check(5).await;
}

/// A replica that starts without a quorum has an etcd that serves no requests.
#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_can_be_repeated_after_the_survivor_was_killed() {
    let mut hosts = Deployment::new().await;
    hosts.add(0..3, 3).await;
    hosts.store_through(0).await;
    hosts.replicas[1..].fill_with(|| None);
    for index in 1..3 {
        hosts.start(index, 3);
        hosts.admin(index).await;
    }
    let copy = hosts.replica(0).data_dir();
    let copy = copy.join("default-scheduler-0/dapr-0.1-recovering");
    let is_copying = async || copy.exists().then_some(());
    tokio::select! {
        result = recover(&hosts, 0) => panic!("the recovery should make a copy: {result:?}"),
        () = eventually("the recovery begins", is_copying) => {}
    }
    hosts.start(0, 3);

    // The kill may have come after the copy was adopted.
    if !plan(&hosts, 0).await.unwrap().survivor.is_empty() {
        recover(&hosts, 0).await.unwrap();
    }
    hosts.wait_for_voters(3).await;
    hosts.check(3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_grpc_port_exports_jobs_only_to_the_backup_pod_and_changes_none() {
    const BACKUPS: &str = "spiffe://localhost/ns/default/dapr-scheduler-backups";
    let mut hosts = Deployment::new().await;
    hosts.add(0..1, 1).await;
    let export = async |hosts: &Deployment, id| {
        let mut client = ExportsClient::new(hosts.connect_as(0, id).await);
        let exported = client.export(ExportRequest {}).await;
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
