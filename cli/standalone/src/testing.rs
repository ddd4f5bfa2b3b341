//! A server's endpoints for other hosts, on a loopback port.

use std::net::SocketAddr;

use tempfile::TempDir;
use tokio::{net::TcpListener, task::JoinSet};

use crate::{
    app_host::{Issuer, Servers},
    frozen, join,
};

/// A server with the frozen credentials.
pub(crate) struct Server {
    pub(crate) issuer: Issuer,
    _data: TempDir,
    _task: JoinSet<std::io::Result<()>>,
}

impl Server {
    pub(crate) async fn start() -> Self {
        let data = frozen::credentials();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let issuer = Issuer {
            data: data.path().to_owned(),
            servers: Servers {
                // Nothing listens on the first address.
                hosts: vec!["127.0.0.9".into(), "127.0.0.1".into()],
                placement_port: 50005,
                scheduler_port: 50006,
                sentry_port: 50001,
                healthz_port: listener.local_addr().unwrap().port(),
                trust_domain: "localhost".into(),
                has_leases: true,
            },
        };
        let routes = join::routes(issuer.clone()).merge(issuer.clone().routes());
        let service = routes.into_make_service_with_connect_info::<SocketAddr>();
        let mut task = JoinSet::new();
        task.spawn(axum::serve(listener, service).into_future());
        Self {
            issuer,
            _data: data,
            _task: task,
        }
    }
}
