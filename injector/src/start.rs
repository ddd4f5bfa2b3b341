//! Starts the webhook server and its background tasks.

use std::{env, fs, net::SocketAddr, path::Path};

use axum::Router;
use futures::StreamExt;
use k8s_openapi::api::admissionregistration::v1::MutatingWebhookConfiguration;
use kube::Client;
use tokio::sync::watch;
use trilby_identity::{Identity, KeyKind, Listener, Provider, TrustAnchors, tls::Clients};
use trilby_k8s::{ConfigMapData, follow_config_map, keep_ca_bundle, webhook_patch};
use trilby_model::rollout::IMAGES_CONFIG_MAP;
use trilby_runtime::{Process, RootRefused};

use crate::{
    Components, Flags, Kubernetes, Metrics, Rollouts, Settings, SettingsError,
    kubernetes::{CallError, until_answered},
    mtls,
    namespaces::Namespaces,
    profiles::Profiles,
    retries::Retries,
    webhook::{self, Webhook},
};

/// App ID in the injector's SPIFFE ID.
const APP_ID: &str = "dapr-injector";
const RESOLV_CONF: &str = "/etc/resolv.conf";
/// Paths at which a service account token may be mounted. If one of these files exists in the
/// injector's own container, the injector assumes that sidecars can get a token too.
const TOKEN_PATHS: [&str; 2] = [
    "/var/run/secrets/dapr.io/sentrytoken/token",
    "/var/run/secrets/kubernetes.io/serviceaccount/token",
];

/// An error that prevents the injector from starting.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The environment variables are invalid.
    #[error("failed to read settings")]
    Settings(#[from] SettingsError),
    /// The process runs as root.
    #[error(transparent)]
    Root(#[from] RootRefused),
    /// The Kubernetes client cannot be created.
    #[error("failed to connect to the Kubernetes API")]
    Client(#[from] trilby_k8s::ClientError),
    /// The service accounts cannot be listed.
    #[error("failed to resolve the allowed service accounts")]
    Accounts(#[from] CallError),
    /// The identity provider cannot be created.
    #[error("failed to set up the injector's identity")]
    Identity(#[from] trilby_identity::ProviderError),
    /// The listen address is invalid.
    #[error("invalid --listen-address")]
    Address(#[from] trilby_config::listen::ListenAddressError),
    /// The webhook's port cannot be bound.
    #[error("failed to listen on {addresses:?} for the webhook")]
    Listen {
        /// The addresses that were tried.
        addresses: Vec<SocketAddr>,
        /// The underlying I/O error.
        #[source]
        source: std::io::Error,
    },
}

/// Starts all tasks of the injector, and returns once the webhook is listening.
///
/// # Errors
/// Returns an error if a setting is invalid, the process runs as root, the service accounts
/// cannot be listed, or the port cannot be bound.
pub async fn start(flags: Flags, process: Process) -> Result<(), StartError> {
    let settings = settings(&flags)?;
    trilby_runtime::refuse_root()?;
    let client = trilby_k8s::client(flags.kubeconfig.as_deref()).await?;
    start_with(settings, client, flags, process).await
}

/// Starts the injector like [`start`], but with the given settings and Kubernetes client.
///
/// # Errors
/// Returns an error if the identity cannot be set up, the service accounts cannot be listed, or the
/// webhook cannot listen on its address.
pub async fn start_with(
    settings: Settings,
    client: Client,
    flags: Flags,
    process: Process,
) -> Result<(), StartError> {
    let provided = process.health().target("security-provider");
    let listed = process.health().target("namespaces");
    let listening = process.health().target("injector-service");
    let configured = process.health().target("webhook-configuration");
    let anchors = TrustAnchors::follow(&settings.trust_anchors)
        .or_config_map(client.clone(), &settings.config.namespace);
    anchors.spawn(&process);
    // Start the slowest step first, so that key generation overlaps with the API calls below.
    let identity = request_identity(&process, &settings, anchors.clone())?;
    let kubernetes = Kubernetes::new(client.clone());
    let settings = complete(settings, &kubernetes).await?;
    let namespace = &settings.config.namespace;
    let retries = Retries::new(kubernetes.clone(), namespace, &flags.watch_namespace);

    let images = follow_rollout_images(&process, &client, &settings).await;
    let webhook = webhook(&process, &kubernetes, settings, anchors.clone(), images).await;
    // A pod that is admitted earlier would silently lack the defaults of its namespace.
    webhook.namespaces.synced().await;
    follow_profiles(&process, &kubernetes, &flags, &webhook).await;
    listed.ready();
    identity.ready().await;
    provided.ready();
    serve(&process, &flags, &identity, webhook::router(webhook)).await?;
    listening.ready();
    process.spawn_until_stopping("retries", retries.clone().run());
    process.spawn_until_stopping("ca-bundle", async move {
        let on_attempt = |result: Result<(), &kube::Error>| {
            if result.is_ok() {
                configured.ready();
                retries.request();
            }
        };
        keep_ca_bundle::<MutatingWebhookConfiguration>(
            client,
            &flags.webhook_name,
            anchors,
            webhook_patch,
            on_attempt,
        )
        .await;
    });
    Ok(())
}

fn settings(flags: &Flags) -> Result<Settings, SettingsError> {
    let lookup = |name: &str| env::var(name).ok();
    let resolv_conf = fs::read_to_string(RESOLV_CONF).unwrap_or_else(|error| {
        tracing::warn!(%error, "failed to read {RESOLV_CONF} to detect the cluster domain");
        String::new()
    });
    Settings::read(&lookup, &resolv_conf, flags.scheduler_enabled)
}

/// Requests the injector's certificate from sentry. The key is RSA, because some managed API
/// servers reject Ed25519 certificates on admission webhooks.
fn request_identity(
    process: &Process,
    settings: &Settings,
    anchors: TrustAnchors,
) -> Result<Identity, trilby_identity::ProviderError> {
    let request = trilby_identity::Request {
        app_id: APP_ID,
        namespace: settings.config.namespace.clone(),
        trust_domain: settings.trust_domain.clone(),
        sentry_address: settings.sentry_address.clone(),
        key: KeyKind::Rsa2048,
        kubernetes: true,
        token_file: None,
    };
    Ok(Provider::new(request, anchors)?.spawn(process))
}

/// Adds the UIDs of the allowed service accounts to the settings.
///
/// This function must finish before the optional watches start. Every chart allows its call, so a
/// later 403 means that a permission is missing, not that the API server is still starting.
async fn complete(mut settings: Settings, kubernetes: &Kubernetes) -> Result<Settings, CallError> {
    let accounts = until_answered(|| kubernetes.service_accounts()).await?;
    for missing in settings.callers.resolve(&accounts) {
        tracing::debug!(
            account = missing,
            "allowed service account does not exist yet; matching it by name only"
        );
    }
    Ok(settings)
}

async fn webhook(
    process: &Process,
    kubernetes: &Kubernetes,
    settings: Settings,
    anchors: TrustAnchors,
    rollout_images: Option<ConfigMapData>,
) -> Webhook {
    let Settings {
        config, callers, ..
    } = settings;
    let metrics = Metrics::default();
    process.metrics(|registry| metrics.register(registry));
    Webhook {
        callers,
        anchors,
        rollout_images,
        namespaces: follow_namespaces(process, kubernetes),
        mtls: follow_mtls(process, kubernetes, &config.namespace).await,
        identity_token: TOKEN_PATHS.iter().any(|path| Path::new(path).exists()),
        components: Components::new(kubernetes.clone()),
        profiles: Profiles::default(),
        limit_ranges: Profiles::default(),
        rollouts: Rollouts::new(kubernetes.clone()),
        metrics,
        config,
    }
}

/// Waits for the images of the current rollout, if sidecar rollouts are enabled. Without them, new
/// pods would get an image that has not passed its canary. The injector is not ready meanwhile.
async fn follow_rollout_images(
    process: &Process,
    client: &Client,
    settings: &Settings,
) -> Option<ConfigMapData> {
    let config = &settings.config;
    config.rollout_images.as_ref()?;
    let mut data = follow_config_map(
        process,
        client.clone(),
        &config.namespace,
        IMAGES_CONFIG_MAP,
    );
    // The wait fails only if the process is stopping.
    let _ = data.wait_for(Option::is_some).await;
    Some(data)
}

fn follow_namespaces(process: &Process, kubernetes: &Kubernetes) -> Namespaces {
    let namespaces = Namespaces::default();
    let task = namespaces
        .clone()
        .follow(kubernetes.namespaces(), process.stopping());
    process.spawn("namespaces", task);
    namespaces
}

/// Waits for the first lists of Components and `LimitRange`s. A pod that is admitted earlier could be
/// bound to an instance that the controller does not create.
async fn follow_profiles(
    process: &Process,
    kubernetes: &Kubernetes,
    flags: &Flags,
    webhook: &Webhook,
) {
    // Only a chart that enables shared instances names the proxy's image, and permits these watches.
    if webhook.config.proxy_image.is_empty() {
        return;
    }
    let profiles = webhook.profiles.clone();
    let mut events = Box::pin(kubernetes.component_profiles(&flags.watch_namespace));
    profiles.clone().follow(events.by_ref().take(1)).await;
    process.spawn_until_stopping("components", profiles.follow(events));
    let ranges = webhook.limit_ranges.clone();
    let mut events = Box::pin(kubernetes.limit_ranges(&flags.watch_namespace));
    ranges.clone().follow(events.by_ref().take(1)).await;
    process.spawn_until_stopping("limit-ranges", ranges.follow(events));
}

async fn follow_mtls(
    process: &Process,
    kubernetes: &Kubernetes,
    namespace: &str,
) -> watch::Receiver<bool> {
    let enabled = mtls::read(kubernetes, namespace).await;
    let receiver = enabled.subscribe();
    let kubernetes = kubernetes.clone();
    let namespace = namespace.to_owned();
    process.spawn(
        "mtls",
        mtls::follow(kubernetes, namespace, enabled, process.stopping()),
    );
    receiver
}

async fn serve(
    process: &Process,
    flags: &Flags,
    identity: &Identity,
    router: Router,
) -> Result<(), StartError> {
    let addresses = trilby_config::listen::addresses(&flags.listen_address, flags.port)?;
    let listener = Listener::bind_tls(&addresses, identity, Clients::Any, &[]).await;
    let listener = listener.map_err(|source| StartError::Listen { addresses, source })?;
    let router = process.without_keep_alive_when_terminating(router);
    let stopping = process.stopping();
    process.spawn("webhook", async move {
        trilby_net::http::serve(
            listener,
            router,
            webhook::MAX_READ_BYTES,
            stopping.cancelled(),
        )
        .await;
        Ok::<_, !>(())
    });
    Ok(())
}
