//! Starts an app while the API server takes long to respond to the control plane.

use std::time::{Duration, Instant};

use rstest::rstest;
use trilby_e2e::{Kube, SERVICES};
use trilby_testbed::{Link, SLOW_DEVICE, SlowRoute};

use crate::cluster::{
    late,
    live_switch::releases::{Implementation, Releases},
    packets::PacketDrop,
    stage::with_exclusive_empty_cluster,
};

/// daprd waits three seconds for its certificate, which allows one such delay but not two.
const LINK: Link = Link {
    delay: Duration::from_millis(1600),
    loss: 0.0,
};

#[rstest]
#[ignore = "needs the local cluster"]
fn sidecar_with_a_configuration_starts(
    #[values(Implementation::Dapr, Implementation::Trilby)] implementation: Implementation,
) {
    with_exclusive_empty_cluster(|install, apps| {
        let releases = Releases::with_default_values(install).with_example_values();
        releases.reinstall(implementation, apps);
        apps.up().unwrap();
        let log = tempfile::NamedTempFile::new().unwrap();
        // Connection tracking has already translated the packets that return from the device.
        let _untracked = PacketDrop::new(&format!(
            "chain slow {{ type filter hook prerouting priority -400; iifname {SLOW_DEVICE} notrack; }}\n"
        ));
        let route = SlowRoute::start(LINK, responses(install.kube), log.path()).unwrap();

        let start = Instant::now();
        late::start(apps, "slow", "dapr.io/config: demo");
        println!("{implementation:?}: ready after {:.1?}", start.elapsed());

        late::wait_until_reachable(apps, &["front".to_owned()], "slow");
        drop(route);
        releases.remove(apps);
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
