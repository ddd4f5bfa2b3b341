//! Responds to the metadata requests that the API server forwards to pods. All pod addresses are
//! local in the sandbox, so one listener serves all sidecars.

use std::{convert::Infallible, future::ready, io};

use anyhow::Error;
use futures::{StreamExt, stream::FuturesUnordered};
use http::Response;
use hyper::{server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;

use super::crowd;

/// daprd's public port, on every address of the sandbox.
const ADDRESS: &str = "0.0.0.0:3501";

/// Serves the metadata of all sidecars. Returns only if the listener fails.
pub(super) async fn serve() -> Error {
    let Err(error) = listen().await;
    Error::from(error).context("failed to serve the metadata of sidecars")
}

async fn listen() -> io::Result<Infallible> {
    let listener = TcpListener::bind(ADDRESS).await?;
    let metadata = crowd::metadata();
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let (stream, _) = accepted?;
                let body = metadata.get(&stream.local_addr()?.ip()).cloned().unwrap_or_default();
                let respond = move |_| ready(Ok::<_, Infallible>(Response::new(body.clone())));
                let server = http1::Builder::new();
                connections.push(server.serve_connection(TokioIo::new(stream), service_fn(respond)));
            }
            // The API server resets a connection if its own client has exited.
            Some(_) = connections.next() => {}
        }
    }
}
