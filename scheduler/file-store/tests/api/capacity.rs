//! Tests for large commits and for a full store.

use tokio::time::timeout;
use tonic::{Code, Status};
use trilby_proto::etcd::{
    AlarmRequest, DeleteRangeRequest, PutRequest, StatusRequest, StatusResponse,
    kv_client::KvClient, maintenance_client::MaintenanceClient,
};
use trilby_scheduler_file_store::Store;

use crate::{
    requests::TestRequest,
    server::{DEADLINE, Server, next, serving},
};

const MIB: usize = 1024 * 1024;

fn key(number: usize) -> String {
    format!("job-{number:04}")
}

async fn put(store: &Server, number: usize, bytes: usize) -> Result<(), Status> {
    let request = PutRequest {
        key: key(number).into(),
        value: vec![1; bytes].into(),
        lease: 0,
    };
    let mut client = KvClient::new(store.channel.clone());
    client.put(request).await.map(drop)
}

/// Deletes the first `count` keys in one transaction.
async fn delete(store: &mut Server, count: usize) {
    let request = DeleteRangeRequest {
        key: key(0).into(),
        range_end: key(count).into(),
        prev_kv: false,
    };
    let response = store.send(&TestRequest::Delete(request)).await;
    assert!(
        response.contains(&format!("deleted: {count},")),
        "{response}"
    );
}

async fn status(store: &Server) -> StatusResponse {
    let mut client = MaintenanceClient::new(store.channel.clone());
    client.status(StatusRequest {}).await.unwrap().into_inner()
}

/// Returns two counts of the active alarms: one from the `Alarm` RPC and one from the `Status` RPC.
async fn alarms(store: &Server) -> [usize; 2] {
    let mut client = MaintenanceClient::new(store.channel.clone());
    let listed = client.alarm(AlarmRequest::default()).await.unwrap();
    [
        listed.get_ref().alarms.len(),
        status(store).await.errors.len(),
    ]
}

#[tokio::test]
async fn neither_a_large_delete_nor_a_compaction_cancels_a_watch() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::open(folder.path(), u64::MAX).unwrap();
    serving(store, async |mut store| {
        for number in 0..20 {
            put(&store, number, MIB).await.unwrap();
        }
        delete(&mut store, 20).await;
        let deleted = store.revision();
        store.send(&TestRequest::Compact(deleted)).await;
        for (prev_kv, expected) in [(false, (false, 20)), (true, (true, 0))] {
            let mut watch = store.watch(deleted, prev_kv).await;
            assert!(next(&mut watch).await.created);
            let response = next(&mut watch).await;
            assert_eq!((response.canceled, response.events.len()), expected);
        }
    })
    .await;
}

#[tokio::test]
async fn status_follows_the_size_of_the_keys_across_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let open = || Store::open(folder.path(), u64::MAX).unwrap();
    let mut in_use = 0;
    serving(open(), async |mut store| {
        for (number, bytes) in [(0, 50_000), (1, 20_000), (1, 10_000)] {
            put(&store, number, bytes).await.unwrap();
        }
        delete(&mut store, 1).await;
        let status = status(&store).await;
        in_use = status.db_size_in_use;
        assert!((10_000..10_100).contains(&in_use) && in_use < status.db_size);
    })
    .await;
    serving(open(), async |store| {
        assert_eq!(status(&store).await.db_size_in_use, in_use);
    })
    .await;
}

/// Checks that a full store accepts deletes and then recovers. The test deletes the keys at the
/// start of the file, so the file shrinks only if the other keys are moved.
#[tokio::test]
async fn a_full_store_accepts_deletes_and_then_recovers() {
    const VALUE: usize = 60_000;
    let folder = tempfile::tempdir().unwrap();
    let store = Store::open(folder.path(), 6 * MIB as u64).unwrap();
    let mut is_full = store.is_full();
    serving(store, async |mut store| {
        let mut count = 0;
        let rejection = loop {
            match put(&store, count, VALUE).await {
                Ok(()) => count += 1,
                Err(status) => break status,
            }
        };
        assert_eq!(rejection.code(), Code::ResourceExhausted);
        assert_eq!(alarms(&store).await, [1, 1]);
        let mut becomes = async |full| {
            let changed = timeout(DEADLINE / 2, is_full.wait_for(|is_full| *is_full == full));
            assert!(changed.await.is_ok(), "is_full did not become {full}");
        };
        becomes(true).await;
        delete(&mut store, count / 3).await;
        becomes(false).await;
        assert_eq!(alarms(&store).await, [0, 0]);
        for number in 0..count / 6 {
            put(&store, number, VALUE).await.unwrap();
        }
    })
    .await;
}
