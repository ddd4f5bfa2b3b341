//! Opens the listeners and spawns the tasks of the proxy and the relay.

use std::{io, net::SocketAddr};

use trilby_config::listen::{ListenAddressError, addresses};
use trilby_net::Listener;
use trilby_runtime::Process;

use crate::server::MAX_IDLE_CONNECTIONS;

/// The reason why a listener cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum ListenError {
    /// The listen address is invalid.
    #[error(transparent)]
    Address(#[from] ListenAddressError),
    /// The address cannot be bound.
    #[error("failed to open the {port} listener on {addresses:?}")]
    Bind {
        /// Name of the listener.
        port: &'static str,
        /// The addresses that were tried.
        addresses: Vec<SocketAddr>,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
}

pub(crate) fn spawn(
    process: &Process,
    name: &'static str,
    task: impl Future<Output = ()> + Send + 'static,
) {
    process.spawn(name, async move {
        task.await;
        Ok::<(), !>(())
    });
}

pub(crate) fn listen(
    name: &'static str,
    address: &str,
    port: u16,
) -> Result<Listener, ListenError> {
    let addresses = addresses(address, port)?;
    Listener::bind(&addresses, MAX_IDLE_CONNECTIONS).map_err(|source| ListenError::Bind {
        port: name,
        addresses,
        source,
    })
}
