//! Starts the components of the placement service in order.

use std::time::Duration;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use trilby_k8s::{ClientError, PodEvents, client};
use trilby_placement_core::{Peers, PeersError};
use trilby_runtime::{Process, Service, Target};

use crate::{
    election::ElectionHandle,
    events::report_roles,
    flags::{Flags, InvalidFlag, Keepalive},
    leader_lease::LeaderLease,
    leadership::{Leadership, LeadershipError},
    metrics::Gauges,
    namespaces::{Namespaces, Supervisor, stopped_by_signal},
    pods,
    role::Role,
    rpc::Rpc,
    security::{self, SecurityError},
    server::{self, ServerError},
    session::Sessions,
    shared::Config,
    state,
};

/// The time that a client has to send its first message on a stream. Sidecars send it immediately.
const FIRST_MESSAGE_TIMEOUT: Duration = Duration::from_secs(30);

/// A placement service that is configured but not yet started.
#[derive(Debug)]
pub struct Placement {
    flags: Flags,
    gauges: Gauges,
    namespaces: Namespaces,
    supervisor: Supervisor,
    role: watch::Sender<Role>,
    lease: LeaderLease,
}

/// The reason why placement cannot start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// A flag is not valid.
    #[error(transparent)]
    Flag(#[from] InvalidFlag),
    /// The identity could not be set up.
    #[error(transparent)]
    Security(#[from] SecurityError),
    /// The list of replicas is not valid.
    #[error(transparent)]
    Peers(#[from] PeersError),
    /// This replica cannot take part in the election.
    #[error(transparent)]
    Leadership(#[from] LeadershipError),
    /// The server cannot listen.
    #[error(transparent)]
    Server(#[from] ServerError),
    /// `--follow-pods` is set, but no Kubernetes client can be configured.
    #[error(transparent)]
    Kubernetes(#[from] ClientError),
}

// === impl Placement ===

impl Placement {
    /// Creates the shared state of the service, without opening any port.
    pub fn new(flags: Flags) -> Self {
        let gauges = Gauges::default();
        let lease = LeaderLease::none();
        let (namespaces, supervisor) = Namespaces::new(Config {
            settings: flags.settings(),
            replication_factor: flags.replication_factor,
            gauges: gauges.clone(),
            lease: lease.clone(),
            default_host_lease: flags.default_host_lease(),
        });
        let role = watch::Sender::new(Role::Candidate);
        Self {
            flags,
            gauges,
            namespaces,
            supervisor,
            role,
            lease,
        }
    }

    /// Returns the name, flags and HTTP routes that `trilby_runtime` needs to run the service.
    pub fn service(&self) -> Service {
        let routes = if self.flags.metadata_enabled() {
            let trusted = self.flags.trusted_callers();
            state::routes(self.role.subscribe(), self.namespaces.clone(), trusted)
        } else {
            axum::Router::new()
        };
        Service {
            name: "placement",
            flags: self.flags.process(),
            routes,
        }
    }

    /// Starts all components. Returns early if the process is stopped before it has an identity.
    ///
    /// # Errors
    /// Returns an error if a flag is invalid, the identity or the Kubernetes client cannot be set
    /// up, or the gRPC port cannot be bound.
    pub async fn start(self, process: Process) -> Result<(), StartError> {
        // Register all health targets first, so that the process cannot appear ready between two
        // steps.
        let [identity_ready, leader_known, serving] = [
            "security-provider",
            "placement-raft-leadership",
            "placement-grpc-server",
        ]
        .map(|name| process.health().target(name));
        let flags = &self.flags;
        let gauges = self.gauges.clone();
        process.metrics(|registry| gauges.register(registry));
        if !flags.follow_pods {
            let has_leases = flags.default_host_lease().is_some();
            tracing::info!(
                has_leases,
                "determined from the daprd version whether sidecars get leases"
            );
        }
        let keepalive = flags.keepalive()?;
        let peers = flags.initial_cluster.iter().map(String::as_str);
        let peers = Peers::parse(&flags.id, peers)?;
        let security = security::start(&process, flags).await?;
        let stopping = process.stopping();
        let Some(tls) = stopping.run_until_cancelled(security.ready()).await else {
            return Ok(());
        };
        let tls = tls?;
        identity_ready.ready();

        let events = self.connect_to_kubernetes(&process).await?;
        let leadership = Leadership::new(peers, flags.port, tls.clone(), process.health().clone())?;
        let rpc = Rpc::new(self.sessions(keepalive), tls.is_some());
        let tls = tls.map(|tls| tls.server);
        let listener = server::listen(&flags.listen_address, flags.port, tls).await?;
        serving.ready();
        self.spawn_tasks(&process, leadership, leader_known, events, &stopping);
        let served = server::serve(listener.incoming(), rpc, keepalive, stopping);
        process.spawn("server", served);
        Ok(())
    }

    /// Starts the pod watch and the Event publisher, if `--follow-pods` is set.
    async fn connect_to_kubernetes(&self, process: &Process) -> Result<PodEvents, ClientError> {
        if !self.flags.follow_pods {
            return Ok(PodEvents::default());
        }
        let client = client(self.flags.kubeconfig.as_deref()).await?;
        let scope = self.flags.watch_namespace.clone();
        let namespaces = self.namespaces.clone();
        let watching = pods::watch(client.clone(), scope, move |event| {
            namespaces.handle_pod_event(event);
        });
        process.spawn_until_stopping("pods", watching);
        Ok(PodEvents::start(process, Some(client), "dapr-placement"))
    }

    fn sessions(&self, keepalive: Keepalive) -> Sessions {
        Sessions {
            id: self.flags.id.as_str().into(),
            role: self.role.subscribe(),
            namespaces: self.namespaces.clone(),
            first_message_timeout: FIRST_MESSAGE_TIMEOUT,
            keepalive_timeout: keepalive.timeout,
        }
    }

    /// Spawns the background tasks, which run until `stopping` is canceled.
    fn spawn_tasks(
        self,
        process: &Process,
        leadership: Leadership,
        leader_known: Target,
        events: PodEvents,
        stopping: &CancellationToken,
    ) {
        let role = self.role;
        let namespaces = self.namespaces;
        let monitor = process.health().monitor("placement-namespace");
        let supervisor = self.supervisor.reporting_to(monitor, events.clone());
        process.spawn("namespaces", supervisor.run(stopping.clone()));
        process.spawn_until_stopping("role-events", report_roles(role.subscribe(), events));
        let ending = end_streams(namespaces.clone(), stopping.clone());
        process.spawn("end-of-streams", ending);
        let lingering = linger(role.subscribe(), self.flags.linger(), stopping.clone());
        process.spawn("linger", lingering);
        let publishing = publish_role(
            role.subscribe(),
            self.gauges,
            leader_known,
            stopping.clone(),
        );
        process.spawn("role", publishing);
        let election = ElectionHandle {
            role,
            lease: self.lease,
            steps_down: self.flags.step_down,
            namespaces,
        };
        process.spawn("leadership", leadership.run(election, stopping.clone()));
    }
}

/// Closes all streams as soon as shutdown starts, so that sidecars reconnect without waiting for
/// their connections to drain.
async fn end_streams(namespaces: Namespaces, stopping: CancellationToken) -> Result<(), !> {
    stopping.cancelled().await;
    namespaces.stop(&stopped_by_signal());
    Ok(())
}

/// Delays the exit of a leader that has stopped serving, so that its pod keeps its IP address.
/// Sidecars may try this address while they look for the next leader. They then get a refused
/// connection instead of waiting for a timeout.
async fn linger(
    role: watch::Receiver<Role>,
    time: Duration,
    stopping: CancellationToken,
) -> Result<(), !> {
    stopping.cancelled().await;
    if *role.borrow() == Role::Leader {
        tokio::time::sleep(time).await;
    }
    Ok(())
}

/// Reflects this replica's role in the metrics and in readiness. A replica that knows of no leader
/// is not ready.
async fn publish_role(
    mut role: watch::Receiver<Role>,
    gauges: Gauges,
    leader_known: Target,
    stopping: CancellationToken,
) -> Result<(), !> {
    loop {
        let current = *role.borrow_and_update();
        gauges.set_leader(current == Role::Leader);
        leader_known.set(current != Role::Candidate);
        if !matches!(
            stopping.run_until_cancelled(role.changed()).await,
            Some(Ok(()))
        ) {
            break;
        }
    }
    stopping.cancelled().await;
    gauges.set_leader(false);
    Ok(())
}

#[cfg(test)]
mod tests {
    use futures::poll;
    use trilby_runtime::Health;

    use super::*;
    use crate::metrics::tests::text;

    /// Checks that the leader gauge is cleared on shutdown. Prometheus still scrapes a former
    /// leader while that replica delays its exit.
    #[tokio::test]
    async fn leader_gauge_is_cleared_on_shutdown() {
        let role = watch::Sender::new(Role::Leader);
        let gauges = Gauges::default();
        let known = Health::default().target("leader");
        let stopping = CancellationToken::new();
        let publishing = publish_role(role.subscribe(), gauges.clone(), known, stopping.clone());
        tokio::pin!(publishing);
        assert!(poll!(&mut publishing).is_pending());
        assert!(text(&gauges).contains("\ndapr_placement_leader_status 1\n"));
        stopping.cancel();
        publishing.await.unwrap();
        assert!(text(&gauges).contains("\ndapr_placement_leader_status 0\n"));
    }
}
