//! A placement server for tests, on a local port or in memory, and clients for it.

use std::{
    io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use axum::{body::Body, extract::ConnectInfo};
use futures::{Stream, StreamExt};
use http::StatusCode;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::{
    io::{AsyncRead, AsyncWrite, DuplexStream, duplex},
    sync::{mpsc, watch},
    task::JoinSet,
    time::timeout,
};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{
    Code, Status, Streaming,
    transport::{Channel, Endpoint, server::Connected},
};
use tower::{ServiceExt, service_fn};
use trilby_placement::{
    Config, Gauges, Keepalive, LeaderLease, Namespaces, Role, Rpc, Sessions, TrustedCallers,
    listen, routes, serve,
};
use trilby_placement_core::Settings;
use trilby_proto::placement::v1::{
    Host, HostOperation, PlacementOrder, placement_client::PlacementClient,
};
use trilby_test_process::Wait;

/// The timeout for any wait in a test. It is reached only if the test fails.
pub(crate) const TEST_TIMEOUT: Duration = Duration::from_secs(10);

const KEEPALIVE: Keepalive = Keepalive {
    time: Duration::from_secs(1),
    timeout: Duration::from_secs(1),
};

/// The number of virtual nodes per host.
const REPLICATION_FACTOR: i64 = 100;

/// The buffer size of an in-memory connection, in bytes. The writer blocks when the buffer is full.
const BUFFER_BYTES: usize = 64 * 1024;

pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    /// Receives the server side of each connection, if clients connect in memory.
    pub(crate) memory: Option<mpsc::Sender<DuplexStream>>,
    pub(crate) gauges: Gauges,
    pub(crate) namespaces: Namespaces,
    pub(crate) role: watch::Sender<Role>,
    pub(crate) rpc: Rpc,
    pub(crate) stopping: CancellationToken,
    /// The file with the bearer token for the state endpoint.
    pub(crate) token: tempfile::NamedTempFile,
    /// True if the state endpoint trusts callers on the loopback address.
    pub(crate) trusts_loopback: bool,
    pub(crate) tasks: JoinSet<()>,
    pub(crate) accepted: Arc<AtomicUsize>,
}

pub(crate) struct Client {
    sender: Option<mpsc::Sender<Host>>,
    orders: Streaming<PlacementOrder>,
    pub(crate) host: Host,
}

impl Server {
    pub(crate) async fn start(timeout: Duration) -> Self {
        let gauges = Gauges::default();
        let settings = Settings {
            timeout,
            window: Duration::ZERO,
            unreachable_host_timeout: Duration::from_mins(2),
            replicated: false,
        };
        let config = Config {
            settings,
            replication_factor: REPLICATION_FACTOR,
            gauges: gauges.clone(),
            lease: LeaderLease::unlimited(),
            default_host_lease: None,
        };
        let (namespaces, supervisor) = Namespaces::new(config);
        let role = watch::Sender::new(Role::Leader);
        let rpc = Rpc::new(sessions(&role, &namespaces), false);
        let listener = listen("127.0.0.1", 0, None).await.unwrap();
        let address = listener.address().unwrap();
        let stopping = CancellationToken::new();
        let mut tasks = JoinSet::new();
        let until = stopping.clone();
        tasks.spawn(async move { supervisor.run(until).await.unwrap() });
        let mut server = Self {
            address,
            memory: None,
            gauges,
            namespaces,
            role,
            rpc,
            stopping,
            token: tempfile::NamedTempFile::new().unwrap(),
            trusts_loopback: true,
            tasks,
            accepted: Arc::default(),
        };
        server.serve(listener.incoming());
        server
    }

    /// Starts a server with in-memory connections, for tests that send large messages while the
    /// clock is paused. With TCP, the paused clock would jump ahead whenever all tasks wait for a
    /// TCP acknowledgment.
    pub(crate) async fn in_memory(timeout: Duration) -> Self {
        let mut server = Self::start(timeout).await;
        let (memory, incoming) = mpsc::channel(1);
        server.memory = Some(memory);
        server.serve(ReceiverStream::new(incoming).map(Ok));
        server
    }

    fn serve<C>(&mut self, incoming: impl Stream<Item = io::Result<C>> + Send + 'static)
    where
        C: AsyncRead + AsyncWrite + Connected + Unpin + Send + 'static,
    {
        let accepted = Arc::clone(&self.accepted);
        let incoming = incoming.inspect(move |_| {
            accepted.fetch_add(1, Ordering::Relaxed);
        });
        let server = serve(incoming, self.rpc.clone(), KEEPALIVE, self.stopping.clone());
        self.tasks.spawn(async move { server.await.unwrap() });
    }

    /// Returns the number of connections that the server has accepted.
    pub(crate) fn accepted(&self) -> usize {
        self.accepted.load(Ordering::Relaxed)
    }

    pub(crate) fn endpoint(&self) -> Endpoint {
        trilby_net::http2::endpoint(format!("http://{}", self.address)).unwrap()
    }

    pub(crate) async fn connect(&self) -> PlacementClient<Channel> {
        self.connect_with(self.endpoint()).await
    }

    pub(crate) async fn connect_with(&self, endpoint: Endpoint) -> PlacementClient<Channel> {
        let channel = match self.memory.clone() {
            Some(memory) => {
                let connector = service_fn(move |_| connect_in_memory(memory.clone()));
                endpoint.connect_with_connector(connector).await
            }
            None => endpoint.connect().await,
        };
        PlacementClient::new(channel.unwrap())
    }

    /// Opens a stream on a new connection, and waits for the first placement order.
    pub(crate) async fn join(&self, host: Host) -> Client {
        Client::open(&mut self.connect().await, host).await.unwrap()
    }

    pub(crate) async fn state(&self) -> Value {
        let (_, body) = self.state_for("127.0.0.1:1", None).await;
        serde_json::from_slice(&body).unwrap()
    }

    /// Requests `/placement/state` as if from `address`, with an optional bearer token. Returns the
    /// status and the body.
    pub(crate) async fn state_for(
        &self,
        address: &str,
        token: Option<&str>,
    ) -> (StatusCode, Vec<u8>) {
        let trusted = TrustedCallers {
            token: Some(self.token.path().to_owned()),
            loopback: self.trusts_loopback,
        };
        let router = routes(self.role.subscribe(), self.namespaces.clone(), trusted);
        let mut request = http::Request::get("/placement/state");
        if let Some(token) = token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        let address: SocketAddr = address.parse().unwrap();
        let request = request.extension(ConnectInfo(address)).body(Body::empty());
        let response = router.oneshot(request.unwrap()).await.unwrap();
        let status = response.status();
        let body = axum::body::to_bytes(response.into_body(), usize::MAX).await;
        (status, body.unwrap().to_vec())
    }

    /// Waits until the namespace `default` lists exactly these hosts.
    pub(crate) async fn wait_for_hosts(&self, names: &[&str]) {
        let waited = wait("the hosts are listed")
            .holds(async || self.names().await == names)
            .await;
        assert!(
            waited.is_ok(),
            "expected {names:?}, state {}",
            self.state().await
        );
    }

    async fn names(&self) -> Vec<String> {
        let state = self.state().await;
        let hosts = state["tables"]["default"]["hosts"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        hosts
            .iter()
            .map(|host| host["name"].as_str().unwrap_or_default().to_owned())
            .collect()
    }
}

async fn connect_in_memory(
    server: mpsc::Sender<DuplexStream>,
) -> io::Result<TokioIo<DuplexStream>> {
    let (client, accepted) = duplex(BUFFER_BYTES);
    server.send(accepted).await.map_err(io::Error::other)?;
    Ok(TokioIo::new(client))
}

pub(crate) fn sessions(role: &watch::Sender<Role>, namespaces: &Namespaces) -> Sessions {
    Sessions {
        id: "replica-1".into(),
        role: role.subscribe(),
        namespaces: namespaces.clone(),
        first_message_timeout: Duration::from_millis(500),
        keepalive_timeout: KEEPALIVE.timeout,
    }
}

impl Client {
    /// Opens a stream, and waits until the server sends a placement order or rejects the stream.
    pub(crate) async fn open(
        server: &mut PlacementClient<Channel>,
        host: Host,
    ) -> Result<Self, Status> {
        let (sender, messages) = mpsc::channel(16);
        sender.send(host.clone()).await.unwrap();
        let call = server.report_dapr_status(ReceiverStream::new(messages));
        let response = timeout(TEST_TIMEOUT, call)
            .await
            .expect("timed out waiting for a response");
        let mut client = Self {
            sender: Some(sender),
            orders: response?.into_inner(),
            host,
        };
        if client.host.operation() == HostOperation::Report {
            client.expect_reset().await?;
        }
        Ok(client)
    }

    /// Consumes the initial LOCK and reset. The server sends them only to clients that set
    /// `operation` in their messages.
    async fn expect_reset(&mut self) -> Result<(), Status> {
        let lock = self.next().await?;
        let reset = self.next().await?;
        assert_eq!((&*lock.operation, &*reset.operation), ("lock", "update"));
        let tables = reset.tables.unwrap_or_default();
        assert_ne!(
            tables.replication_factor, REPLICATION_FACTOR,
            "a reset must use a different replication factor"
        );
        Ok(())
    }

    pub(crate) async fn send(&self, message: Host) {
        self.sender.as_ref().unwrap().send(message).await.unwrap();
    }

    /// Half-closes the stream from the client side.
    pub(crate) fn close(&mut self) {
        self.sender = None;
    }

    pub(crate) async fn next(&mut self) -> Result<PlacementOrder, Status> {
        let order = timeout(TEST_TIMEOUT, self.orders.message())
            .await
            .expect("timed out waiting for an order");
        order.map(|order| order.expect("the stream must close with an error status"))
    }

    pub(crate) async fn end(&mut self) -> (Code, String) {
        loop {
            if let Err(status) = self.next().await {
                return (status.code(), status.message().to_owned());
            }
        }
    }

    pub(crate) async fn expect(&mut self, operation: &str, version: u64) -> PlacementOrder {
        let order = self.next().await.unwrap();
        assert_eq!((&*order.operation, order.version), (operation, version));
        order
    }

    pub(crate) async fn acknowledge(&self, operation: HostOperation, version: u64) {
        let id = self.host.id.clone();
        let namespace = self.host.namespace.clone();
        let operation = operation.into();
        self.send(Host {
            id,
            namespace,
            operation,
            version: Some(version),
            ..Host::default()
        })
        .await;
    }

    /// Acknowledges all placement orders until an UNLOCK arrives for `version` or a later version.
    /// Returns the table that this UNLOCK confirms.
    pub(crate) async fn unlocked(&mut self, version: u64) -> PlacementOrder {
        self.acknowledge_until(|table| table.version >= version)
            .await
    }

    /// Acknowledges all placement orders until an UNLOCK arrives for a table with exactly these
    /// actor types. Returns that table.
    pub(crate) async fn settled(&mut self, types: &[&str]) -> PlacementOrder {
        let types_of = |table: &PlacementOrder| {
            let tables = table.tables.as_ref();
            tables.is_some_and(|tables| tables.entries.keys().eq(types))
        };
        self.acknowledge_until(types_of).await
    }

    /// Acknowledges all placement orders until an UNLOCK arrives for a table that satisfies `done`.
    /// Returns that table.
    pub(crate) async fn acknowledge_until(
        &mut self,
        done: impl Fn(&PlacementOrder) -> bool,
    ) -> PlacementOrder {
        let mut table = PlacementOrder::default();
        loop {
            let order = self.next().await.unwrap();
            let operation = match &*order.operation {
                "lock" => HostOperation::Lock,
                "update" => HostOperation::Update,
                _ => HostOperation::Unlock,
            };
            self.acknowledge(operation, order.version).await;
            match operation {
                HostOperation::Update => table = order,
                HostOperation::Unlock if done(&table) => return table,
                _ => {}
            }
        }
    }
}

pub(crate) fn host(name: &str, entities: &[&str]) -> Host {
    Host {
        name: name.into(),
        id: "app".into(),
        namespace: "default".into(),
        entities: entities.iter().map(ToString::to_string).collect(),
        operation: HostOperation::Report.into(),
        ..Host::default()
    }
}

/// Returns the value of a metric for the namespace `default`.
pub(crate) fn sample(server: &Server, name: &str) -> Option<String> {
    let mut registry = prometheus_client::registry::Registry::default();
    server.gauges.register(&mut registry);
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
    let prefix = format!("{name}{{host_namespace=\"default\"}} ");
    text.lines()
        .find_map(|line| line.strip_prefix(&prefix).map(ToOwned::to_owned))
}

/// Returns a wait that polls often, and that fails after [`TEST_TIMEOUT`].
pub(crate) fn wait(condition: &str) -> Wait<'_> {
    Wait::new(condition, TEST_TIMEOUT).every(Duration::from_millis(5))
}
