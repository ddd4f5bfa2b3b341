//! Runs the in-process store of a single-replica scheduler and serves it through etcd's API.

use std::{future::pending, io, net::Ipv4Addr, path::Path};

use anyhow::{Context, Result, ensure};
use tokio::{net::UnixListener, sync::watch};
use tokio_util::sync::CancellationToken;
use trilby_identity::Listener;
use trilby_runtime::Target;
use trilby_scheduler_file_store::{ServeError, Store, serve, serve_unix};

use super::data_dir;
use crate::{
    socket,
    store::etcd::{
        client::Client,
        flags::{EtcdFlags, Settings},
    },
};

/// An open in-process store and the listener for its API.
#[derive(Debug)]
pub(crate) struct InProcess {
    store: Store,
    listener: ApiListener,
    /// The API's address: host:port or the URL of a Unix socket.
    address: String,
}

#[derive(Debug)]
enum ApiListener {
    Tcp(Listener),
    Unix(UnixListener),
}

// === impl InProcess ===

impl InProcess {
    /// Opens the store in the configured data directory and binds its listener.
    ///
    /// # Errors
    /// Returns an error if the store cannot be opened, the listener cannot be bound, or the data
    /// directory holds etcd data instead.
    pub(crate) async fn open(settings: &Settings) -> Result<Self> {
        let etcd = data_dir::path(settings);
        let directory = etcd.with_file_name(data_dir::STORE);
        let is_free = directory
            .try_exists()
            .and_then(|exists| Ok(exists || data_dir::is_empty(&etcd)?));
        ensure!(
            is_free.with_context(|| format!("failed to read {}", directory.display()))?,
            "{} contains jobs stored by etcd: start once without --etcd-in-process and back up \
             the jobs, then remove that directory, restart with --etcd-in-process and restore the \
             jobs",
            etcd.display()
        );
        let quota = settings.flags.etcd_space_quota.units().unwrap_or(i64::MAX);
        // Lock the store before listening, so that a second process cannot replace the socket.
        let store = Store::open(&directory, quota.unsigned_abs())?;
        let (listener, address) = listen(&settings.flags).await?;
        Ok(Self {
            store,
            listener,
            address,
        })
    }

    /// Returns a client for the store.
    ///
    /// # Errors
    /// Returns an error if the listener's address is not a valid URL.
    pub(crate) fn client(&self) -> Result<Client> {
        Ok(Client::in_process(
            self.store.handle(),
            self.address.clone(),
        )?)
    }

    /// Serves the store until `stopping` is canceled. Reports `ready` as healthy while the store
    /// has space for new jobs.
    ///
    /// # Errors
    /// Returns an error if a disk operation or the API server fails.
    pub(crate) async fn run(
        self,
        ready: Target,
        stopping: CancellationToken,
    ) -> Result<(), ServeError> {
        let reported = report(self.store.is_full(), ready);
        let serving = async {
            match self.listener {
                ApiListener::Tcp(listener) => serve(self.store, listener, stopping).await,
                ApiListener::Unix(listener) => serve_unix(self.store, listener, stopping).await,
            }
        };
        tokio::select! {
            served = serving => served,
            never = reported => match never {},
        }
    }
}

/// Opens the in-process store in `directory` and runs `work` with a client for it.
pub(crate) async fn with_store<F: Future>(
    directory: &Path,
    work: impl FnOnce(Client) -> F,
) -> Result<F::Output> {
    let store = Store::open(directory, u64::MAX)?;
    let listener = Listener::bind(&[(Ipv4Addr::LOCALHOST, 0).into()], None).await?;
    let address = listener.address()?.to_string();
    let client = Client::in_process(store.handle(), address)?;
    let done = CancellationToken::new();
    let worked = async {
        let _done = done.drop_guard_ref();
        Ok(work(client).await)
    };
    let ((), output) = tokio::try_join!(serve(store, listener, done.clone()), worked)?;
    Ok(output)
}

/// Binds the Unix socket or TCP port that the flags select. Returns the listener and its address.
async fn listen(flags: &EtcdFlags) -> Result<(ApiListener, String)> {
    let Some(path) = &flags.etcd_client_socket else {
        let listener = listen_tcp(flags).await?;
        let address = listener.address()?.to_string();
        return Ok((ApiListener::Tcp(listener), address));
    };
    Ok((ApiListener::Unix(socket::listen(path)?), socket::url(path)))
}

/// Listens on the port where the `dapr scheduler` command expects etcd. If that port is in use,
/// listens on a random port instead. Everything except the `dapr scheduler` command still works in
/// that case.
async fn listen_tcp(flags: &EtcdFlags) -> Result<Listener> {
    let host = &flags.etcd_client_listen_address;
    let port = flags.etcd_client_port;
    match Listener::bind(&trilby_config::listen::addresses(host, port)?, None).await {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            tracing::warn!(
                port,
                "the etcd client port is already in use, so `dapr scheduler` cannot show the \
                 jobs; run `ss -ltnp` to find the process that uses the port"
            );
            let any = trilby_config::listen::addresses(host, 0)?;
            Listener::bind(&any, None).await
        }
        bound => bound,
    }
    .with_context(|| format!("failed to listen on port {port} for `dapr scheduler`"))
}

async fn report(mut is_full: watch::Receiver<bool>, ready: Target) -> ! {
    loop {
        let full = *is_full.borrow_and_update();
        ready.set(!full);
        if full {
            tracing::error!("the store is full; rejecting new jobs");
        }
        if is_full.changed().await.is_err() {
            pending::<!>().await;
        }
    }
}
