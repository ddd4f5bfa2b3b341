//! Starts an empty store of each kind.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
    sync::Arc,
    time::Duration,
};

use jiff::SignedDuration;
use tokio::{process::Command, sync::watch, time::timeout};
use tokio_util::sync::CancellationToken;
use trilby_cluster::{Group, Postgres, Progress, Tools, free_ports};
use trilby_k8s::PodEvents;
use trilby_scheduler_core::Subscription;

use crate::{
    dispatcher::{Dispatcher, JobStream},
    etcd::{Client, Credentials, with_test_store},
    metrics::Metrics,
    store::{
        Member, Store, Subscribers,
        etcd::EtcdStore,
        postgres::{Connector, PostgresStore, Settings, WatermarkStorage},
    },
};

/// Timeout for a test. It is long enough for a heavily loaded host.
const DEADLINE: Duration = Duration::from_mins(1);

/// The kinds of store.
#[derive(Clone, Copy, Debug)]
pub(super) enum Backend {
    Etcd,
    InProcess,
    Postgres,
}

impl Backend {
    /// Runs a test with the store of a running replica.
    pub(super) async fn test(self, test: impl AsyncFnOnce(Store)) {
        self.with_store(async |store| {
            with_replica(&store, async |_| test(store.clone()).await).await;
        })
        .await;
    }

    /// Runs a test with a store on which no replica runs yet.
    pub(super) async fn with_store(self, test: impl AsyncFnOnce(Store)) {
        let test = async |store: Store| timeout(DEADLINE, Box::pin(test(store))).await.unwrap();
        let etcd = |client| Arc::new(EtcdStore::for_tests(client));
        match self {
            Self::Etcd => with_etcd(async |client| test(etcd(client)).await).await,
            Self::InProcess => with_test_store(async |client| test(etcd(client)).await).await,
            Self::Postgres => with_postgres(test).await,
        }
    }
}

/// Runs a replica on `store`, and passes the stream of the app's due jobs to `test`.
pub(super) async fn with_replica(store: &Store, test: impl AsyncFnOnce(JobStream)) {
    let (dispatcher, handle, _writes) = Dispatcher::new(
        SignedDuration::ZERO,
        Metrics::default(),
        PodEvents::default(),
    );
    let stream = handle.open(Subscription {
        namespace: "ns".into(),
        app_id: "app".into(),
        ..Subscription::default()
    });
    let subscribers = Subscribers {
        dispatcher: handle,
        hosts: watch::Sender::new(None),
    };
    let stopping = CancellationToken::new();
    let tested = async {
        test(stream).await;
        stopping.cancel();
    };
    tokio::select! {
        _ = async { tokio::join!(biased; store.run(subscribers, stopping.clone()), tested) } => {}
        never = dispatcher.run() => match never {},
    }
}

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Runs a test with a real PostgreSQL server, which the store reaches over TLS.
async fn with_postgres(test: impl AsyncFnOnce(Store)) {
    let postgres = Postgres::start(&workspace()).unwrap();
    let url_file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&url_file, postgres.url()).unwrap();
    let connector = Connector {
        url_file: url_file.path().to_owned(),
        ca_file: Some(postgres.ca_file()),
    };
    let settings = Settings {
        connector,
        storage: WatermarkStorage::Memory,
        accepted_loss: 0,
    };
    let store = PostgresStore::new(
        settings,
        Member::for_tests(),
        None,
        Arc::default(),
        Metrics::default(),
    );
    test(Arc::new(store)).await;
}

/// Runs a test with a client for a real etcd that has the default limits.
async fn with_etcd(test: impl AsyncFnOnce(Client)) {
    let tools = Tools::ensure(&workspace(), &[Group::Etcd], Progress).unwrap();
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
