//! Starts the relay in a pod of the app.

use std::{
    env,
    net::{Ipv4Addr, SocketAddr},
};

use futures::future::join;
use tokio::{net::TcpStream, time::sleep};
use trilby_model::shared::{GRPC_PORT, HTTP_PORT, RELAY_PORT, key::API_TOKEN};
use trilby_runtime::Process;

use super::{Proxy, StartError, listen, spawn};
use crate::{
    headers,
    relay::{RETRY_INTERVAL, Relay},
    server::ConnectionLifetime,
    settings::positive,
};

impl Proxy {
    /// Starts the ports of the relay for the instance at `host`.
    pub(super) fn start_relay(&self, host: &str, process: &Process) -> Result<(), StartError> {
        let flags = &self.flags.guard;
        let connect = positive(self.flags.app.connect_timeout);
        let token = headers::token(&env::var(API_TOKEN).unwrap_or_default());
        let ports = [
            ("http-relay", flags.http_port, HTTP_PORT),
            ("grpc-relay", flags.grpc_port, GRPC_PORT),
        ];
        for (name, port, instance_port) in ports {
            let listener = listen(name, "localhost", port)?;
            let relay = Relay::to_instance(host, instance_port, token.clone(), connect);
            spawn(
                process,
                name,
                relay.serve(listener, self.until_stopped(process)),
            );
        }
        if let Some(port) = self.flags.app.port() {
            let app = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
            let token = env::var("APP_API_TOKEN").unwrap_or_default();
            let relay = move || Relay::to_app(app, &token, connect);
            let lifetime = self.until_stopped(process);
            process.spawn("app-relay", serve_app(relay, app, lifetime));
        }
        Ok(())
    }
}

/// Keeps the port open only while the app's port is open. Otherwise, the instance sees a refused
/// connection, and can safely send the call to another pod.
async fn serve_app(
    relay: impl Fn() -> Relay,
    app: SocketAddr,
    lifetime: ConnectionLifetime,
) -> Result<(), StartError> {
    let stopping = &lifetime.stopping;
    while stopping.run_until_cancelled(listens(app)).await.is_some() {
        let listener = listen("app-relay", "", RELAY_PORT)?;
        let relay = relay();
        let refused = relay.refused();
        let closing = stopping.child_token();
        let close = async {
            closing.run_until_cancelled(refused.cancelled()).await;
            closing.cancel();
        };
        let lifetime = ConnectionLifetime {
            stopping: closing.clone(),
            ..lifetime.clone()
        };
        join(relay.serve(listener, lifetime), close).await;
    }
    Ok(())
}

async fn listens(app: SocketAddr) {
    while TcpStream::connect(app).await.is_err() {
        sleep(RETRY_INTERVAL).await;
    }
}
