//! Tests a change of replicas during which etcd responds slowly.

#![expect(clippy::disallowed_methods, reason = "the relay ends with its test")]

use std::{net::SocketAddr, sync::Arc, time::Duration};

use tokio::{
    io::{self, AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::Mutex,
    time::{Instant, sleep},
};
use trilby_scheduler_core::etcd::keys::RESTORE;
use trilby_test_http::local_url;
use trilby_test_process::{CommandLine, free_ports};

use crate::{
    replica::Replica,
    sidecar::{Jobs, job},
};

/// The time for which jobs wait after sidecars get a list of replicas.
const PAUSE: Duration = Duration::from_millis(500);

/// Checks that a slow etcd does not use up the pause. daprd cancels the jobs that arrive together
/// with a list of replicas, so they would run twice.
#[tokio::test]
#[ignore = "needs etcd"]
async fn jobs_wait_for_the_reconnection_after_a_slow_read() {
    let [etcd] = free_ports().unwrap();
    let [_owner] = Replica::cluster(&[&format!("--etcd-client-port={etcd}")]);
    let gate = Arc::new(Mutex::new(()));
    let slow = join("slow", start_relay(etcd, gate.clone()).await);
    slow.wait_for_hosts(2).await;
    let mut jobs = Jobs::open(&slow).await;

    let closed = gate.lock().await;
    let new = join("new", etcd);
    new.wait_for_hosts(3).await;
    let mut client = new.client().await;
    for number in 0..30 {
        client.schedule_job(job(&number.to_string())).await.unwrap();
    }
    sleep(PAUSE).await;
    let opened = Instant::now();
    drop(closed);

    jobs.succeed().await;
    let waited = opened.elapsed();
    assert!(waited >= PAUSE, "a job was sent after {waited:?}");
}

/// Starts a replica that uses the etcd at `port`.
fn join(id: &str, port: u16) -> Replica {
    let flags = CommandLine::default()
        .id(id)
        .flag("etcd-embed", false)
        .flag("etcd-client-endpoints", local_url(port, ""));
    Replica::with(flags, &[])
}

/// Relays connections to the etcd at `port`, and returns the relay's port. While `gate` is locked,
/// the relay holds back the first read that a replica makes in a new quorum.
async fn start_relay(port: u16, gate: Arc<Mutex<()>>) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let etcd = SocketAddr::new(address.ip(), port);
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(relay(client, etcd, gate.clone()));
        }
    });
    address.port()
}

async fn relay(client: TcpStream, etcd: SocketAddr, gate: Arc<Mutex<()>>) -> io::Result<()> {
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_etcd, mut to_etcd) = TcpStream::connect(etcd).await?.into_split();
    tokio::spawn(async move { io::copy(&mut from_etcd, &mut to_client).await });
    let mut bytes = Vec::with_capacity(65_536);
    while from_client.read_buf(&mut bytes).await? > 0 {
        if String::from_utf8_lossy(&bytes).contains(RESTORE) {
            drop(gate.lock().await);
        }
        to_etcd.write_all(&bytes).await?;
        bytes.clear();
    }
    Ok(())
}
