//! The connections to the other replicas.
//!
//! Raft waits only briefly for a response, and a new connection needs three round trips. An exchange
//! therefore continues after Raft has given up, and leaves its connection to the next request.

use std::{collections::HashMap, io, sync::Arc};

use futures::{SinkExt, StreamExt};
use parking_lot::Mutex;
use rustls::ClientConfig;
use tokio::{
    sync::oneshot,
    task::JoinSet,
    time::{Instant, timeout},
};
use trilby_identity::Socket;
use trilby_placement_core::Peers;

use super::{
    message::{self, MessageStream, Reply, Request},
    migration::{DaprConnection, Migration},
    timing::{EXCHANGE_TIMEOUT, IDLE_TIMEOUT},
};

/// Sends requests to the other replicas. Clones share their connections.
#[derive(Clone)]
pub(super) struct Connections {
    pool: Arc<Pool>,
    exchanges: Arc<Mutex<JoinSet<()>>>,
}

struct Pool {
    tls: Option<Arc<ClientConfig>>,
    migration: Migration,
    /// The unused connections to each replica, with the time of their last use, oldest first.
    idle: Mutex<HashMap<String, Vec<(Instant, Connection)>>>,
}

enum Connection {
    Trilby(MessageStream<Box<dyn Socket>>),
    Dapr(DaprConnection),
}

// === impl Connections ===

impl Connections {
    pub(super) fn new(tls: Option<Arc<ClientConfig>>, migration: Migration) -> Self {
        let idle = Mutex::default();
        Self {
            pool: Arc::new(Pool {
                tls,
                migration,
                idle,
            }),
            exchanges: Arc::default(),
        }
    }

    /// Sends a request to the replica `target`, and returns its response. Canceling this call does not
    /// cancel the exchange.
    pub(super) async fn send(&self, target: String, request: Request) -> io::Result<Reply> {
        let (sender, reply) = oneshot::channel();
        let pool = Arc::clone(&self.pool);
        self.spawn(async move {
            if let Ok(reply) = timeout(EXCHANGE_TIMEOUT, pool.exchange(&target, &request)).await {
                // Raft may have given up.
                let _ = sender.send(reply);
            }
        });
        reply.await.map_err(|_| io::ErrorKind::TimedOut)?
    }

    fn spawn(&self, exchange: impl Future<Output = ()> + Send + 'static) {
        let mut exchanges = self.exchanges.lock();
        while exchanges.try_join_next().is_some() {}
        exchanges.spawn(exchange);
    }
}

// === impl Pool ===

impl Pool {
    async fn exchange(&self, target: &str, request: &Request) -> io::Result<Reply> {
        let directory = &self.migration.directory;
        let is_dapr = matches!(request, Request::Append(..)) && directory.is_dapr(target);
        // An idle connection fails if the replica has restarted. Raft requests can be repeated.
        if let Some(mut connection) = self.take(target, is_dapr)
            && let Ok(reply) = connection.send(request, directory.peers()).await
        {
            self.keep(target, connection);
            return Ok(reply);
        }
        let mut connection = self.connect(target, is_dapr).await?;
        let reply = connection.send(request, directory.peers()).await;
        // Dapr and Trilby replicas both close a connection that uses the other's protocol, so a
        // failure means that the next attempt should use the other protocol.
        directory.set_dapr(target, is_dapr == reply.is_ok());
        reply.inspect(|_| self.keep(target, connection))
    }

    async fn connect(&self, target: &str, is_dapr: bool) -> io::Result<Connection> {
        let address = self.migration.directory.address(target);
        let socket = trilby_identity::dial(&address, self.tls.as_ref()).await?;
        Ok(if is_dapr {
            Connection::Dapr(DaprConnection::new(socket))
        } else {
            Connection::Trilby(message::framed(socket))
        })
    }

    /// Returns the connection that was used last. Closes those with the wrong protocol, and those that
    /// the other replica is about to close.
    fn take(&self, target: &str, is_dapr: bool) -> Option<Connection> {
        let mut idle = self.idle.lock();
        let idle = idle.get_mut(target)?;
        idle.retain(|(since, connection)| {
            since.elapsed() < IDLE_TIMEOUT / 2
                && matches!(connection, Connection::Dapr(_)) == is_dapr
        });
        idle.pop().map(|(_, connection)| connection)
    }

    fn keep(&self, target: &str, connection: Connection) {
        let mut idle = self.idle.lock();
        let idle = idle.entry(target.to_owned()).or_default();
        idle.push((Instant::now(), connection));
    }
}

// === impl Connection ===

impl Connection {
    async fn send(&mut self, request: &Request, peers: &Peers) -> io::Result<Reply> {
        match self {
            Self::Trilby(messages) => {
                messages.send(message::write(request)?).await?;
                message::read(
                    &messages
                        .next()
                        .await
                        .ok_or(io::ErrorKind::UnexpectedEof)??,
                )
            }
            // A Dapr replica stores no entries, which to Raft looks like a Trilby replica that
            // restarts.
            Self::Dapr(dapr) => Ok(if dapr.heartbeat(peers.own_address()).await? {
                Reply::Append(Ok(request.last_log_id()))
            } else {
                Reply::Failed("the Dapr replica has already voted for another Dapr replica".into())
            }),
        }
    }
}
