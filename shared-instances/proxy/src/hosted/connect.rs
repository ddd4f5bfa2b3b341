//! Accepts the tunnels of `trilby connect`, and adds them to the app's endpoints.

use std::{sync::Arc, time::Duration};

use http::{Request, Response};
use hyper::upgrade::{self, OnUpgrade};
use hyper_util::rt::TokioIo;
use tokio::{
    io::DuplexStream,
    sync::watch,
    time::{sleep, timeout},
};
use tracing::Instrument;
use trilby_crds::shared_instance::Client;
use trilby_net::http2::Windows;
use trilby_proxy_core::access::ActorTypes;
use trilby_runtime::{BoxError, chain};
use trilby_tunnel::{ClientState, Hello, Link, Welcome};

use super::{
    keys::KeyPermit,
    rejected::{REVOKED, Rejected},
    state::Hosted,
};
use crate::{body::Body, forwarder::TunnelEndpoint, location::AppLocation, response::Rejection};

/// Timeout for sending the response that upgrades the connection.
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(10);
/// Minimum time between two changes of a client's readiness. Each change updates the endpoints and
/// repeats daprd's startup requests.
const READINESS_INTERVAL: Duration = Duration::from_millis(100);
/// The windows for the responses in a tunnel.
const WINDOWS: Windows = Windows::streaming(512 << 10, 1_024);

// === impl Hosted ===

impl Hosted {
    /// Responds to a request for a tunnel. `permit` is `None` for a client that uses port
    /// forwarding.
    pub(super) fn connect(
        self: &Arc<Self>,
        mut request: Request<Body>,
        permit: Option<Arc<KeyPermit>>,
    ) -> Result<Response<Body>, Rejected> {
        let invalid = |error| Rejected::new(Rejection::Invalid, error);
        let hello = Hello::read(request.headers()).map_err(invalid)?;
        let grant = permit.as_ref().map(|permit| permit.key.grant());
        let key = grant.as_ref().map(|grant| grant.name.to_string());
        let actor_types = grant.map_or(ActorTypes::All, |grant| {
            ActorTypes::Only(grant.actor_types.clone())
        });
        let welcome = self.welcome(&hello)?;
        let client = Client {
            name: hello.name,
            key,
            replaces_pods: hello.replace,
            ready: false,
        };
        let endpoint = self
            .forwarder
            .open_tunnel(client, &hello.session, actor_types);
        let endpoint = endpoint.map_err(|error| Rejected::new(Rejection::Exhausted, error))?;
        let name = endpoint.name.clone();
        let response = trilby_tunnel::accept(request.headers(), &Welcome { name, ..welcome });
        let response = response.map_err(invalid)?;
        let span = tracing::debug_span!("tunnel", client = endpoint.name);
        let running = self
            .clone()
            .run(upgrade::on(&mut request), endpoint, permit);
        #[expect(
            clippy::disallowed_methods,
            reason = "a tunnel must stay open until the process exits, because daprd stops first"
        )]
        tokio::spawn(running.instrument(span));
        Ok(response.map(|()| Body::empty()))
    }

    /// Returns the response to a client, without the client's name.
    fn welcome(&self, hello: &Hello) -> Result<Welcome, Rejected> {
        let pod = self.settings.pod.clone();
        match &self.settings.location {
            _ if hello.connected.contains(&pod) => Err(Rejected::new(
                Rejection::Duplicate,
                "the client already has a tunnel to this pod",
            )),
            location @ (AppLocation::Pods { .. } | AppLocation::Clients) => Ok(Welcome {
                pod,
                name: String::new(),
                protocol: self.settings.protocol.as_str().to_owned(),
                app_has_pods: *location != AppLocation::Clients,
            }),
            AppLocation::Host(host) | AppLocation::Knative(host) => Err(Rejected::new(
                Rejection::Invalid,
                format_args!(
                    "calls go to {}, which is a Knative Service or the app.host of the \
                     SharedInstance; remove app.host to receive them here",
                    host.authority()
                ),
            )),
            // The client retries, because a key with `spec.receive` causes this pod to be replaced.
            AppLocation::None => Err(Rejected::new(
                Rejection::Unavailable,
                "the shared instance does not deliver calls yet; create a key for the app with \
                 `trilby key create --receive http`, or set dapr.io/app-port on the app's pods",
            )),
        }
    }

    async fn run(
        self: Arc<Self>,
        upgrade: OnUpgrade,
        endpoint: TunnelEndpoint,
        permit: Option<Arc<KeyPermit>>,
    ) {
        let revoked = permit.as_ref().map(|permit| permit.key.revoked.clone());
        let key = permit
            .as_ref()
            .map(|permit| permit.key.grant().name.clone());
        let client = &endpoint.name;
        let key = key.as_deref();
        tracing::info!(client, key, "a client opened a tunnel");
        let revoked = revoked.unwrap_or_default();
        let reason = match revoked
            .run_until_cancelled(self.carry(upgrade, &endpoint))
            .await
        {
            Some(Ok(())) => "the client reconnected or stopped serving".to_owned(),
            Some(Err(error)) => chain(&*error),
            None => REVOKED.to_owned(),
        };
        tracing::info!(client, key, reason, "a tunnel closed");
    }

    async fn carry(&self, upgrade: OnUpgrade, endpoint: &TunnelEndpoint) -> Result<(), BoxError> {
        let connection = TokioIo::new(timeout(UPGRADE_TIMEOUT, upgrade).await??);
        let link = Link::accepted(Box::new(connection)).await;
        let (state, states) = watch::channel(ClientState::default());
        let (stream, running) = link.start(self.peers.subscribe(), state);
        tokio::select! {
            error = running => Err(error.into()),
            result = deliver(stream, endpoint, states) => result,
            () = endpoint.replaced() => Ok(()),
        }
    }
}

/// Runs the HTTP/2 connection in a tunnel, and follows the client's readiness.
async fn deliver(
    stream: DuplexStream,
    endpoint: &TunnelEndpoint,
    mut states: watch::Receiver<ClientState>,
) -> Result<(), BoxError> {
    let builder = WINDOWS.client_connection();
    let (sender, connection) = builder.handshake(TokioIo::new(stream)).await?;
    endpoint.attach(sender);
    let following = async {
        while states.changed().await.is_ok() {
            endpoint.set_ready(states.borrow_and_update().ready);
            sleep(READINESS_INTERVAL).await;
        }
    };
    tokio::select! {
        result = connection => Ok(result?),
        () = following => Ok(()),
    }
}
