//! Starts an empty store of each kind.

use std::time::Duration;

use tokio::{sync::watch, time::timeout};
use tokio_util::sync::CancellationToken;
use trilby_scheduler_core::Subscription;

use crate::{
    dispatcher::{Dispatcher, JobStream},
    store::{Store, Subscribers, etcd, postgres},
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
        match self {
            Self::Etcd => etcd::testing::with_server(test).await,
            Self::InProcess => etcd::testing::with_empty_store(test).await,
            Self::Postgres => postgres::testing::with_server(test).await,
        }
    }
}

/// Runs a replica on `store`, and passes the stream of the app's due jobs to `test`.
pub(super) async fn with_replica(store: &Store, test: impl AsyncFnOnce(JobStream)) {
    let (dispatcher, handle) = Dispatcher::for_tests(store.ownership());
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
