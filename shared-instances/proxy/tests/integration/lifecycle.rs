//! Tests of when the proxy lets daprd start, and when it stops daprd.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use futures::{StreamExt, stream};
use rstest::rstest;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::mpsc::{UnboundedSender, unbounded_channel},
    time::{sleep, timeout},
};
use tokio_stream::wrappers::UnboundedReceiverStream;
use trilby_proxy::{
    daprd::{Daprd, DaprdToken},
    forwarder::Forwarder,
    lifecycle::{Settings, Supervisor},
};
use trilby_proxy_core::{
    endpoint::{Endpoint, State},
    lifecycle::{Input, Policy},
};

use crate::{
    backend::{Backend, echo, reply, unused_address},
    client::{Caller, Http},
    setup::{DEADLINE, ForwarderOptions, bare, forwarder, no_max_age, until},
};

const DELAY: Duration = Duration::from_millis(100);
const SHUTDOWN: &str = "POST /v1.0/shutdown";

/// A running supervisor that the other replicas know.
pub(crate) struct Supervised {
    pub(crate) forwarder: Arc<Forwarder>,
    /// The address on which daprd expects its app.
    pub(crate) app_port: SocketAddr,
    discovery: UnboundedSender<Input>,
}

impl Supervised {
    /// Starts with these ready sidecars. `daprd` is the address of daprd's HTTP API.
    pub(crate) async fn start(daprd: SocketAddr, hold: Duration, sidecars: &[SocketAddr]) -> Self {
        let app_port = unused_address().await;
        let settings = Settings {
            policy: Policy {
                retirement_delay: DELAY,
                restarts_when_stranded: true,
            },
            app_address: app_port.ip().to_string(),
            app_port: app_port.port(),
            own: Some(app_port.ip()),
            connect: Duration::from_secs(1),
        };
        let daprd = Daprd {
            http: daprd,
            token: DaprdToken::new("token"),
        };
        let forwarder = forwarder(ForwarderOptions {
            hold,
            ..ForwarderOptions::default()
        });
        let supervisor = Supervisor::new(settings, forwarder.clone(), daprd, no_max_age());
        let (discovery, updates) = unbounded_channel();
        let known = stream::iter([Input::Sidecars(bare(sidecars)), Input::Introduced]);
        tokio::spawn(supervisor.run(known.chain(UnboundedReceiverStream::new(updates))));
        Self {
            forwarder,
            app_port,
            discovery,
        }
    }

    pub(crate) fn set_pod(&self, address: SocketAddr, state: State) {
        let pod = Endpoint {
            state,
            ..Endpoint::bare(address)
        };
        self.discovery.send(Input::Endpoints(vec![pod])).unwrap();
    }

    async fn is_open(&self) -> bool {
        TcpStream::connect(self.app_port).await.is_ok()
    }

    async fn opened(&self) {
        until("the app port is open", async || self.is_open().await).await;
    }

    /// Sends an event, which daprd cancels after `patience`.
    fn send_event(&self, path: &'static str, patience: Duration) {
        let daprd = Caller::new(self.app_port, Http::One);
        tokio::spawn(async move { timeout(patience, daprd.call("POST", path, &[], "")).await });
    }
}

#[tokio::test]
async fn stops_daprd_and_passes_its_callers_on_to_a_sidecar() {
    let daprd = Backend::echo().await;
    let pod = Backend::echo().await;
    let sidecar = Backend::echo().await;
    let internal = SocketAddr::new(IpAddr::from([127, 0, 0, 9]), sidecar.address.port());
    let port_of_daprd = TcpListener::bind(internal).await.unwrap();
    let proxy = Supervised::start(daprd.address, DEADLINE, &[sidecar.address]).await;
    proxy.set_pod(pod.address, State::Ready);
    proxy.set_pod(pod.address, State::Terminating);

    until("daprd must exit", async || !daprd.requests().is_empty()).await;
    assert_eq!(daprd.paths(), [SHUTDOWN]);
    assert_eq!(daprd.requests()[0].headers["dapr-api-token"], "token");
    let as_daprd = Caller::new(proxy.app_port, Http::One);
    assert_eq!(as_daprd.get("/last").await.status, 207);
    assert_eq!(pod.paths(), ["GET /last"]);

    drop(port_of_daprd);
    let is_open = async || TcpStream::connect(internal).await.is_ok();
    until("the proxy has the port", is_open).await;
    Caller::new(internal, Http::Two).get("/late").await;
    assert_eq!(sidecar.paths(), ["GET /late"]);

    proxy.set_pod(pod.address, State::Ready);
    until("daprd can have its port back", async || !is_open().await).await;
}

#[tokio::test]
async fn daprd_starts_next_to_sidecars_only_when_a_bound_pod_listens() {
    let sidecar = Backend::echo().await;
    let proxy = Supervised::start(unused_address().await, DEADLINE, &[sidecar.address]).await;
    let address = unused_address().await;
    proxy.set_pod(address, State::Unready);

    sleep(3 * DELAY).await;
    assert!(!proxy.is_open().await);
    let _pod = Backend::at(address, echo).await;
    proxy.opened().await;
}

/// `patience` is the time after which daprd cancels the event.
#[rstest]
#[case::overdue(None, DELAY, DEADLINE, 1)]
#[case::canceled_by_daprd(None, DEADLINE, DELAY, 1)]
#[case::pod_never_listens(Some(State::Unready), DELAY, DEADLINE, 1)]
#[case::pod_may_still_start(Some(State::Unready), DEADLINE, DEADLINE, 0)]
#[tokio::test]
async fn restarts_daprd_once_if_no_pod_listens_for_its_events(
    #[case] pod: Option<State>,
    #[case] hold: Duration,
    #[case] patience: Duration,
    #[case] restarts: usize,
) {
    let daprd = Backend::echo().await;
    let proxy = Supervised::start(daprd.address, hold, &[]).await;
    let app = Backend::echo().await;
    proxy.set_pod(app.address, State::Ready);
    proxy.opened().await;
    Caller::new(proxy.app_port, Http::One)
        .get("/dapr/config")
        .await;
    proxy.set_pod(unused_address().await, pod.unwrap_or(State::Terminating));
    until("the pod is gone", async || {
        proxy.forwarder.counts().ready == 0
    })
    .await;
    for path in ["/orders", "/job/nightly"] {
        proxy.send_event(path, patience);
    }

    until("daprd exits", async || daprd.requests().len() >= restarts).await;
    sleep(4 * DELAY).await;
    assert_eq!(daprd.paths(), vec![SHUTDOWN; restarts]);
    assert!(
        proxy.is_open().await,
        "the next daprd can pass on invocations"
    );
}

/// The daprd of a gRPC app without a pub/sub Component would take jobs at once.
#[tokio::test]
async fn restarted_daprd_without_a_startup_request_waits_until_a_pod_listens() {
    let daprd = Backend::echo().await;
    let proxy = Supervised::start(daprd.address, DEADLINE, &[]).await;
    proxy.opened().await;
    proxy.send_event("/job/nightly", DELAY);
    until("the app port is closed", async || !proxy.is_open().await).await;
    assert_eq!(daprd.paths(), [SHUTDOWN]);
    until("an autoscaler sees a reason to start the app", async || {
        proxy.forwarder.pending() == 1
    })
    .await;

    let address = unused_address().await;
    proxy.set_pod(address, State::Ready);
    sleep(3 * DELAY).await;
    assert!(!proxy.is_open().await);
    let _pod = Backend::at(address, echo).await;
    proxy.opened().await;
    assert_eq!(proxy.forwarder.pending(), 0);
}

#[tokio::test]
async fn daprd_that_refuses_to_exit_keeps_its_app_port() {
    let daprd = Backend::start(async |_| reply(403, "")).await;
    let proxy = Supervised::start(daprd.address, DELAY, &[]).await;
    proxy.opened().await;
    proxy.send_event("/job/nightly", DEADLINE);
    until("daprd is asked to exit", async || {
        !daprd.requests().is_empty()
    })
    .await;
    sleep(2 * DELAY).await;
    assert!(proxy.is_open().await);
}
