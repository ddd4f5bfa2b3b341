//! From flags and environment to a webhook that answers.

use std::{convert::Infallible, env, fs, net::SocketAddr, path::Path, time::Duration};

use axum::Router;
use k8s_openapi::api::admissionregistration::v1::MutatingWebhookConfiguration;
use kube::{Api, Client};
use tokio::{sync::watch, time::timeout};
use trilby_identity::{Identity, KeyKind, Listener, Provider, TrustAnchors, tls::Clients};
use trilby_k8s::{keep_ca_bundle, webhook_patch};
use trilby_runtime::{Process, RootRefused};

use crate::{
    Flags, Kubernetes, Metrics, Settings, SettingsError,
    events::{self, Events},
    kubernetes::CallError,
    mtls,
    namespaces::Namespaces,
    webhook::{self, Webhook},
};

/// This service's name in its SPIFFE ID.
const APP_ID: &str = "dapr-injector";
/// How long a start waits for the namespaces: the rights of an older chart don't reach them.
const NAMESPACES_TIMEOUT: Duration = Duration::from_secs(2);
const RESOLV_CONF: &str = "/etc/resolv.conf";
/// One of these in our own container means that tokens are mounted in this cluster.
const TOKENS: [&str; 2] = [
    "/var/run/secrets/dapr.io/sentrytoken/token",
    "/var/run/secrets/kubernetes.io/serviceaccount/token",
];

/// Why the injector could not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The environment can't be used.
    #[error("the settings could not be read")]
    Settings(#[from] SettingsError),
    /// The process runs as root.
    #[error(transparent)]
    Root(#[from] RootRefused),
    /// There is no Kubernetes API.
    #[error("the Kubernetes API could not be reached")]
    Client(#[from] trilby_k8s::ClientError),
    /// The service accounts can't be listed.
    #[error("the service accounts that may have pods injected could not be resolved")]
    Accounts(#[from] CallError),
    /// No identity can be asked for.
    #[error("the identity could not be set up")]
    Identity(#[from] trilby_identity::ProviderError),
    /// The listen address can't be read.
    #[error("--listen-address could not be used")]
    Address(#[from] trilby_config::listen::ListenAddressError),
    /// The port can't be had.
    #[error("the webhook could not listen on {addresses:?}")]
    Listen {
        /// The addresses that were tried.
        addresses: Vec<SocketAddr>,
        /// Why.
        #[source]
        source: std::io::Error,
    },
}

/// Starts all tasks of the injector; returns when the webhook listens.
///
/// # Errors
/// If a setting can't be used, or the API server is not there.
pub async fn start(flags: Flags, process: Process) -> Result<(), StartError> {
    let settings = settings(&flags)?;
    trilby_runtime::refuse_root()?;
    let client = trilby_k8s::client(flags.kubeconfig.as_deref()).await?;
    start_with(settings, client, flags, process).await
}

/// The same with settings that were read, and a client that is there.
///
/// # Errors
/// As [`start`].
pub async fn start_with(
    settings: Settings,
    client: Client,
    flags: Flags,
    process: Process,
) -> Result<(), StartError> {
    let provided = process.health().target("security-provider");
    let listening = process.health().target("injector-service");
    let configured = process.health().target("webhook-configuration");
    let anchors = TrustAnchors::follow(&settings.trust_anchors)
        .or_config_map(client.clone(), &settings.config.namespace);
    anchors.spawn(&process);
    // First, for it takes longest: the key is made while the API server answers.
    let identity = request_identity(&process, &settings, anchors.clone())?;
    let kubernetes = Kubernetes::new(client.clone());
    let settings = settings.fit_to(&kubernetes).await;

    let webhook = webhook(&process, &kubernetes, settings, anchors.clone()).await?;
    if timeout(NAMESPACES_TIMEOUT, webhook.namespaces.known())
        .await
        .is_err()
    {
        tracing::warn!("cannot list namespaces; ignoring their defaults");
    }
    identity.ready().await;
    provided.ready();
    serve(&process, &flags, &identity, webhook::router(webhook)).await?;
    listening.ready();
    process.spawn_until_stopping("ca-bundle", async move {
        let api = Api::<MutatingWebhookConfiguration>::all(client);
        let on_attempt = |result: Result<(), &kube::Error>| {
            if result.is_ok() {
                configured.ready();
            }
        };
        keep_ca_bundle(api, &flags.webhook_name, anchors, webhook_patch, on_attempt).await;
    });
    Ok(())
}

fn settings(flags: &Flags) -> Result<Settings, SettingsError> {
    let lookup = |name: &str| env::var(name).ok();
    let resolv_conf = fs::read_to_string(RESOLV_CONF).unwrap_or_else(|error| {
        tracing::warn!(%error, "{RESOLV_CONF} could not be read to find the cluster's domain");
        String::new()
    });
    Settings::read(&lookup, &resolv_conf, flags.scheduler_enabled)
}

/// RSA, because some managed API servers refuse Ed25519 at admission webhooks.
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

async fn webhook(
    process: &Process,
    kubernetes: &Kubernetes,
    settings: Settings,
    anchors: TrustAnchors,
) -> Result<Webhook, CallError> {
    let Settings {
        config,
        mut callers,
        ..
    } = settings;
    let accounts = kubernetes.service_accounts().await?;
    for missing in callers.resolve(&accounts) {
        tracing::debug!(
            account = missing,
            "this service account does not exist yet; it is known by name only"
        );
    }
    let metrics = Metrics::default();
    process.metrics(|registry| metrics.register(registry));
    Ok(Webhook {
        callers,
        anchors,
        namespaces: follow_namespaces(process, kubernetes),
        events: publish_events(process, kubernetes),
        mtls: follow_mtls(process, kubernetes, &config.namespace).await,
        identity_token: TOKENS.iter().any(|path| Path::new(path).exists()),
        kubernetes: kubernetes.clone(),
        metrics,
        config,
    })
}

fn follow_namespaces(process: &Process, kubernetes: &Kubernetes) -> Namespaces {
    let namespaces = Namespaces::default();
    let task = namespaces
        .clone()
        .follow(kubernetes.namespaces(), process.stopping());
    process.spawn("namespaces", task);
    namespaces
}

fn publish_events(process: &Process, kubernetes: &Kubernetes) -> Events {
    let (events, owners) = events::queue();
    let task = events::publish(kubernetes.clone(), owners, process.stopping());
    process.spawn("events", task);
    events
}

async fn follow_mtls(
    process: &Process,
    kubernetes: &Kubernetes,
    namespace: &str,
) -> watch::Receiver<bool> {
    let enabled = mtls::read(kubernetes, namespace).await;
    let receiver = enabled.subscribe();
    let (kubernetes, namespace) = (kubernetes.clone(), namespace.to_owned());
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
    let stopping = process.stopping();
    process.spawn("webhook", async move {
        trilby_net::http::serve(
            listener,
            router,
            webhook::LARGEST_BODY,
            stopping.cancelled(),
        )
        .await;
        Ok::<_, Infallible>(())
    });
    Ok(())
}
