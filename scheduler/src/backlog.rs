//! Serves the backlog of an app ([`trilby_scheduler_core::backlog`]) to autoscalers over HTTP.
//!
//! The replica that receives a request reads the share of every replica ([`collector`], [`api`]).
//! If any share is missing, the response is an error, on which an autoscaler changes nothing.

mod api;
mod collector;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use anyhow::{Context as _, Result};
use axum::{
    Json, Router,
    extract::{ConnectInfo, Path, State},
    http::StatusCode,
    routing::get,
};
use serde_json::{Value, json};
use tokio::{
    sync::Mutex,
    time::{Interval, MissedTickBehavior, interval, timeout},
};
use trilby_model::NamespacedName;
use trilby_net::{Listener, Quota, SourceAddress};
use trilby_runtime::Process;

pub(crate) use self::{api::BacklogApi, collector::Collector};

/// Minimum time between two requests that reach the dispatchers, which also deliver the jobs.
const REQUEST_INTERVAL: Duration = Duration::from_millis(2);
/// Maximum number of requests in progress per client address. KEDA polls for all of its
/// `ScaledObject`s from one address.
const MAX_REQUESTS_PER_SOURCE: usize = 500;
/// Maximum time that a request waits for its turn and for the replicas. KEDA waits for 3 seconds.
const TIMEOUT: Duration = Duration::from_millis(2_500);
/// Maximum number of idle connections. KEDA keeps one for each `ScaledObject`.
const MAX_WAITING: usize = 1_024;

/// The state that all requests share.
struct Server {
    collector: Collector,
    requests: Quota<SourceAddress>,
    /// Admits one request per client address to `turns`, so that the addresses alternate.
    next_in_line: Quota<SourceAddress>,
    turns: Mutex<Interval>,
}

/// The status and the body of an error response.
type Failure = (StatusCode, String);

/// Starts the server on `port` of `listen_address`.
pub(crate) fn start(
    process: &Process,
    listen_address: &str,
    port: u16,
    collector: Collector,
) -> Result<()> {
    let addresses = trilby_config::listen::addresses(listen_address, port)?;
    let listener = Listener::bind(&addresses, MAX_WAITING);
    let listener =
        listener.with_context(|| format!("failed to listen on --backlog-port {port}"))?;
    let router = Router::new().route("/backlog/{namespace}/{app_id}", get(respond));
    let router = router.with_state(Arc::new(Server::new(collector)));
    let served = trilby_net::http::serve(listener, router, 0, process.stopping().cancelled_owned());
    process.spawn_until_stopping("backlog", served);
    Ok(())
}

async fn respond(
    State(server): State<Arc<Server>>,
    ConnectInfo(client): ConnectInfo<SocketAddr>,
    Path((namespace, app_id)): Path<(String, String)>,
) -> Result<Json<Value>, Failure> {
    let app = NamespacedName::new(&namespace, &app_id);
    let backlog = server.backlog(client.ip().into(), &app).await?;
    Ok(Json(json!({"backlog": backlog})))
}

// === impl Server ===

impl Server {
    fn new(collector: Collector) -> Self {
        let mut turns = interval(REQUEST_INTERVAL);
        turns.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            collector,
            requests: Quota::new(MAX_REQUESTS_PER_SOURCE),
            next_in_line: Quota::new(1),
            turns: Mutex::new(turns),
        }
    }

    async fn backlog(&self, source: SourceAddress, app: &NamespacedName) -> Result<u64, Failure> {
        let Some(_request) = self.requests.try_take_many(source, 1) else {
            let message = format!("{source} has too many requests in progress\n");
            return Err((StatusCode::TOO_MANY_REQUESTS, message));
        };
        let total = async {
            self.wait_for_turn(source).await;
            self.collector.total(app).await
        };
        let cause = match timeout(TIMEOUT, total).await {
            Ok(Ok(total)) => return Ok(total),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "timed out waiting for the replicas".to_owned(),
        };
        let message = format!("failed to count the backlog: {cause}\n");
        Err((StatusCode::SERVICE_UNAVAILABLE, message))
    }

    async fn wait_for_turn(&self, source: SourceAddress) {
        let _place = self.next_in_line.take(source).await;
        self.turns.lock().await.tick().await;
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "the tasks stop with the test")]
mod tests {
    use std::net::IpAddr;

    use futures::future::join_all;
    use jiff::Timestamp;
    use tokio::{
        sync::watch,
        time::{Instant, sleep},
    };
    use tonic::{service::Routes, transport::server::TcpIncoming};
    use trilby_scheduler_core::{Ownership, Partition, PartitionEvent, Quorum};

    use super::*;
    use crate::{dispatcher::Dispatcher, inventory::Inventory, store};

    const OWN: &str = "127.0.0.1:1";

    /// Returns the server of a replica without jobs. The replica is the first of `hosts`.
    fn server(hosts: &[&str]) -> Server {
        let hosts: Vec<_> = hosts.iter().map(ToString::to_string).collect();
        let (dispatcher, handle) = Dispatcher::for_tests(Ownership::Partitioned);
        tokio::spawn(dispatcher.run());
        let partition = Partition {
            index: 0,
            count: hosts.len() as u64,
        };
        handle.leased(Timestamp::MAX);
        handle.send_now(PartitionEvent::Quorum {
            quorum: Quorum {
                partition,
                hosts: hosts.clone(),
                ..Quorum::default()
            },
            revision: i64::MAX,
        });
        handle.send_now(PartitionEvent::Loaded);
        let (_, hosts) = watch::channel(Some(hosts));
        let inventory = Inventory::new(store::unreachable(), &handle);
        Server::new(Collector::new(OWN.to_owned(), inventory, hosts, None))
    }

    async fn request(server: &Server, client: u8) -> Result<u64, Failure> {
        let source = IpAddr::from([10, 0, 0, client]).into();
        let app = NamespacedName::new("shop", "worker");
        server.backlog(source, &app).await
    }

    /// The clock is simulated, so the elapsed time is exact.
    #[tokio::test(start_paused = true)]
    async fn a_flooding_client_is_paced_and_does_not_lock_out_others() {
        let server = server(&[OWN]);
        let started = Instant::now();
        let clients = std::iter::repeat_n(1, 5_000).chain([2]);
        let mut responses = join_all(clients.map(|client| request(&server, client))).await;
        assert_eq!(responses.pop(), Some(Ok(0)));
        let admitted = responses.iter().flatten().count();
        assert!(admitted < 2 * MAX_REQUESTS_PER_SOURCE, "{admitted}");
        assert!(started.elapsed() >= REQUEST_INTERVAL * u32::try_from(admitted).unwrap());
    }

    #[tokio::test(start_paused = true)]
    async fn several_flooding_clients_do_not_make_another_time_out() {
        let server = Arc::new(server(&[OWN]));
        for client in (1..=5).flat_map(|client| [client; MAX_REQUESTS_PER_SOURCE]) {
            let server = Arc::clone(&server);
            tokio::spawn(async move { request(&server, client).await });
        }
        sleep(REQUEST_INTERVAL).await;
        let started = Instant::now();
        assert_eq!(request(&server, 6).await, Ok(0));
        assert!(started.elapsed() <= REQUEST_INTERVAL * 10);
    }

    #[tokio::test]
    async fn a_replica_of_daprs_scheduler_makes_the_request_fail() {
        let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = incoming.local_addr().unwrap().to_string();
        let without_backlogs = trilby_net::http2::Windows::CLIENT
            .grpc_server()
            .add_routes(Routes::default());
        tokio::spawn(without_backlogs.serve_with_incoming(incoming));
        let (status, message) = request(&server(&[OWN, &address]), 1).await.unwrap_err();
        assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
        assert!(message.contains("runs Dapr's scheduler"), "{message}");
    }
}
