//! Sample Dapr app for the demo and tests. It uses state, pub/sub, service invocation, actors and
//! workflows.

#![expect(
    clippy::disallowed_methods,
    reason = "the app uses HTTP/2 as any app would, without Trilby's libraries"
)]

mod actor;
mod app;
mod callback;
mod flags;
mod http;
mod load;
mod sidecar;
mod workflow;

use app::App;
use axum::http::Method;
use bytes::Bytes;
use clap::Parser;
use flags::{Flags, Protocol};
use sidecar::Sidecar;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// The timeout and the retry interval of `--wait-for`.
const MAX_WAIT: Duration = Duration::from_mins(1);
const WAIT_INTERVAL: Duration = Duration::from_millis(10);

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let flags = Flags::parse();
    if let Some(url) = &flags.wait_for {
        tokio::time::timeout(MAX_WAIT, wait_for(&flags, url)).await?;
    }
    if let Some(url) = &flags.get {
        return get(&flags, url).await;
    }
    let app = Arc::new(App::new(&flags));
    if !flags.host_workflows {
        return serve(app, &flags).await;
    }
    let sidecar = workflow::sidecar(&flags)?;
    tokio::select! {
        served = serve(app.clone(), &flags) => served,
        never = workflow::serve(app, sidecar) => match never {},
    }
}

async fn serve(app: Arc<App>, flags: &Flags) -> anyhow::Result<()> {
    let stop_delay = Duration::from_millis(flags.stop_delay_ms);
    let address = |port| SocketAddr::new(flags.listen_address, port);
    let http = http::serve(app.clone(), address(flags.http_port()), stopped(stop_delay));
    match flags.protocol {
        Protocol::Http => http.await?,
        Protocol::Grpc => {
            let grpc = callback::serve(app, address(flags.app_port), stopped(stop_delay));
            tokio::try_join!(http, grpc)?;
        }
    }
    if let Some(delay) = flags.late_save_ms {
        tokio::time::sleep(Duration::from_millis(delay)).await;
        let items = serde_json::json!([{"key": "last-words", "value": flags.hostname}]);
        let path = format!("state/{}", flags.state_store);
        let sidecar = Sidecar::new(flags);
        let response = sidecar
            .call(Method::POST, &path, items.to_string().into())
            .await;
        anyhow::ensure!(response.status().is_success(), "failed to save the state");
    }
    Ok(())
}

/// Runs in one-shot mode, like a Kubernetes Job: fetches `url`, then optionally stops the sidecar.
async fn get(flags: &Flags, url: &str) -> anyhow::Result<()> {
    let sidecar = Sidecar::new(flags);
    println!("{}", succeed(&sidecar, Method::GET, url).await?);
    if flags.shutdown {
        succeed(&sidecar, Method::POST, "/v1.0/shutdown").await?;
    }
    Ok(())
}

async fn wait_for(flags: &Flags, url: &str) {
    let sidecar = Sidecar::new(flags);
    while succeed(&sidecar, Method::GET, url).await.is_err() {
        tokio::time::sleep(WAIT_INTERVAL).await;
    }
}

async fn succeed(sidecar: &Sidecar, method: Method, url: &str) -> anyhow::Result<String> {
    let response = sidecar.fetch(method, url, Bytes::new()).await;
    let (status, body) = response.map_err(anyhow::Error::msg)?;
    let text = String::from_utf8_lossy(&body).into_owned();
    anyhow::ensure!(status.is_success(), "{url} returned {status}: {text}");
    Ok(text)
}

/// Waits for SIGTERM, and then for `delay`. The handler is required, because PID 1 in a container
/// receives SIGTERM only if it has a handler.
async fn stopped(delay: Duration) {
    use tokio::signal::unix::{SignalKind, signal};
    match signal(SignalKind::terminate()) {
        Ok(mut terminate) => drop(terminate.recv().await),
        Err(error) => eprintln!("failed to install the SIGTERM handler: {error}"),
    }
    tokio::time::sleep(delay).await;
}
