//! Simulated sidecars that find the placement leader in the same way as daprd. They record the
//! placement orders (LOCK, UPDATE, UNLOCK) that each replica sends.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use parking_lot::Mutex;
use tokio::{sync::mpsc, task::JoinSet, time::sleep};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use trilby_proto::placement::v1::{
    Host, HostOperation, PlacementOrder, placement_client::PlacementClient,
};
use trilby_test_process::LeaderTerms;

use crate::replicas::{
    FAILOVER_TIMEOUT,
    elections::Elections,
    members::{Incarnation, Replica, Replicas},
    wait,
};

/// A placement order (LOCK, UPDATE or UNLOCK) that a sidecar received.
struct Sent {
    /// The time since the Unix epoch.
    at: Duration,
    source: Incarnation,
    /// Number of hosts in the placement table, or `None` if the order contains no table.
    hosts: Option<usize>,
}

#[derive(Default)]
struct Journal {
    sent: Vec<Sent>,
    /// One entry per sidecar. An entry holds the replica that sent UNLOCK to the sidecar, and the
    /// number of hosts in the sidecar's table. The entry is `None` while the sidecar is waiting for
    /// UNLOCK.
    unlocked: Vec<Option<(Incarnation, usize)>>,
}

/// State that the sidecar tasks share.
#[derive(Clone)]
struct Shared {
    replicas: Arc<Vec<Replica>>,
    journal: Arc<Mutex<Journal>>,
}

pub(crate) struct Sidecars {
    journal: Arc<Mutex<Journal>>,
    _tasks: JoinSet<()>,
    count: usize,
}

const KIND: &str = "actor";

impl Sidecars {
    pub(crate) fn start(count: usize, replicas: &Replicas) -> Self {
        let journal = Arc::new(Mutex::new(Journal {
            unlocked: vec![None; count],
            ..Journal::default()
        }));
        let shared = Shared {
            replicas: replicas.replicas(),
            journal: Arc::clone(&journal),
        };
        let mut tasks = JoinSet::new();
        for index in 0..count {
            tasks.spawn(run_sidecar(index, shared.clone()));
        }
        Self {
            journal,
            _tasks: tasks,
            count,
        }
    }

    /// Waits until all sidecars have received an UNLOCK message from the same replica. Each
    /// sidecar's placement table must also list all sidecars. `gone` identifies a former leader
    /// process, whose messages are ignored.
    pub(crate) async fn wait_until_settled(&self, time: Duration, gone: Option<Incarnation>) {
        let is_settled = async || self.is_settled(gone);
        let waited = wait("the sidecars are unlocked", time)
            .holds(is_settled)
            .await;
        assert!(
            waited.is_ok(),
            "timed out waiting for all sidecars to be unlocked: {:?}",
            self.journal.lock().unlocked
        );
    }

    fn is_settled(&self, gone: Option<Incarnation>) -> bool {
        let journal = self.journal.lock();
        let source = journal.unlocked.iter().flatten().map(|(source, _)| *source);
        let source: BTreeSet<_> = source.collect();
        let full = |unlocked: &Option<(Incarnation, usize)>| {
            unlocked.is_some_and(|(_, hosts)| hosts == self.count)
        };
        source.len() == 1 && source.first() != gone.as_ref() && journal.unlocked.iter().all(full)
    }

    /// Connects one more actor host to a replica. Returns the number of hosts in the first table
    /// that the new host receives.
    pub(crate) async fn first_table_size_of_new_host(
        &self,
        replicas: &Replicas,
        replica: usize,
    ) -> usize {
        let journal = Arc::new(Mutex::new(Journal {
            unlocked: vec![None; self.count + 1],
            ..Journal::default()
        }));
        let shared = Shared {
            replicas: replicas.replicas(),
            journal: Arc::clone(&journal),
        };
        let unlocked = async || journal.lock().unlocked[self.count].map(|(_, hosts)| hosts);
        tokio::select! {
            status = serve(self.count, replica, &shared) => panic!("the stream closed: {status:?}"),
            hosts = wait("a table arrives", FAILOVER_TIMEOUT).find(unlocked) => hosts.unwrap(),
        }
    }

    pub(crate) fn orders(&self) -> usize {
        self.journal.lock().sent.len()
    }

    pub(crate) fn partial_tables_after(&self, order: usize) -> usize {
        let journal = self.journal.lock();
        let tables = journal.sent[order..].iter().filter_map(|sent| sent.hosts);
        tables.filter(|hosts| *hosts < self.count).count()
    }

    /// Asserts that two replicas never sent placement orders (LOCK, UPDATE, UNLOCK) at the same
    /// time.
    pub(crate) fn check_one_leader(&self, replicas: &Replicas) {
        let journal = self.journal.lock();
        let elections = Elections::parse(&replicas.logs());
        let mut terms = LeaderTerms::default();
        for sent in &journal.sent {
            terms.record(elections.term(sent.source, sent.at), sent.at);
        }
        assert_eq!(terms.overlap(), None, "two replicas led at the same time");
    }
}

async fn run_sidecar(index: usize, shared: Shared) {
    let mut next = index;
    loop {
        let replica = next % shared.replicas.len();
        let status = serve(index, replica, &shared).await;
        shared.journal.lock().unlocked[index] = None;
        next += 1;
        // Like daprd, back off only if the replica was unreachable.
        let pause = if status.is_none() {
            250 + 40 * index
        } else {
            5
        };
        sleep(Duration::from_millis(u64::try_from(pause).unwrap())).await;
    }
}

/// Simulates a sidecar on one stream to a replica, until the stream ends. Returns the stream's
/// final gRPC status, or `None` if the replica was unreachable.
async fn serve(index: usize, replica: usize, shared: &Shared) -> Option<Status> {
    let address = shared.replicas[replica].address();
    let endpoint = trilby_net::http2::endpoint(format!("http://{address}")).unwrap();
    let channel = endpoint
        .connect_timeout(Duration::from_millis(500))
        .connect()
        .await
        .ok()?;
    let (sender, messages) = mpsc::channel(8);
    let host = Host {
        name: format!("sidecar-{index}.invalid:50002"),
        id: format!("app-{index}"),
        namespace: "default".into(),
        entities: vec![KIND.into()],
        operation: HostOperation::Report.into(),
        ..Host::default()
    };
    sender.send(host.clone()).await.unwrap();
    let call = PlacementClient::new(channel);
    let call = { call }
        .report_dapr_status(ReceiverStream::new(messages))
        .await;
    let mut orders = match call {
        Ok(response) => response.into_inner(),
        Err(status) => return Some(status),
    };
    let source = (replica, shared.replicas[replica].restarts());
    let mut hosts = 0;
    loop {
        let order = match orders.message().await {
            Ok(Some(order)) => order,
            Ok(None) => return Some(Status::ok("")),
            Err(status) => return Some(status),
        };
        hosts = table_size(&order).unwrap_or(hosts);
        shared.record(index, source, hosts, &order);
        let ack = Host {
            operation: operation(&order).into(),
            version: Some(order.version),
            entities: vec![],
            ..host.clone()
        };
        if sender.send(ack).await.is_err() {
            return Some(Status::unknown("the stream closed"));
        }
    }
}

impl Shared {
    fn record(&self, index: usize, source: Incarnation, hosts: usize, order: &PlacementOrder) {
        let at = UNIX_EPOCH.elapsed().unwrap();
        let hosts_sent = table_size(order);
        let mut journal = self.journal.lock();
        journal.sent.push(Sent {
            at,
            source,
            hosts: hosts_sent,
        });
        journal.unlocked[index] = (order.operation == "unlock").then_some((source, hosts));
    }
}

fn table_size(order: &PlacementOrder) -> Option<usize> {
    let tables = order.tables.as_ref()?;
    Some(
        tables
            .entries
            .get(KIND)
            .map_or(0, |table| table.load_map.len()),
    )
}

pub(crate) fn operation(order: &PlacementOrder) -> HostOperation {
    match &*order.operation {
        "lock" => HostOperation::Lock,
        "update" => HostOperation::Update,
        _ => HostOperation::Unlock,
    }
}
