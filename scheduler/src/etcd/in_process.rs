//! The store of a scheduler that is alone: in this process, behind the API of an etcd.

use std::{convert::Infallible, future::pending, io};

use anyhow::{Context, Result, ensure};
use tokio::{net::UnixListener, sync::watch};
use tokio_util::sync::CancellationToken;
use trilby_identity::Listener;
use trilby_runtime::Target;
use trilby_scheduler_store::{ServeError, Store, serve, serve_unix};

use super::{Client, data_dir, socket};
use crate::flags::{EtcdFlags, Flags};

/// An open store.
#[derive(Debug)]
pub(crate) struct InProcess {
    store: Store,
    listener: ApiListener,
    /// host:port, or the URL of a Unix socket.
    address: String,
}

#[derive(Debug)]
enum ApiListener {
    Tcp(Listener),
    Unix(UnixListener),
}

// === impl InProcess ===

impl InProcess {
    /// Opens the store that the flags mean.
    ///
    /// # Errors
    /// If it can't be opened, or there are jobs of an etcd instead.
    pub(crate) async fn open(flags: &Flags) -> Result<Self> {
        let etcd = data_dir::path(flags);
        let directory = etcd.with_file_name(data_dir::STORE);
        let is_free = directory
            .try_exists()
            .and_then(|is_there| Ok(is_there || data_dir::is_empty(&etcd)?));
        ensure!(
            is_free.with_context(|| format!("read {}", directory.display()))?,
            "the jobs in {} are those of an etcd: start once without --etcd-in-process for `dapr \
             scheduler export`, remove that directory, and import them here",
            etcd.display()
        );
        let quota = flags.etcd.etcd_space_quota.units().unwrap_or(i64::MAX);
        // The store's lock comes first, so that a second process cannot replace the socket.
        let store = Store::open(&directory, quota.unsigned_abs())?;
        let (listener, address) = listen(&flags.etcd).await?;
        Ok(Self {
            store,
            listener,
            address,
        })
    }

    /// A client of it.
    ///
    /// # Errors
    /// If its address is not a valid URL.
    pub(crate) fn client(&self) -> Result<Client> {
        Ok(Client::in_process(
            self.store.handle(),
            self.address.clone(),
        )?)
    }

    /// Serves it until `stopping`. `ready` is met while it has space for new jobs.
    ///
    /// # Errors
    /// If the disk fails.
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

/// Returns the listener that the flags select, and its address.
async fn listen(flags: &EtcdFlags) -> Result<(ApiListener, String)> {
    let Some(path) = &flags.etcd_client_socket else {
        let listener = listen_tcp(flags).await?;
        let address = listener.address()?.to_string();
        return Ok((ApiListener::Tcp(listener), address));
    };
    let listener = socket::prepare(path).and_then(|()| UnixListener::bind(path));
    let listener = listener.with_context(|| format!("listen on {}", path.display()))?;
    Ok((ApiListener::Unix(listener), socket::url(path)))
}

/// Listens where `dapr scheduler` looks for etcd. If somebody else is there, all but that command works.
async fn listen_tcp(flags: &EtcdFlags) -> Result<Listener> {
    let (host, port) = (&flags.etcd_client_listen_address, flags.etcd_client_port);
    match Listener::bind(&trilby_config::listen::addresses(host, port)?, None).await {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            tracing::warn!(
                port,
                "`dapr scheduler` can't show the jobs: its port is taken, as `ss -ltnp` shows"
            );
            let any = trilby_config::listen::addresses(host, 0)?;
            Listener::bind(&any, None).await
        }
        bound => bound,
    }
    .with_context(|| format!("listen on port {port} for `dapr scheduler`"))
}

async fn report(mut is_full: watch::Receiver<bool>, ready: Target) -> Infallible {
    loop {
        let full = *is_full.borrow_and_update();
        ready.set(!full);
        if full {
            tracing::error!("there is no space for new jobs");
        }
        if is_full.changed().await.is_err() {
            return pending().await;
        }
    }
}
