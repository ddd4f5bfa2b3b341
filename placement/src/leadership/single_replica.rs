//! Leadership for a replica without peers.

use std::time::Duration;

use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use trilby_placement_core::Peers;

use crate::{
    election::ElectionHandle,
    own_address::{OwnAddressError, resolve},
    role::Role,
};

/// The delay before retrying after a failure to accept a connection.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// A replica without peers. It becomes the leader as soon as it listens on the peer port.
///
/// The peer port is open only because probes expect it. Incoming connections are closed without
/// being read.
#[derive(Debug)]
pub(crate) struct SingleReplica {
    address: String,
}

// === impl SingleReplica ===

impl SingleReplica {
    pub(super) fn new(peers: &Peers) -> Self {
        Self {
            address: peers.own_address().into(),
        }
    }

    pub(super) async fn run(
        self,
        election: ElectionHandle,
        stopping: CancellationToken,
    ) -> Result<(), OwnAddressError> {
        let lead = async {
            let address = resolve(&self.address).await?;
            let listener = TcpListener::bind(address).await;
            let listener =
                listener.map_err(|source| OwnAddressError::Listen { address, source })?;
            election.lease.renew_unlimited();
            election.role.send_replace(Role::Leader);
            tracing::info!("became the leader because this is the only replica");
            close_connections(&listener).await
        };
        stopping.run_until_cancelled(lead).await.unwrap_or(Ok(()))
    }
}

async fn close_connections(listener: &TcpListener) -> ! {
    loop {
        if let Err(error) = listener.accept().await {
            tracing::debug!(%error, "failed to accept connection on peer port");
            // The process may be out of file descriptors until some are closed.
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::{io::AsyncReadExt, net::TcpStream, sync::watch};

    use super::*;
    use crate::{LeaderLease, Namespaces, shared::test_config};

    fn election_handle() -> ElectionHandle {
        let lease = LeaderLease::none();
        let (namespaces, _) = Namespaces::new(test_config(lease.clone()));
        let role = watch::Sender::new(Role::Candidate);
        ElectionHandle {
            role,
            lease,
            namespaces,
            steps_down: false,
        }
    }

    #[tokio::test]
    async fn leads_and_closes_connections() {
        let port = trilby_fake_kube::uptime::free_port();
        let address = format!("127.0.0.1:{port}");
        let election = election_handle();
        let stopping = CancellationToken::new();
        let mut role = election.role.subscribe();
        let lease = election.lease.clone();
        let checks = async {
            role.wait_for(|role| *role == Role::Leader).await.unwrap();
            assert!(lease.is_valid());
            let mut connection = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
            assert_eq!(
                connection.read(&mut [0; 8]).await.unwrap_or(0),
                0,
                "the connection must be closed without data"
            );
            stopping.cancel();
        };
        let (result, ()) = tokio::join!(
            SingleReplica { address }.run(election, stopping.clone()),
            checks
        );
        result.unwrap();
    }

    #[tokio::test]
    async fn a_port_in_use_is_an_error() {
        let taken = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = taken.local_addr().unwrap().to_string();
        let run = SingleReplica { address }.run(election_handle(), CancellationToken::new());
        let error = run.await.unwrap_err();
        assert!(
            error
                .to_string()
                .contains("failed to listen for peers on 127.0.0.1:"),
            "{error}"
        );
    }
}
