//! Starts the rollout controller.

use kube::Client;
use trilby_k8s::lease::Leadership;
use trilby_runtime::Process;

use crate::{Flags, controller::Controller, metrics::Metrics};

/// Name of the Lease for the controller's leader election.
const LEASE: &str = "rollouts.trilby.dev";

/// Error returned if the controller cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The process runs as root, which is not allowed.
    #[error(transparent)]
    Root(#[from] trilby_runtime::RootRefused),
    /// The Kubernetes client could not be created.
    #[error("failed to connect to the API server")]
    Client(#[from] trilby_k8s::ClientError),
}

/// Starts the controller's background tasks and returns without waiting for them.
///
/// # Errors
/// Fails if the process runs as root, or the Kubernetes client cannot be created.
pub async fn start(process: Process, flags: Flags) -> Result<(), StartError> {
    trilby_runtime::refuse_root()?;
    let client = trilby_k8s::client(flags.kubeconfig.as_deref()).await?;
    start_with(client, &process, flags);
    Ok(())
}

/// Starts the controller like [`start`], but with the given Kubernetes client.
pub fn start_with(client: Client, process: &Process, flags: Flags) {
    let metrics = Metrics::default();
    process.metrics(|registry| metrics.register(registry));
    let leadership = Leadership::new(
        process,
        client.clone(),
        LEASE,
        !flags.disable_leader_election,
    );
    // `helm upgrade --wait` thus returns only after the status describes the new image.
    let ready = process.health().target("rollout-status");
    let settings = flags.settings();
    let start = move || {
        Controller::new(
            client.clone(),
            settings.clone(),
            metrics.clone(),
            ready.clone(),
        )
        .run()
    };
    process.spawn_until_stopping("rollouts", leadership.while_leading(start));
}
