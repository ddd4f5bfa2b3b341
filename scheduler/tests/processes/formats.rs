//! Tests the frozen samples of the job stores and of a backup (docs/reference/formats.md).

mod content;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use prost::encoding::decode_varint;
use rstest::rstest;
use trilby_proto::{
    backup::v1::Job,
    etcd::RangeRequest,
    scheduler::v1::{GetJobRequest, WatchJobsResponse},
};
use trilby_scheduler_backup::format::{Decoder, Encoder};
use trilby_scheduler_core::etcd::keys::LEADERSHIP;
use trilby_test_process::{free_ports, output};

use crate::{
    deployment::eventually,
    postgres::backups::{export, restore, start_with_etcd},
    replica::Replica,
    sidecar::{Jobs, job},
};

pub(crate) const CHANGED: &str = "a stored format has changed; see docs/reference/formats.md";

pub(crate) fn sample(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/samples");
    folder.join(name)
}

/// Stores the content of the samples with this release.
pub(crate) async fn fill(replica: &Replica, admin_port: u16) {
    for request in content::jobs() {
        replica.client().await.schedule_job(request).await.unwrap();
    }
    let mut jobs = Jobs::open(replica).await;
    assert_eq!(jobs.succeed().await, content::FIRED);
    let has_progress = |job: &Job| !job.progress.is_empty();
    let find = async || export(admin_port).await.into_iter().find(has_progress);
    eventually("the tick is stored", find).await;
}

/// Asserts that a scheduler has every field of the samples' jobs, and does not repeat their tick.
pub(crate) async fn assert_is_whole(replica: &Replica) {
    replica.wait_for_hosts(1).await;
    let mut client = replica.client().await;
    for expected in content::jobs() {
        let request = GetJobRequest {
            name: expected.name,
            metadata: expected.metadata,
        };
        let found = client.get_job(request).await.unwrap().into_inner();
        assert_eq!(found.job, expected.job);
    }
    // A job that had lost its progress would fire first, because it is older.
    client.schedule_job(job("new")).await.unwrap();
    let WatchJobsResponse { name, .. } = Jobs::open(replica).await.next().await.unwrap();
    assert_eq!(name, "new");
}

/// Returns the stored bytes of all jobs, without their random partition IDs.
pub(crate) fn comparable(jobs: Vec<Job>) -> Vec<(String, [Vec<u8>; 2])> {
    let strip = |job: Job| {
        (
            job.name,
            [&job.record, &job.progress].map(|bytes| without_id(bytes)),
        )
    };
    jobs.into_iter().map(strip).collect()
}

/// Removes the partition ID, which is the first field of a record and of a counter.
fn without_id(message: &[u8]) -> Vec<u8> {
    let Some(mut rest) = message.strip_prefix(&[0x08]) else {
        return message.to_vec();
    };
    decode_varint(&mut rest).unwrap();
    rest.to_vec()
}

/// Returns all keys and values that outlive a replica.
async fn entries(replica: &Replica) -> Vec<(String, Vec<u8>)> {
    replica.wait_for_hosts(1).await;
    let all = RangeRequest {
        key: vec![0].into(),
        range_end: vec![0].into(),
        ..RangeRequest::default()
    };
    let found = replica.etcd_client().range(all).await.unwrap().into_inner();
    let entries = found.kvs.into_iter().map(|entry| {
        let key = String::from_utf8_lossy(&entry.key).into_owned();
        (key, without_id(&entry.value))
    });
    entries
        .filter(|(key, _)| !key.starts_with(LEADERSHIP))
        .collect()
}

fn start_on(archive: &str, flags: &[&str]) -> (Replica, tempfile::TempDir) {
    let data = tempfile::tempdir().unwrap();
    let mut tar = Command::new("tar");
    tar.args(["--extract", "--no-same-owner", "--file"]);
    output(tar.arg(sample(archive)).arg("-C").arg(data.path())).unwrap();
    let folder = format!("--etcd-data-dir={}", data.path().display());
    let [replica] = Replica::cluster(&[flags, &[&folder]].concat());
    (replica, data)
}

#[rstest]
#[case::etcd("etcd-dapr-0.1-1424c68f.tar.gz", &[])]
#[case::file_store("file-store-1-f03c9e26.tar.gz", &["--etcd-in-process"])]
#[tokio::test]
#[ignore = "needs etcd"]
async fn frozen_store_opens_whole_and_equals_a_new_one(
    #[case] archive: &str,
    #[case] flags: &[&str],
) {
    let [admin_port] = free_ports().unwrap();
    let [new] = Replica::cluster(&[flags, &[&format!("--admin-port={admin_port}")]].concat());
    new.wait_for_hosts(1).await;
    fill(&new, admin_port).await;

    let (frozen, _data) = start_on(archive, flags);
    let stored = entries(&frozen).await;
    assert_is_whole(&frozen).await;
    assert_eq!(entries(&new).await, stored, "{CHANGED}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn frozen_backup_restores_whole_and_equals_a_new_one() {
    let file = fs::read(sample("backup-1-d6118c09.bin")).unwrap();
    let mut decoder = Decoder::new(&*file).unwrap();
    let (mut encoder, header) = Encoder::new(decoder.header());
    let jobs: Vec<Job> = decoder.by_ref().collect();
    decoder.finish().unwrap();

    let (restored, admin_port) = start_with_etcd().await;
    restore(admin_port, jobs.clone()).await;
    assert_is_whole(&restored).await;

    let body = encoder.encode(&jobs).unwrap();
    assert_eq!([header, body, encoder.finish()].concat(), file, "{CHANGED}");
    let (new, admin_port) = start_with_etcd().await;
    fill(&new, admin_port).await;
    let exported = export(admin_port).await;
    assert_eq!(comparable(exported), comparable(jobs), "{CHANGED}");
}
