//! Checks whether the held hosts of a namespace have stopped, and publishes Kubernetes Events about
//! these hosts. A host is *held* while it is unreachable but may still run actors.

use std::{collections::HashMap, io, net::SocketAddr, sync::Arc, time::Duration};

use futures::{
    StreamExt as _,
    future::{AbortHandle, Abortable, BoxFuture, abortable},
    stream::FuturesUnordered,
};
use tokio::{
    net::TcpStream,
    sync::Semaphore,
    time::{sleep, timeout},
};
use trilby_k8s::PodEvents;
use trilby_placement_core::Release;

use crate::{events, shared::Shared};

/// The interval between two checks of a host, and the timeout of one connection attempt.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of connection attempts that one namespace starts per [`PROBE_INTERVAL`].
/// Refused attempts do not count.
const MAX_PROBES: usize = 128;
/// The maximum number of host names in one report.
const MAX_REPORTED_NAMES: usize = 5;

/// The held hosts of one namespace: hosts that are unreachable but may still run actors.
pub(crate) struct HeldHosts {
    probe: Arc<Probe>,
    /// One future for each watched host. The future returns the host's name when the host has
    /// stopped.
    watches: FuturesUnordered<Abortable<BoxFuture<'static, String>>>,
    handles: HashMap<String, AbortHandle>,
    /// The hosts that have become held (unreachable) since the last report.
    newly_held: Vec<String>,
    /// The hosts that have exceeded the timeout for unreachable hosts since the last report.
    expired: Vec<String>,
}

struct Probe {
    namespace: String,
    shared: Arc<Shared>,
    permits: Semaphore,
}

// === impl HeldHosts ===

impl HeldHosts {
    pub(crate) fn new(namespace: String, shared: Arc<Shared>) -> Self {
        let probe = Probe {
            namespace,
            shared,
            permits: Semaphore::new(MAX_PROBES),
        };
        Self {
            probe: Arc::new(probe),
            watches: FuturesUnordered::new(),
            handles: HashMap::new(),
            newly_held: Vec::new(),
            expired: Vec::new(),
        }
    }

    /// Starts watching an unreachable host, and includes it in the next report.
    pub(crate) fn hold(&mut self, name: String, is_verified: bool) {
        self.newly_held.push(name.clone());
        self.watch(name, is_verified);
    }

    /// Starts watching a host. If `name` is a DNS name, it is neither resolved nor watched, because
    /// a client can choose any name.
    pub(crate) fn watch(&mut self, name: String, is_verified: bool) {
        let Ok(address) = name.parse() else { return };
        let probe = Arc::clone(&self.probe);
        let result = name.clone();
        let (watch, handle) = abortable::<BoxFuture<_>>(Box::pin(async move {
            probe.wait_until_gone(address, is_verified).await;
            result
        }));
        self.watches.push(watch);
        self.handles.insert(name, handle);
    }

    /// Stops watching a host.
    pub(crate) fn release(&mut self, name: String, cause: Release) {
        if let Some(handle) = self.handles.remove(&name) {
            handle.abort();
            tracing::info!(host = name, ?cause, "released unreachable host");
        }
        if cause == Release::Expired {
            self.expired.push(name);
        }
    }

    /// Waits for the next host that is confirmed to be gone, and returns its name. Cancel safe.
    pub(crate) async fn next_gone(&mut self) -> String {
        while let Some(result) = self.watches.next().await {
            if let Ok(name) = result {
                return name;
            }
        }
        std::future::pending().await
    }

    /// Reports two lists of hosts, each in one message: the hosts that became unreachable, and the
    /// hosts that stayed unreachable for too long. Both lists cover the time since the last call.
    pub(crate) fn report(&mut self, pod_events: &PodEvents) {
        let namespace = &self.probe.namespace;
        if let Some(hosts) = take_summary(&mut self.newly_held) {
            events::hosts_held(pod_events, namespace, &hosts);
        }
        if let Some(hosts) = take_summary(&mut self.expired) {
            events::holds_expired(pod_events, namespace, &hosts);
        }
    }
}

/// Empties the list and returns a summary: the first few names, followed by the number of remaining
/// names. Returns `None` if the list was empty.
fn take_summary(names: &mut Vec<String>) -> Option<String> {
    let mut names = std::mem::take(names);
    let others = names.len().saturating_sub(MAX_REPORTED_NAMES);
    names.truncate(MAX_REPORTED_NAMES);
    if others > 0 {
        names.push(format!("and {others} more"));
    }
    (!names.is_empty()).then(|| names.join(", "))
}

// === impl Probe ===

impl Probe {
    async fn wait_until_gone(&self, address: SocketAddr, is_verified: bool) {
        tokio::select! {
            () = self.wait_until_pod_stopped(address) => {}
            () = self.wait_until_refused(address, is_verified) => {}
        }
    }

    async fn wait_until_pod_stopped(&self, address: SocketAddr) {
        let pods = &self.shared.pods;
        while !pods.lock().has_stopped(&self.namespace, address.ip()) {
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// Waits until the host refuses a connection. Only a refused connection proves that the host
    /// has stopped. A timeout or a "network unreachable" error proves nothing, because a network
    /// partition can cause either one.
    ///
    /// Connects only to an address that is known to belong to the tenant. Otherwise a tenant could
    /// use placement to scan ports.
    async fn wait_until_refused(&self, address: SocketAddr, is_verified: bool) {
        let pods = &self.shared.pods;
        while !is_verified && !pods.lock().is_in_use(&self.namespace, address.ip()) {
            sleep(PROBE_INTERVAL).await;
        }
        loop {
            // The semaphore is never closed.
            let _permit = self.permits.acquire().await;
            let pause = sleep(PROBE_INTERVAL);
            let attempt = timeout(PROBE_INTERVAL, TcpStream::connect(address)).await;
            match attempt.unwrap_or_else(|elapsed| Err(elapsed.into())) {
                Ok(_) => tracing::debug!(host = %address, "unreachable host is still running"),
                Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => return,
                Err(error) => tracing::debug!(host = %address, %error, "failed to probe host"),
            }
            pause.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;
    use trilby_k8s::Event;

    use super::*;
    use crate::{LeaderLease, Namespaces, pods::tests::pod, shared::test_config};

    #[tokio::test(start_paused = true)]
    async fn a_host_is_gone_when_its_pod_is_deleted_but_not_while_it_terminates() {
        let (namespaces, _supervisor) = Namespaces::new(test_config(LeaderLease::unlimited()));
        let port = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let name = port.local_addr().unwrap().to_string();
        let mut held = HeldHosts::new("shop".into(), namespaces.shared());
        held.hold(name.clone(), true);

        namespaces.handle_pod_event(Event::Apply(pod("cart", "127.0.0.1", true)));
        assert!(timeout(PROBE_INTERVAL * 5, held.next_gone()).await.is_err());
        namespaces.handle_pod_event(Event::Delete(pod("cart", "127.0.0.1", true)));
        assert_eq!(
            timeout(PROBE_INTERVAL * 5, held.next_gone()).await,
            Ok(name)
        );
    }

    #[tokio::test]
    async fn an_unverified_address_is_probed_only_if_a_pod_of_the_namespace_has_it() {
        let (namespaces, _supervisor) = Namespaces::new(test_config(LeaderLease::unlimited()));
        let mut held = HeldHosts::new("shop".into(), namespaces.shared());
        // Nothing listens on this port, so a probe is refused immediately.
        let name = "127.0.0.1:1".to_owned();
        held.hold(name.clone(), false);
        assert!(timeout(PROBE_INTERVAL, held.next_gone()).await.is_err());

        namespaces.handle_pod_event(Event::Apply(pod("cart", "127.0.0.1", false)));
        let gone = timeout(PROBE_INTERVAL * 60, held.next_gone()).await;
        assert_eq!(gone, Ok(name));
    }

    #[test]
    fn a_summary_names_the_first_hosts_and_counts_the_others() {
        let mut names = (1..=7).map(|host| host.to_string()).collect();
        let summary = take_summary(&mut names);
        assert_eq!(summary.as_deref(), Some("1, 2, 3, 4, 5, and 2 more"));
        assert_eq!(take_summary(&mut names), None);
    }
}
