//! TCP connections through a simulated [`Network`].

use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::{TcpListener, TcpStream};

use crate::Network;

/// A TCP proxy that injects network faults in front of any server. It runs until its Tokio runtime
/// shuts down.
#[derive(Clone, Debug)]
pub struct Relay {
    /// Address on which the relay listens.
    pub address: SocketAddr,
    /// Network that carries the relayed connections.
    pub network: Network,
}

// === impl Relay ===

impl Relay {
    /// Starts a relay from a free port to `target`.
    ///
    /// # Panics
    /// Panics if no port can be bound.
    pub async fn start(target: SocketAddr) -> Self {
        let network = Network::default();
        let carrying = network.clone();
        let address = listen(network.clone(), move |near| {
            let network = carrying.clone();
            async move {
                // If the target is unreachable, the client's connection is closed.
                if let Ok(far) = TcpStream::connect(target).await {
                    network.carry(near, far).await;
                }
            }
        })
        .await;
        Self { address, network }
    }
}

/// Listens on a free port. Calls `accept` for each connection that the simulated network allows.
pub(crate) async fn listen<F>(
    network: Network,
    accept: impl Fn(TcpStream) -> F + Send + Sync + Clone + 'static,
) -> SocketAddr
where
    F: Future<Output = ()> + Send + 'static,
{
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
    let listener = listener.expect("failed to bind a port");
    let address = listener.local_addr().expect("the listener is bound");
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let network = network.clone();
            let accept = accept.clone();
            tokio::spawn(async move {
                if network.reach().await.is_ok() {
                    accept(stream).await;
                }
            });
        }
    });
    address
}
