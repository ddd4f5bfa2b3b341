//! Simulates sixty days of uptime after a completed rollout.

use serde_json::json;
use trilby_fake_kube::{
    ApiServer,
    uptime::{command_line, has_run_in_own_process, sixty_days},
};
use trilby_rollouts::{Flags, start_with};
use trilby_runtime::{BoxError, Process, Service};

const IMAGES: &str = "/api/v1/namespaces/dapr-system/configmaps/dapr-sidecar-images";
const ROLLOUT: &str = "/apis/trilby.dev/v1alpha1/namespaces/dapr-system/sidecarrollouts/dapr";

#[tokio::test(start_paused = true)]
async fn resource_usage_is_stable_for_sixty_days() {
    if has_run_in_own_process() {
        return;
    }
    trilby_identity::install_crypto_provider();
    let server = ApiServer::new();
    let owner = json!({"metadata": {"name": "dapr-sidecar-rollouts"}});
    server.put("/api/v1/namespaces/dapr-system/configmaps", owner);
    let flags = command_line(&[
        "--namespace=dapr-system",
        "--image=daprd:2",
        "--previous-image=daprd:1",
        "--disable-leader-election",
    ]);
    let flags: Flags = trilby_config::args::parse_from(flags).unwrap();
    let service = Service {
        name: "rollouts",
        flags: flags.process.clone(),
        routes: axum::Router::new(),
    };
    let client = server.client();
    let start = async |process: Process| {
        start_with(client, &process, flags);
        Ok::<(), BoxError>(())
    };
    sixty_days(&server, service, start, async || {}).await;
    let images = server.get(IMAGES).unwrap();
    let owner = &images["metadata"]["ownerReferences"][0];
    assert_eq!(owner["name"], "dapr-sidecar-rollouts");
    let status = &server.get(ROLLOUT).unwrap()["status"];
    assert_eq!(
        (&status["phase"], &status["defaultImage"]),
        (&json!("Complete"), &json!("daprd:2"))
    );
}
