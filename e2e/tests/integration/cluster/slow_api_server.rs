//! Starts an app while the API server takes long to respond to the control plane.

use std::time::Duration;

use trilby_e2e::{Kube, SERVICES};
use trilby_testbed::{Link, SLOW_DEVICE, SlowRoute};

use crate::cluster::{late, packets::PacketDrop, stage::with_exclusive_cluster};

/// daprd waits three seconds for its certificate, which allows one such delay but not two.
const LINK: Link = Link {
    delay: Duration::from_millis(1600),
    loss: 0.0,
};

#[test]
fn sidecar_with_a_configuration_starts() {
    with_exclusive_cluster(|install, apps| {
        let log = tempfile::NamedTempFile::new().unwrap();
        // Connection tracking has already translated the packets that return from the device.
        let _untracked = PacketDrop::new(&format!(
            "chain slow {{ type filter hook prerouting priority -400; iifname {SLOW_DEVICE} notrack; }}\n"
        ));
        let _route = SlowRoute::start(LINK, responses(install.kube), log.path()).unwrap();

        late::start(apps, "slow", "dapr.io/config: demo");

        late::wait_until_reachable(apps, &["front".to_owned()], "slow");
    });
}

/// Returns the selectors of the packets from the API server to each pod of the control plane.
fn responses(kube: &Kube) -> Vec<String> {
    let pods = SERVICES.map(|(_, label)| kube.service_pods(label).unwrap());
    let pods = pods.iter().flatten();
    let addresses = pods.map(|pod| pod["status"]["podIP"].as_str().unwrap());
    let selector = |address| format!("iif lo ipproto tcp sport 6443 to {address}");
    addresses.map(selector).collect()
}
