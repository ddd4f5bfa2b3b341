//! Checks for the known conflicts with Istio and Linkerd.

use std::collections::BTreeMap;

use serde_json::Value;
use trilby_diagnostics::Reason::{
    self, AmbientTrafficBlocked, ControlPlaneInMesh, MeshNeedsMutualTls, MeshProxyBlocksJob,
    MeshProxyBlocksStart, MeshProxyStopsEarly,
};
use trilby_model::{DAPRD, mesh::Mesh, shared::RELAY};

use crate::Facts;
use crate::facts::{Membership, PodFacts, Proxy, SHARED_INSTANCES};
use crate::finding::Findings;

/// Reports each conflict once for each workload.
pub(super) fn conflicts(facts: &Facts, findings: &mut Findings) {
    let blocks_ambient = blocks_ambient(facts);
    let mut conflicts = BTreeMap::new();
    for pod in facts.pods.values() {
        let Some(membership) = &pod.mesh else {
            continue;
        };
        let mut add = |reason, message, proxy| {
            conflicts
                .entry((&pod.owner, reason))
                .or_insert((message, proxy));
        };
        match membership {
            _ if pod.service.is_some() => {
                add(
                    ControlPlaneInMesh,
                    "the pods are in a service mesh".to_owned(),
                    None,
                );
            }
            Membership::Ambient { is_instance: true } if blocks_ambient => {
                let message = "the pods are in Istio's ambient mesh, but their NetworkPolicy does \
                     not open its tunnel port";
                add(AmbientTrafficBlocked, message.to_owned(), None);
            }
            Membership::Ambient { .. } => {}
            Membership::Proxy(proxy) => {
                for (reason, problem) in proxy_conflicts(pod, proxy) {
                    let message = format!("container {} {problem}", proxy.mesh.proxy());
                    add(
                        reason,
                        message,
                        (reason != MeshNeedsMutualTls).then_some(proxy),
                    );
                }
            }
        }
    }
    for ((owner, reason), (message, classic_proxy)) in conflicts {
        let finding = findings.add(reason, owner, message);
        if let Some(proxy) = classic_proxy {
            let annotation = proxy.mesh.native_annotation();
            finding.remedy = format!("{} (`{annotation}: \"true\"`)", finding.remedy).into();
        }
    }
}

/// Returns the reason and a description of each conflict between a proxy and the rest of its pod.
fn proxy_conflicts(pod: &PodFacts, proxy: &Proxy) -> impl Iterator<Item = (Reason, &'static str)> {
    let conflicts = [
        (
            proxy.waits_for_daprd,
            MeshProxyBlocksStart,
            "starts only after daprd has passed its startup probe",
        ),
        (
            proxy.stops_before_daprd,
            MeshProxyStopsEarly,
            "has no sleep hook that covers the shutdown delay",
        ),
        (
            proxy.is_classic && &*pod.owner.kind == "Job" && only_sidecars_run(pod, proxy),
            MeshProxyBlocksJob,
            "still runs, although the app has exited",
        ),
        (
            proxy.mesh == Mesh::Istio && proxy.has_plaintext_daprd,
            MeshNeedsMutualTls,
            "handles the calls between sidecars as plain gRPC",
        ),
    ];
    let found = conflicts.into_iter().filter(|(is_found, ..)| *is_found);
    found.map(|(_, reason, problem)| (reason, problem))
}

/// Returns true if the proxy is running and all app containers have exited.
fn only_sidecars_run(pod: &PodFacts, proxy: &Proxy) -> bool {
    pod.containers
        .iter()
        .all(|container| match &*container.name {
            DAPRD | RELAY => true,
            name if name == proxy.mesh.proxy() => container.running_since.is_some(),
            _ => container.has_terminated,
        })
}

/// Returns true if shared instances get a `NetworkPolicy` that is not adapted to ambient mode.
fn blocks_ambient(facts: &Facts) -> bool {
    let controllers = facts
        .services()
        .filter(|service| service.name == SHARED_INSTANCES);
    controllers
        .filter_map(|controller| controller.variable("NETWORK_POLICY_PEERS"))
        .filter_map(|peers| serde_json::from_str::<Value>(peers).ok())
        .any(|peers| peers["ambient"] != true)
}
