//! Starts the store for tests.

use std::{
    path::Path,
    process::{Command, Stdio},
    sync::Arc,
};

use trilby_test_http::local_url;
use trilby_test_process::{CommandLine, Process, free_ports};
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
    let [client, peer] = free_ports().unwrap();
    let mut etcd = Command::new(tools.path("scheduler/etcd"));
    etcd.args(CommandLine::etcd(
        &directory.path().join("etcd"),
        client,
        peer,
    ));
    let _etcd = Process::spawn(etcd.stderr(Stdio::null())).unwrap();
    test(connect(local_url(client, ""))).await;
}

fn connect(endpoint: String) -> Store {
    let etcd = Client::new(&[endpoint], Credentials::default(), None).unwrap();
    Arc::new(EtcdStore::for_tests(etcd))
}
