//! Starts an empty store of each kind.

use std::{path::Path, process::Stdio, sync::Arc, time::Duration};

use tokio::{process::Command, time::timeout};
use trilby_cluster::{Group, Progress, Tools, free_ports};

use crate::{
    etcd::{Client, Credentials, with_test_store},
    store::{Store, etcd::EtcdStore},
};

/// Timeout for a test. It is long enough for a heavily loaded host.
const DEADLINE: Duration = Duration::from_mins(1);

/// The kinds of store.
#[derive(Clone, Copy, Debug)]
pub(super) enum Backend {
    Etcd,
    InProcess,
}

impl Backend {
    pub(super) async fn test(self, test: impl AsyncFnOnce(Store)) {
        let on_etcd = async |client| {
            let store = Arc::new(EtcdStore::for_tests(client));
            timeout(DEADLINE, Box::pin(test(store))).await.unwrap();
        };
        match self {
            Self::Etcd => with_etcd(on_etcd).await,
            Self::InProcess => with_test_store(on_etcd).await,
        }
    }
}

/// Runs a test with a client for a real etcd that has the default limits.
async fn with_etcd(test: impl AsyncFnOnce(Client)) {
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
    test(Client::new(&[client], Credentials::default(), None).unwrap()).await;
}
