//! Starts the operator's servers and controllers.

use std::env;
use std::sync::Arc;

use anyhow::{Context, Result};
use futures::future::{FutureExt, OptionFuture, join3};
use kube::Client;
use parking_lot::RwLock;
use trilby_config::listen::addresses;
use trilby_identity::{Identity, KeyKind, Provider, Request, TrustAnchors};
use trilby_k8s::{Events, lease::Leadership};
use trilby_model::Kind;
use trilby_operator_core::{modes::Modes, service::WorkloadKind, watchdog::Schedule};
use trilby_runtime::Process;

use crate::api::Api;
use crate::caches::Caches;
use crate::metrics::Metrics;
use crate::store::Stores;
use crate::system::{self, System};
use crate::watch::follow;
use crate::workloads::Workloads;
use crate::{Flags, api, crd_update, services, sidecars, status, watchdog, webhook};

/// Name of the leader election Lease. Dapr's operator uses the same name.
const LEASE: &str = "operator.dapr.io";

/// State shared by all parts of the operator.
struct Operator {
    process: Process,
    flags: Flags,
    client: Client,
    namespace: String,
}

/// Starts all parts of the operator and returns once they are running.
///
/// # Errors
///
/// Returns an error if the process runs as root, `NAMESPACE` is not set, the Kubernetes client
/// cannot be created, or a flag or the control plane Configuration is invalid.
pub async fn start(process: Process, flags: Flags) -> Result<()> {
    trilby_runtime::refuse_root()?;
    let namespace = env::var("NAMESPACE")
        .ok()
        .filter(|namespace| !namespace.is_empty());
    let namespace = namespace
        .context("environment variable NAMESPACE must be set to the control plane namespace")?;
    let client = trilby_k8s::client(flags.kubeconfig.as_deref()).await;
    let client = client.context("failed to connect to the API server")?;
    start_with(namespace, client, process, flags).await
}

/// Starts the operator like [`start`], but with the given namespace and Kubernetes client.
///
/// # Errors
///
/// Returns an error if a flag or the control plane Configuration is invalid.
pub async fn start_with(
    namespace: String,
    client: Client,
    process: Process,
    flags: Flags,
) -> Result<()> {
    // Register all health targets first, so that the process cannot report ready before one of them
    // exists.
    for name in TARGETS {
        process.health().target(name);
    }
    let operator = Operator {
        process,
        flags,
        client,
        namespace,
    };
    let client = operator.client.clone();
    let stopping = operator.process.stopping();
    let reading = system::read(client, &operator.namespace, &operator.flags.config);
    match stopping.run_until_cancelled(reading).await {
        Some(system) => operator.run(system?),
        None => Ok(()),
    }
}

const TARGETS: [&str; 5] = [
    PROVIDER,
    SECURITY,
    "operator-api-server",
    "operator-webhook",
    "operator-cache",
];
const PROVIDER: &str = "security-provider";
const SECURITY: &str = "operator-security";

// === impl Operator ===

impl Operator {
    fn run(self, system: System) -> Result<()> {
        let mtls = system.mtls;
        let anchors = TrustAnchors::follow(&self.flags.trust_anchors_file)
            .or_config_map(self.client.clone(), &self.namespace);
        anchors.spawn(&self.process);
        let identity = self.provide_identity(system, &anchors)?;
        let caches = self.fill_caches();
        self.serve_sidecars(caches.clone(), &identity, &anchors)?;
        self.serve_webhooks(&caches, &identity, &anchors)?;
        let client = self.client.clone();
        let election = !self.flags.disable_leader_election;
        let leadership = Leadership::new(&self.process, client, LEASE, election);
        self.update_crds(&leadership);
        self.write_statuses(&caches, &leadership);
        self.report_crashes(&caches.stores, &leadership);
        self.control_workloads(mtls, &caches, &leadership);
        self.run_watchdog(&caches, &leadership);
        Ok(())
    }

    fn provide_identity(&self, system: System, anchors: &TrustAnchors) -> Result<Identity> {
        let request = Request {
            app_id: "dapr-operator",
            namespace: self.namespace.clone(),
            trust_domain: system.trust_domain,
            sentry_address: system.sentry_address,
            // Some API servers reject other key types in webhook certificates.
            key: KeyKind::Rsa2048,
            kubernetes: true,
            token_file: None,
        };
        let identity = Provider::new(request, anchors.clone())?.spawn(&self.process);
        let known = identity.clone();
        let targets = [PROVIDER, SECURITY].map(|name| self.process.health().target(name));
        self.spawn("identity-ready", async move {
            known.ready().await;
            targets.iter().for_each(trilby_runtime::Target::ready);
        });
        Ok(identity)
    }

    /// Starts the watches that fill the caches.
    ///
    /// The operator becomes ready without waiting for the list of Subscriptions. Listing
    /// Subscriptions of the older API version needs the conversion webhook. That webhook is
    /// reachable only after this process is ready.
    fn fill_caches(&self) -> Caches {
        let caches = Caches::new(&self.client, self.watched());
        self.spawn("secrets-and-pods", caches.clone().follow_secrets_and_pods());
        let stores = &caches.stores;
        for store in stores.all() {
            let following = follow(self.client.clone(), Arc::clone(store), self.watched());
            self.spawn(store.kind().resource_type().plural, following);
        }
        let target = self.process.health().target("operator-cache");
        let mut awaited = stores.all().to_vec();
        awaited.retain(|store| store.kind() != Kind::Subscription);
        self.spawn("cache-ready", async move {
            for store in awaited {
                store.available().await;
            }
            target.ready();
        });
        caches
    }

    fn serve_sidecars(
        &self,
        caches: Caches,
        identity: &Identity,
        anchors: &TrustAnchors,
    ) -> Result<()> {
        let stopping = self.process.stopping();
        let client = &self.client;
        let namespace = &self.namespace;
        let mut api = Api::new(caches, client, namespace, stopping.clone());
        if self.flags.enable_canary {
            api = api.with_canaries(client);
        }
        let addresses = addresses(&self.flags.listen_address, self.flags.port)?;
        let ready = self.process.health().target("operator-api-server");
        let identity = identity.clone();
        let anchors = anchors.clone();
        let serving = api::serve(api, addresses, identity, anchors, ready, stopping);
        self.process.spawn("api", serving);
        Ok(())
    }

    fn serve_webhooks(
        &self,
        caches: &Caches,
        identity: &Identity,
        anchors: &TrustAnchors,
    ) -> Result<()> {
        let ready = self.process.health().target("operator-webhook");
        if env::var("ENABLE_WEBHOOKS").is_ok_and(|value| value.eq_ignore_ascii_case("false")) {
            ready.ready();
            return Ok(());
        }
        let address = &self.flags.webhook_server_listen_address;
        let addresses = addresses(address, self.flags.webhook_server_port)?;
        let validate = !self.flags.disable_resource_validation;
        let cluster = validate.then(|| webhook::Cluster {
            components: Arc::clone(caches.stores.of(Kind::Component)),
            pods: caches.pods.clone(),
            modes: self.follow_modes(),
        });
        let serving = webhook::serve(addresses, identity.clone(), cluster, self.process.clone());
        self.process.spawn("webhook", serving);
        let client = &self.client;
        if validate {
            let updating = webhook::update_validation(client.clone(), anchors.clone());
            self.spawn("validation-bundle", updating);
        }
        let namespace = self.namespace.clone();
        let anchors = anchors.clone();
        let updating = webhook::update_conversion(client.clone(), namespace, anchors, ready);
        self.spawn("conversion-bundle", updating);
        Ok(())
    }

    fn modes(&self) -> Modes {
        Modes::new(self.flags.default_mode, self.flags.sidecar_defaults.clone())
    }

    /// Follows the defaults of namespaces for the webhook, which every replica serves.
    fn follow_modes(&self) -> Arc<RwLock<Modes>> {
        let modes = Arc::new(RwLock::new(self.modes()));
        if self.flags.default_mode.is_some() {
            let following =
                crate::namespaces::follow(self.client.clone(), self.watched(), Arc::clone(&modes));
            self.spawn("namespaces", following);
        }
        modes
    }

    fn update_crds(&self, leadership: &Leadership) {
        if self.flags.disable_crd_updates {
            return;
        }
        let client = self.client.clone();
        let namespace = self.namespace.clone();
        let start = move || crd_update::run(client.clone(), namespace.clone());
        self.spawn("crd-update", leadership.while_leading(start));
    }

    fn write_statuses(&self, caches: &Caches, leadership: &Leadership) {
        if self.flags.disable_resource_status {
            return;
        }
        let client = self.client.clone();
        let caches = caches.clone();
        let readiness = self.flags.readiness();
        let start = move || status::run(client.clone(), caches.clone(), readiness);
        self.spawn("status", leadership.while_leading(start));
    }

    fn report_crashes(&self, stores: &Stores, leadership: &Leadership) {
        if self.flags.disable_resource_status {
            return;
        }
        let client = self.client.clone();
        let components = Arc::clone(stores.of(Kind::Component));
        let events = self.events();
        let start = move || {
            sidecars::report_crashes(client.clone(), Arc::clone(&components), events.clone())
        };
        self.spawn("crashes", leadership.while_leading(start));
    }

    /// Starts the Service controller and the checks of pod templates, which share their watches.
    fn control_workloads(&self, mtls: bool, caches: &Caches, leadership: &Leadership) {
        let client = self.client.clone();
        let watched = self.watched();
        let caches = caches.clone();
        let services = self.service_settings(mtls, &caches.stores);
        let events = (!self.flags.disable_resource_status).then(|| self.events());
        let start = move || {
            let mut workloads = Workloads::new(client.clone(), watched.clone());
            let services = services
                .clone()
                .map(|settings| services::run(client.clone(), settings, &mut workloads));
            let templates = events.clone().map(|events| {
                status::check_templates(workloads.for_templates(), caches.clone(), events)
            });
            let services = OptionFuture::from(services);
            join3(workloads.run(), services, OptionFuture::from(templates)).map(drop)
        };
        self.spawn("services", leadership.while_leading(start));
    }

    /// Returns the settings of the Service controller, or `None` if the controller is disabled.
    fn service_settings(&self, mtls: bool, stores: &Stores) -> Option<services::Settings> {
        if self.flags.disable_service_reconciler {
            return None;
        }
        let mut metrics = Metrics::default();
        self.process
            .metrics(|registry| metrics = Metrics::register(registry));
        let mut kinds = vec![
            WorkloadKind::Deployment,
            WorkloadKind::StatefulSet,
            WorkloadKind::DaemonSet,
        ];
        if self.flags.enable_argo_rollout_service_reconciler {
            kinds.push(WorkloadKind::Rollout);
        }
        Some(services::Settings {
            namespace: self.watched(),
            kinds,
            mtls,
            modes: self.modes(),
            components: Arc::clone(stores.of(Kind::Component)),
            metrics,
            events: self.events(),
        })
    }

    fn run_watchdog(&self, caches: &Caches, leadership: &Leadership) {
        let flags = self.flags.clone();
        if flags.watch_interval == Schedule::Disabled && flags.disable_resource_status {
            return;
        }
        let client = self.client.clone();
        let namespace = self.namespace.clone();
        let pods = caches.pods.clone();
        let events = self.events();
        let start = move || {
            watchdog::run(
                client.clone(),
                namespace.clone(),
                flags.clone(),
                pods.clone(),
                events.clone(),
            )
        };
        self.spawn("watchdog", leadership.while_leading(start));
    }

    /// Returns an Event publisher for one controller. The publisher outlives the controller, so a
    /// replica that regains the Lease does not repeat its warnings.
    fn events(&self) -> Events {
        Events::new(self.client.clone(), "dapr-operator")
    }

    fn watched(&self) -> Option<String> {
        self.flags.watched().map(str::to_owned)
    }

    fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.process.spawn_until_stopping(name, task);
    }
}
