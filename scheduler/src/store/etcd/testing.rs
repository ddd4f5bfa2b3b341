//! Starts the store for tests.

use std::{path::Path, process::Stdio, sync::Arc};

use tokio::process::Command;
use trilby_test_process::free_ports;
use trilby_test_tools::{Group, Progress, Tools};

use super::{
    client::{Client, Credentials},
    jobs::EtcdStore,
    server::with_test_store,
};
use crate::store::interface::Store;

/// Returns a store whose server is unreachable.
pub(crate) fn unreachable() -> Store {
    connect("127.0.0.1:1".to_owned())
}

/// Runs a test with an empty store that needs no other process.
pub(crate) async fn with_empty_store(test: impl AsyncFnOnce(Store)) {
    with_test_store(async |etcd| test(Arc::new(EtcdStore::for_tests(etcd))).await).await;
}

/// Runs a test with a real etcd that has the default limits.
pub(crate) async fn with_server(test: impl AsyncFnOnce(Store)) {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let tools = Tools::ensure(&workspace, &[Group::Etcd], Progress).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let [client, peer] = free_ports()
        .unwrap()
        .map(|port| format!("http://127.0.0.1:{port}"));
    let _etcd = Command::new(tools.path("scheduler/etcd"))
        .current_dir(&directory)
        .arg(format!("--listen-client-urls={client}"))
        .arg(format!("--advertise-client-urls={client}"))
        .arg(format!("--listen-peer-urls={peer}"))
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    test(connect(client)).await;
}

fn connect(endpoint: String) -> Store {
    let etcd = Client::new(&[endpoint], Credentials::default(), None).unwrap();
    Arc::new(EtcdStore::for_tests(etcd))
}
