//! Runs the shop on three worker nodes, while each of them is cut off, killed and drained.
//!
//! The first node has the API server, DNS, the shop's databases and its customers. It has no faults.

mod replica_faults;
mod shop;

use std::{collections::BTreeSet, thread::sleep, time::Duration};

use rstest::rstest;
use trilby_e2e::{Install, Kube, SERVICES, shop::Customers};
use trilby_test_process::{summary, until};

use crate::cluster::{
    live_switch::releases::{Implementation, Releases},
    packets::PacketDrop,
    stage::{local_cluster, with_exclusive_empty_cluster},
};
use shop::STABLE_NODE;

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

#[rstest]
#[case::shared_daemonset(Implementation::Trilby, "shared-daemonset")]
#[case::shared_deployment(Implementation::Trilby, "shared-deployment")]
#[case::sidecars(Implementation::Trilby, "sidecar")]
#[case::dapr(Implementation::Dapr, "sidecar")]
#[ignore = "needs the local cluster"]
fn no_order_is_lost_with_any_node(#[case] implementation: Implementation, #[case] mode: &str) {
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
        apps.namespace().unwrap();
        shop::deploy(install, apps, mode).unwrap();
        let customers = Customers::find(apps.kube).unwrap();
        customers.start().unwrap();
        customers.start_coupons().unwrap();
        let mut longest_pause = Duration::ZERO;
        // Drains come last, because they leave two replicas of a service on one node.
        for fault in [Fault::CutOff, Fault::Killed, Fault::Drained] {
            for node in WORKERS {
                fault.inject(install.kube, node);
                wait_until_all_pods_are_ready(install.kube);
                let pause = customers.take_longest_pause().unwrap();
                longest_pause = longest_pause.max(pause);
                let counts = customers.counts().unwrap();
                println!("after {node} {fault:?}, with a pause of {pause:.1?}: {counts}");
            }
        }
        let finished = customers.finish();
        let counts = customers.counts().unwrap();
        summary::outcome(format!(
            "{implementation:?} with {mode}: {counts}, pause of {longest_pause:.1?}."
        ));
        match (implementation, finished) {
            (Implementation::Dapr, Err(lost)) => summary::outcome(format!("{lost}.")),
            (_, finished) => finished.unwrap(),
        }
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
    let readiness = r#"--output=jsonpath={.items[*].status.conditions[?(@.type=="Ready")].status}"#;
    let all_ready = || {
        let statuses = kube.run(&["get", "nodes,pods", "--all-namespaces", readiness])?;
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
