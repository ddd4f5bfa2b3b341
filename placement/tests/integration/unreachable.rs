//! Tests sidecars whose connection to placement fails, using real sockets.

use std::time::Duration;

use rstest::rstest;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    sync::oneshot,
    task::JoinSet,
};
use trilby_proto::placement::v1::PlacementOrder;

use crate::common::{Client, Server, host};

const TIMEOUT: Duration = Duration::from_secs(8);
const STAYING: &str = "10.0.0.1:50002";

/// Two hosts of the same actor type. The second connects to placement through a proxy.
struct Setup {
    server: Server,
    staying: Client,
    proxied: Client,
    /// The port at which other sidecars call the proxied host.
    port: TcpListener,
    /// Makes the proxy stop forwarding without closing its connections.
    cut: oneshot::Sender<()>,
    proxy: JoinSet<()>,
}

async fn setup() -> Setup {
    let server = Server::start(TIMEOUT).await;
    let mut staying = server.join(host(STAYING, &["x"])).await;
    staying.unlocked(1).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint =
        trilby_net::http2::endpoint(format!("http://{}", listener.local_addr().unwrap()));
    let (cut, is_cut) = oneshot::channel();
    let mut proxy = JoinSet::new();
    let target = server.address;
    proxy.spawn(async move {
        let (mut client, _) = listener.accept().await.unwrap();
        let mut server = TcpStream::connect(target).await.unwrap();
        tokio::select! {
            _ = copy_bidirectional(&mut client, &mut server) => {}
            _ = is_cut => std::future::pending().await,
        }
    });
    let port = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let report = host(&port.local_addr().unwrap().to_string(), &["x"]);
    let mut connection = server.connect_with(endpoint.unwrap()).await;
    let mut proxied = Client::open(&mut connection, report).await.unwrap();
    tokio::join!(staying.unlocked(2), proxied.unlocked(2));
    Setup {
        server,
        staying,
        proxied,
        port,
        cut,
        proxy,
    }
}

fn ring(table: &PlacementOrder) -> Vec<&str> {
    let hosts = &table.tables.as_ref().unwrap().entries["x"].load_map;
    hosts.keys().map(String::as_str).collect()
}

#[tokio::test]
async fn partitioned_host_stays_in_the_ring_until_its_port_refuses_connections() {
    let mut setup = setup().await;
    setup.cut.send(()).unwrap();
    setup.server.wait_for_hosts(&[STAYING]).await;

    let newcomer = async {
        let mut newcomer = setup.server.join(host("10.0.0.3:50002", &["x", "y"])).await;
        newcomer.settled(&["x", "y"]).await;
        newcomer
    };
    let (table, mut newcomer) = tokio::join!(setup.staying.settled(&["x", "y"]), newcomer);
    assert_eq!(ring(&table), [STAYING, &setup.proxied.host.name]);

    drop(setup.port);
    let version = table.version + 1;
    let (table, _) = tokio::join!(setup.staying.unlocked(version), newcomer.unlocked(version));
    assert_eq!(ring(&table), [STAYING, "10.0.0.3:50002"]);
}

/// Checks that a host that closes its stream is removed from the table immediately. The host's port
/// stays open in each case, so only the closed stream can cause the removal.
#[rstest]
#[case::half_close(|setup: &mut Setup| setup.proxied.close())]
#[case::closed_connection(|setup: &mut Setup| setup.proxy.abort_all())]
#[tokio::test]
async fn host_that_closes_its_stream_is_removed_immediately(#[case] end: fn(&mut Setup)) {
    let mut setup = setup().await;
    end(&mut setup);
    assert_eq!(ring(&setup.staying.unlocked(3).await), [STAYING]);
}

#[tokio::test]
async fn host_that_cancels_its_stream_is_removed_immediately() {
    let mut setup = setup().await;
    drop(setup.proxied);
    assert_eq!(ring(&setup.staying.unlocked(3).await), [STAYING]);
}
