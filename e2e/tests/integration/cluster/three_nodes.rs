//! Runs the shop on three worker nodes, while each of them is cut off, killed and drained.
//!
//! The first node has the API server, DNS, the shop's databases and its customers. It has no faults.

mod shops;

use std::{collections::BTreeSet, thread::sleep, time::Duration};

use rstest::rstest;
use trilby_e2e::{Install, Kube, SERVICES};
use trilby_test_process::{summary, until};

use crate::cluster::{
    live_switch::releases::{Implementation, Releases},
    packets::PacketDrop,
    stage::{local_cluster, with_exclusive_empty_cluster},
};
use shops::{RunningShop, STABLE_NODE};

const WORKERS: [&str; 3] = ["node-2", "node-3", "node-4"];
/// Longer than the leases of the control plane, and than Kubernetes needs to notice the loss.
const OUTAGE: Duration = Duration::from_secs(40);
const RECOVERY_TIMEOUT: Duration = Duration::from_mins(4);

#[derive(Clone, Copy, Debug)]
enum Fault {
    CutOff,
    Killed,
    Drained,
}

/// Both control planes serve three shops, so that the host has the same load.
#[rstest]
#[case::trilby(Implementation::Trilby, ["sidecar", "shared-deployment", "shared-daemonset"])]
#[case::dapr(Implementation::Dapr, ["sidecar"; 3])]
fn no_order_is_lost_with_any_node(
    #[case] implementation: Implementation,
    #[case] modes: [&str; 3],
) {
    let nodes = local_cluster().node_names().unwrap();
    assert_eq!(
        nodes[1..],
        WORKERS,
        "run `cargo xtask environments three-nodes`"
    );
    with_exclusive_empty_cluster(|install, apps| {
        let taint = [
            "taint",
            "--overwrite",
            "node",
            STABLE_NODE,
            "stable:NoSchedule",
        ];
        install.kube.run(&taint).unwrap();
        let releases = Releases::with_default_values(install).with_high_availability();
        releases.reinstall(implementation, apps);
        if let Implementation::Trilby = implementation {
            assert_replicas_are_spread(install);
        }
        let shops = RunningShop::start_all(install, &modes);
        // Drains come last, because they leave two replicas of a service on one node.
        for fault in [Fault::CutOff, Fault::Killed, Fault::Drained] {
            for node in WORKERS {
                let before: Vec<_> = shops.iter().map(RunningShop::counts).collect();
                fault.inject(install.kube, node);
                wait_until_all_pods_are_ready(install.kube);
                for (shop, before) in shops.iter().zip(&before) {
                    let impact = shop.impact_since(before);
                    summary::outcome(format!("{implementation:?}, {node} {fault:?}: {impact}."));
                }
            }
        }
        let lost: Vec<_> = shops
            .iter()
            .filter_map(|shop| shop.finish().err())
            .collect();
        assert!(lost.is_empty(), "{lost:#?}");
    });
}

fn assert_replicas_are_spread(install: &Install<'_>) {
    for (_, service) in SERVICES {
        let pods = install.kube.service_pods(service).unwrap();
        let nodes = pods
            .iter()
            .filter_map(|pod| pod["spec"]["nodeName"].as_str());
        assert_eq!(nodes.collect::<BTreeSet<_>>(), WORKERS.into(), "{service}");
    }
}

fn wait_until_all_pods_are_ready(kube: &Kube) {
    let not_ready = r#"--output=jsonpath={.items[*].status.conditions[?(@.type=="Ready")].status}"#;
    let all_ready = || {
        let statuses = kube.run(&["get", "nodes,pods", "--all-namespaces", not_ready])?;
        Ok(statuses
            .split(' ')
            .all(|status| status == "True")
            .then_some(()))
    };
    if let Err(error) = until("all pods are ready", RECOVERY_TIMEOUT, all_ready) {
        let pods = kube.run(&["get", "pods", "--all-namespaces", "--output=wide"]);
        panic!("{error:#}\n{}", pods.unwrap());
    }
}

// === impl Fault ===

impl Fault {
    /// Takes the node away, and brings it back.
    fn inject(self, kube: &Kube, node: &str) {
        match self {
            Self::CutOff => {
                let _dropped = PacketDrop::of_node(node);
                sleep(OUTAGE);
            }
            Self::Killed => {
                let dropped = PacketDrop::of_node(node);
                local_cluster().kill_node(node).unwrap();
                sleep(OUTAGE);
                drop(dropped);
                local_cluster().boot_node(node).unwrap();
            }
            Self::Drained => {
                let flags = [
                    "--ignore-daemonsets",
                    "--delete-emptydir-data",
                    "--timeout=5m",
                ];
                kube.run(&[&["drain", node][..], &flags].concat()).unwrap();
                kube.run(&["uncordon", node]).unwrap();
            }
        }
    }
}
