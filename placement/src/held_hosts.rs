//! Looks for proof that the held hosts of a namespace are gone, and reports the holds.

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

/// The pause between two checks of a host, and the timeout of one connection attempt.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of connection attempts that one namespace begins per [`PROBE_INTERVAL`],
/// not counting those that are refused.
const MAX_PROBES: usize = 128;
/// The maximum number of host names in one report.
const MAX_REPORTED_NAMES: usize = 5;

/// The held hosts of one namespace.
pub(crate) struct HeldHosts {
    probe: Arc<Probe>,
    /// Each future resolves to the name of its host when that host is gone.
    watches: FuturesUnordered<Abortable<BoxFuture<'static, String>>>,
    handles: HashMap<String, AbortHandle>,
    /// The hosts whose hold began since the last report.
    newly_held: Vec<String>,
    /// The hosts whose hold expired since the last report.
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

    /// Starts to watch a host. Clients choose their names, so DNS names are not resolved.
    pub(crate) fn hold(&mut self, name: String, is_verified: bool) {
        self.newly_held.push(name.clone());
        let Ok(address) = name.parse() else { return };
        let (probe, result) = (Arc::clone(&self.probe), name.clone());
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
            let namespace = &self.probe.namespace;
            tracing::info!(namespace, host = name, ?cause, "released unreachable host");
        }
        if cause == Release::Expired {
            self.expired.push(name);
        }
    }

    /// Returns the name of the next host that is proved to be gone. Cancel safe.
    pub(crate) async fn next_gone(&mut self) -> String {
        while let Some(result) = self.watches.next().await {
            if let Ok(name) = result {
                return name;
            }
        }
        std::future::pending().await
    }

    /// Reports the holds that began or expired since the last call, in one message each.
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

/// Empties the list. Returns its first names and the number of the others, if it had any names.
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

    /// Only a refusal is proof. A timeout or an unreachable network can be a partition.
    ///
    /// Connects only to an address that the tenant is known to have. Otherwise a tenant could scan
    /// ports from placement's position in the network.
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
            let error = attempt.ok().and_then(Result::err);
            if error.is_some_and(|error| error.kind() == io::ErrorKind::ConnectionRefused) {
                return;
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
        // Nothing listens on this port, so a probe is refused at once.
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
