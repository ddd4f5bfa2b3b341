//! Starts the shared-instances controller.

use std::sync::Arc;

use kube::Client;
use trilby_identity::TrustAnchors;
use trilby_k8s::{ConfigMapData, follow_config_map, lease::Leadership};
use trilby_model::rollout::IMAGES_CONFIG_MAP;
use trilby_runtime::Process;
use trilby_shared_instances_core::{Registry, Settings};
use trilby_sidecar::EnvironmentError;

use crate::context::{Context, Environment, version};
use crate::controller;
use crate::flags::Flags;

/// Name of the Lease for the controller's leader election.
const LEASE: &str = "shared-instances.trilby.dev";

/// Error returned if the controller cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The process runs as root, which is not allowed.
    #[error(transparent)]
    Root(#[from] trilby_runtime::RootRefused),
    /// An environment variable is missing or invalid.
    #[error(transparent)]
    Environment(#[from] EnvironmentError),
    /// The Kubernetes client could not be created.
    #[error("failed to connect to the API server")]
    Client(#[from] trilby_k8s::ClientError),
}

/// Starts the controller's background tasks and returns without waiting for them.
///
/// # Errors
///
/// Returns an error if the process runs as root, an environment variable is missing or invalid, or
/// the Kubernetes client cannot be created.
pub async fn start(process: Process, flags: Flags) -> Result<(), StartError> {
    trilby_runtime::refuse_root()?;
    let environment = Environment::from_process_env(flags.scheduler_enabled)?;
    let client = trilby_k8s::client(flags.kubeconfig.as_deref()).await?;
    start_with(environment, client, &process, flags);
    Ok(())
}

/// Starts the controller like [`start`], but with the given environment and Kubernetes client.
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
        defaults: environment.sidecars.defaults.clone(),
        kubernetes: (0, 0),
        namespace: environment.sidecars.namespace.clone(),
        configuration: flags.config,
        peers: environment.peers.clone(),
        gateway: environment.gateway.clone(),
    };
    let watched = (!flags.watch_namespace.is_empty()).then_some(flags.watch_namespace);
    let images = environment.sidecars.rollout_images.as_ref();
    let images =
        images.map(|_| follow_config_map(process, client.clone(), namespace, IMAGES_CONFIG_MAP));
    let start = move || {
        run(
            client.clone(),
            environment.clone(),
            anchors.clone(),
            images.clone(),
            settings.clone(),
            watched.clone(),
        )
    };
    process.spawn_until_stopping("instances", leadership.while_leading(start));
}

async fn run(
    client: Client,
    environment: Environment,
    anchors: TrustAnchors,
    rollout_images: Option<ConfigMapData>,
    settings: Settings,
    watched: Option<String>,
) {
    let kubernetes = version(&client).await;
    let registry = Registry::new(Settings {
        kubernetes,
        ..settings
    });
    let context = Context {
        rollout_images,
        ..Context::new(client, environment, anchors)
    };
    controller::run(Arc::new(context), registry, watched).await;
}
