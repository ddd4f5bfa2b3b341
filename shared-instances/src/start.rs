//! Puts the parts together.

use std::sync::Arc;

use kube::Client;
use trilby_identity::TrustAnchors;
use trilby_k8s::lease::Leadership;
use trilby_runtime::Process;
use trilby_shared_instances_core::{Registry, Settings};
use trilby_sidecar::EnvironmentError;

use crate::Flags;
use crate::context::{Context, Environment, version};
use crate::controller;

/// The Lease that the leader holds.
const LEASE: &str = "shared-instances.trilby.dev";

/// Why shared instances are not run.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Runs as root.
    #[error(transparent)]
    Root(#[from] trilby_runtime::RootRefused),
    /// The environment makes no sense.
    #[error(transparent)]
    Environment(#[from] EnvironmentError),
    /// There is no way to the API server.
    #[error("connect to the API server")]
    Client(#[from] trilby_k8s::ClientError),
}

/// Starts all parts and returns once they run.
///
/// # Errors
///
/// If a flag or the environment makes no sense.
pub async fn start(process: Process, flags: Flags) -> Result<(), StartError> {
    trilby_runtime::refuse_root()?;
    let environment = Environment::own(flags.scheduler_enabled)?;
    let client = trilby_k8s::client(flags.kubeconfig.as_deref()).await?;
    start_with(environment, client, &process, flags);
    Ok(())
}

/// The same with an environment that was read, and a client that is there.
pub fn start_with(environment: Environment, client: Client, process: &Process, flags: Flags) {
    let namespace = &environment.sidecars.namespace;
    let anchors = TrustAnchors::follow(&flags.trust_anchors_file);
    let anchors = anchors.or_config_map(client.clone(), namespace);
    anchors.spawn(process);
    let leadership = Leadership::new(
        process,
        client.clone(),
        LEASE,
        !flags.disable_leader_election,
    );
    let settings = Settings {
        mode: environment.mode(),
        kubernetes: (0, 0),
        namespace: environment.sidecars.namespace.clone(),
        configuration: flags.config,
        peers: environment.peers.clone(),
    };
    let watched = Some(flags.watch_namespace).filter(|it| !it.is_empty());
    let running = run(client, environment, anchors, settings, watched);
    process.spawn_until_stopping("instances", leadership.then(running));
}

async fn run(
    client: Client,
    environment: Environment,
    anchors: TrustAnchors,
    settings: Settings,
    watched: Option<String>,
) {
    let kubernetes = version(&client).await;
    let registry = Registry::new(Settings {
        kubernetes,
        ..settings
    });
    let context = Context::new(client, environment, anchors, kubernetes);
    controller::run(Arc::new(context), registry, watched).await;
}
