//! Follows the app's pods, and stops daprd when no bound pod is left to take its calls.
//!
//! daprd gives up its actors and subscriptions only when it exits, so it must exit before the last
//! bound pod does. Other apps keep calling its address for 20 seconds, and retry only that address
//! (Dapr: `pkg/messaging/direct_messaging.go`). The proxy therefore takes over daprd's internal port,
//! and passes each connection on to a sidecar. A sidecar has the same SPIFFE ID, so mTLS is end to end.

use std::{io, net::SocketAddr, pin::pin, time::Duration};

use futures::{
    Stream, StreamExt,
    future::{Either, join, join_all, join4},
    stream,
};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    sync::watch,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use trilby_proxy_core::{endpoint::Endpoint, handover::AppPods};

use crate::{relay::RETRY_INTERVAL, replicas::Replicas};

/// Interval between the attempts to open daprd's port. Callers are refused until one succeeds.
const BIND_INTERVAL: Duration = Duration::from_millis(1);
/// Maximum time until daprd closes its port. daprd may deny the request to exit, and then gets
/// SIGTERM after its shutdown delay.
const EXIT_TIMEOUT: Duration = Duration::from_mins(1);
/// Delay after a failed accept, for example when the process is out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Time for which the proxy keeps daprd's port. It covers the caches of DNS and of other daprd processes.
/// If the pod still exists after that, daprd must get its port back, or its restarts would slow down.
const PASS_ON_TIME: Duration = Duration::from_mins(1);
/// Maximum number of connections that are passed on at once.
const MAX_CONNECTIONS: usize = 4_096;

type Successors = watch::Receiver<Vec<SocketAddr>>;

/// Updates the forwarder's endpoints, and retires daprd if the app moves to sidecars. Each item of
/// `bound` and `sidecars` lists all such pods. Cancels `may_start` when daprd may reach the app. daprd
/// serves the last bound pods for `delay` after they have begun to terminate. Never returns.
pub async fn follow(
    replicas: &Replicas,
    bound: impl Stream<Item = Vec<Endpoint>>,
    sidecars: impl Stream<Item = Vec<Endpoint>>,
    may_start: CancellationToken,
    delay: Duration,
) {
    let (awaited_sender, awaited) = watch::channel(Some(Vec::new()));
    let (sender, successors) = watch::channel(Vec::new());
    let track = async {
        let mut app = AppPods::default();
        let updates = stream::select(bound.map(Either::Left), sidecars.map(Either::Right));
        let mut updates = pin!(updates);
        while let Some(update) = updates.next().await {
            match update {
                Either::Left(pods) => app.set_bound(pods),
                Either::Right(pods) => app.set_sidecars(pods),
            }
            replicas.forwarder().set_endpoints(app.endpoints());
            sender.send_replace(app.successors());
            awaited_sender.send_replace(app.awaited());
        }
    };
    let start = async {
        wait_for_app(awaited, replicas.settings().connect).await;
        may_start.cancel();
    };
    let retire = retire_while_replaced(replicas, successors, delay);
    join4(track, start, retire, restart_when_stranded(replicas)).await;
}

/// Restarts daprd if no pod listens for its events, because brokers repeat or discard a message that stays
/// unacknowledged. The new daprd takes no work until the app has responded to its startup requests, so
/// the work stays in the broker and the scheduler, as it does for an app that has no sidecar running.
async fn restart_when_stranded(replicas: &Replicas) {
    let mut is_stranded = replicas.forwarder().is_stranded();
    // The channel stays open, because the forwarder owns its sender.
    while is_stranded.wait_for(|is| *is).await.is_ok() {
        tracing::info!("restarting daprd, so that it takes no work until a pod listens");
        replicas.stop_daprd().await;
        if is_stranded.wait_for(|is| !is).await.is_err() {
            return;
        }
    }
}

/// Waits until one of the awaited pods listens, or until none is awaited.
async fn wait_for_app(awaited: watch::Receiver<Option<Vec<SocketAddr>>>, connect: Duration) {
    let listens = async |pod| matches!(timeout(connect, TcpStream::connect(pod)).await, Ok(Ok(_)));
    let current = || awaited.borrow().clone();
    while let Some(pods) = current() {
        if join_all(pods.into_iter().map(listens))
            .await
            .contains(&true)
        {
            return;
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Releases the port if a bound pod returns, so that the kubelet can start daprd again.
async fn retire_while_replaced(replicas: &Replicas, mut successors: Successors, delay: Duration) {
    while successors.wait_for(|all| !all.is_empty()).await.is_ok() {
        let current = successors.clone();
        let retiring = async {
            serve_last_pods(replicas, delay).await;
            if let Err(error) = retire(replicas, &current).await {
                tracing::warn!(%error, "failed to pass calls on to the app's sidecars");
            }
            std::future::pending::<()>().await;
        };
        tokio::select! {
            () = retiring => {}
            _ = successors.wait_for(Vec::is_empty) => {}
        }
    }
}

/// Waits for `delay`, unless the pods exit earlier.
async fn serve_last_pods(replicas: &Replicas, delay: Duration) {
    let start = Instant::now();
    while start.elapsed() < delay && replicas.forwarder().counts().ready > 0 {
        sleep(RETRY_INTERVAL).await;
    }
}

async fn retire(replicas: &Replicas, successors: &Successors) -> io::Result<()> {
    let settings = replicas.settings();
    // A caller uses one port for all addresses of an app.
    let port = successors.borrow().first().map(SocketAddr::port);
    let address = settings.own.zip(port);
    let address = address.ok_or(io::ErrorKind::AddrNotAvailable)?;
    tracing::info!("stopping daprd, because the app has moved to sidecars");
    let serve = async {
        let listener = bind_when_free(address.into()).await?;
        let clients = stream::unfold(listener, async |listener| {
            Some((accept(&listener).await, listener))
        });
        let pass_on = |(number, client)| pass_on(client, number, successors, settings.connect);
        let clients = clients.take_until(sleep(PASS_ON_TIME)).enumerate();
        clients.for_each_concurrent(MAX_CONNECTIONS, pass_on).await;
        Ok(())
    };
    join(replicas.stop_daprd(), serve).await.1
}

async fn bind_when_free(address: SocketAddr) -> io::Result<TcpListener> {
    let deadline = Instant::now() + EXIT_TIMEOUT;
    loop {
        match TcpListener::bind(address).await {
            Err(_) if Instant::now() < deadline => sleep(BIND_INTERVAL).await,
            bound => return bound,
        }
    }
}

async fn accept(listener: &TcpListener) -> TcpStream {
    loop {
        match listener.accept().await {
            Ok((client, _)) => return client,
            Err(_) => sleep(ACCEPT_RETRY_DELAY).await,
        }
    }
}

/// Connects the client to a sidecar. `number` spreads the clients across the sidecars.
async fn pass_on(client: TcpStream, number: usize, successors: &Successors, connect: Duration) {
    let mut sidecars = successors.borrow().clone();
    let first = number.checked_rem(sidecars.len()).unwrap_or_default();
    sidecars.rotate_left(first);
    for address in sidecars {
        if let Ok(Ok(sidecar)) = timeout(connect, TcpStream::connect(address)).await {
            if let Err(error) = copy(client, sidecar).await {
                tracing::debug!(%address, %error, "lost a connection to a sidecar");
            }
            return;
        }
    }
    tracing::debug!("failed to connect to a sidecar");
}

async fn copy(mut client: TcpStream, mut sidecar: TcpStream) -> io::Result<()> {
    client.set_nodelay(true)?;
    sidecar.set_nodelay(true)?;
    copy_bidirectional(&mut client, &mut sidecar).await?;
    Ok(())
}
