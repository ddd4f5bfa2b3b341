//! Checks that sidecars do not depend on the Kubernetes API server, whose pods placement follows.

use rstest::rstest;
use tokio::time::timeout;
use trilby_fake_kube::{
    ApiServer, Reaction,
    uptime::{command_line, free_port},
};
use trilby_placement::{Flags, Placement};
use trilby_proto::placement::v1::placement_client::PlacementClient;
use trilby_runtime::supervise;

use crate::common::{Client, TEST_TIMEOUT, host, wait};

#[rstest]
#[case::forbidden(|| Reaction::Reject { code: 403, retry_after: None })]
#[case::throttled(|| Reaction::Reject { code: 429, retry_after: Some(1) })]
#[case::hung(|| Reaction::Silence)]
#[tokio::test]
async fn sidecars_get_tables_while_the_api_server_fails(#[case] reaction: fn() -> Reaction) {
    trilby_identity::install_crypto_provider();
    let api = ApiServer::new();
    api.react(move |_| Some(reaction()));
    let kubeconfig = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&kubeconfig, api.kubeconfig(api.listen().await)).unwrap();
    let [port, raft] = [free_port(), free_port()];
    let flags = command_line(&[
        &format!("--port={port}"),
        &format!("--initial-cluster=dapr-placement-0=127.0.0.1:{raft}"),
        &format!("--kubeconfig={}", kubeconfig.path().display()),
        "--listen-address=127.0.0.1",
        "--follow-pods",
    ]);
    let flags: Flags = trilby_config::args::parse_from(flags).unwrap();
    let placement = Placement::new(flags);
    let visit = async {
        let has_asked = async || !api.take_requests().is_empty();
        let asked = wait("placement calls the API server").every(TEST_TIMEOUT / 100);
        asked.holds(has_asked).await.unwrap();
        let endpoint = trilby_net::http2::endpoint(format!("http://127.0.0.1:{port}")).unwrap();
        let mut client = PlacementClient::new(endpoint.connect_lazy());
        let sidecar = Client::open(&mut client, host("cart", &["cart"]));
        sidecar.await.unwrap().settled(&["cart"]).await;
    };
    tokio::select! {
        result = supervise(placement.service(), |process| placement.start(process)) => {
            panic!("placement exited: {result:?}");
        }
        visited = timeout(TEST_TIMEOUT, visit) => visited.unwrap(),
    }
}
