//! Disconnects one replica of each service from the API server for several minutes. The test drops
//! packets silently and does not close any connection.

use std::{thread, time::Duration};

use rstest::rstest;
use serde_json::Value;
use trilby_e2e::{Apps, CONTROL_PLANE, Install, Kube, SERVICES};
use trilby_test_process::until;

use crate::cluster::{
    live_switch::traffic::during,
    packets::PacketDrop,
    rolling_restart::scale,
    stage::{wait_for_terminations, with_exclusive_cluster},
};

const SILENCE: Duration = Duration::from_mins(3);
/// Timeout for the replicas to catch up on the changes that they missed.
const CATCH_UP_TIMEOUT: Duration = Duration::from_mins(1);
const LEASE: &str = "operator.dapr.io";
/// Number of admission reviews to send, so that every injector replica receives at least one.
const REVIEWS: usize = 20;
/// A pod for dry-run requests. The injector takes the sidecar's log level from an annotation on the
/// namespace.
const DRY_RUN_POD: &str = "\
apiVersion: v1
kind: Pod
metadata:
  generateName: tried-
  annotations: {dapr.io/enabled: \"true\", dapr.io/app-id: tried}
spec:
  securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
  containers:
  - name: app
    image: none
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
";

#[rstest]
#[ignore = "needs the local cluster"]
fn leaders_never_overlap_and_replicas_catch_up(#[values(true, false)] leader: bool) {
    with_exclusive_cluster(|install, apps| {
        install.up_with(&["global.ha.enabled=true"]).unwrap();
        scale(apps, 2);
        wait_for_terminations(apps.kube);
        let names = ["front", "back"].map(str::to_owned);
        let cut = replicas(install.kube, leader);
        let holder = holder(install.kube);
        during(apps, &names, || {
            let silent = PacketDrop::new(&chains(&cut));
            thread::sleep(SILENCE / 2);
            log_level(apps, "dapr.io/log-level=debug");
            thread::sleep(SILENCE / 2);
            drop(silent);
            until(
                "every injector applies the namespace's annotation",
                CATCH_UP_TIMEOUT,
                || Ok((0..REVIEWS).all(|_| logs_debug(apps)).then_some(())),
            )
            .unwrap();
        });
        let now = self::holder(install.kube);
        assert_eq!(
            now == holder,
            !leader,
            "the leader was {holder} and is now {now}"
        );
        assert_one_leads_at_a_time(install);
        install.ready().unwrap();
    });
}

/// Returns the name of the pod that holds the operator's Lease.
fn holder(kube: &Kube) -> String {
    let lease = kube.json(&["get", "lease", LEASE, "--namespace", CONTROL_PLANE]);
    let lease = lease.unwrap();
    let holder = lease["spec"]["holderIdentity"].as_str().unwrap();
    holder.split('_').next().unwrap().to_owned()
}

/// Returns the IP address of one pod of each service. For the operator, that pod is the leader if
/// `leader` is true, and a follower otherwise.
fn replicas(kube: &Kube, leader: bool) -> Vec<String> {
    let mut addresses = Vec::new();
    let holder = holder(kube);
    for (_, label) in SERVICES {
        let pods = kube.service_pods(label).unwrap();
        let is_operator = label == "dapr-operator";
        let is_selected =
            |pod: &&Value| !is_operator || (pod["metadata"]["name"] == *holder) == leader;
        let pod = pods.iter().find(is_selected);
        addresses.push(pod.unwrap()["status"]["podIP"].as_str().unwrap().to_owned());
    }
    addresses
}

/// Returns nftables chains that drop the packets between these pods and the API server's Service,
/// in both directions.
fn chains(pods: &[String]) -> String {
    let pods = pods.join(", ");
    format!(
        "chain there {{ type filter hook prerouting priority -400; ip saddr {{ {pods} }} ip daddr 10.96.0.1 drop; }}\n\
         chain back {{ type filter hook output priority -400; ip daddr {{ {pods} }} tcp sport 6443 drop; }}\n"
    )
}

fn log_level(apps: &Apps<'_>, annotation: &str) {
    let args = [
        "annotate",
        "namespace",
        apps.kube.namespace(),
        annotation,
        "--overwrite",
    ];
    apps.kube.run(&args).unwrap();
}

fn logs_debug(apps: &Apps<'_>) -> bool {
    let args = [
        "create",
        "--dry-run=server",
        "--output=json",
        "--filename=-",
    ];
    let pod = apps.kube.run_with_stdin(&args, DRY_RUN_POD).unwrap();
    pod.contains("\"debug\"")
}

/// Asserts that no two operator replicas were the leader at the same time. Reads the logs of the
/// current and previous containers.
fn assert_one_leads_at_a_time(install: &Install<'_>) {
    let mut terms = Vec::new();
    for pod in install.kube.service_pods("dapr-operator").unwrap() {
        let name = pod["metadata"]["name"].as_str().unwrap();
        for previous in ["--previous=true", "--previous=false"] {
            let args = ["logs", name, "--namespace", CONTROL_PLANE, previous];
            let log = install.kube.run(&args).unwrap_or_default();
            terms.extend(leadership_terms(&log));
        }
    }
    terms.sort();
    for pair in terms.windows(2) {
        assert!(
            pair[0].1 <= pair[1].0,
            "two replicas led at the same time: {terms:?}"
        );
    }
    assert!(!terms.is_empty(), "no operator was ever the leader");
}

/// Returns the log timestamps at which a process acquired and lost leadership. The timestamps can
/// be compared as strings.
fn leadership_terms(log: &str) -> Vec<(String, String)> {
    let times = |text: &'static str| {
        let lines = log.lines().filter(move |line| line.contains(text));
        lines.filter_map(|line| Some(line.split('"').nth(1)?.to_owned()))
    };
    let ends = times("lost leadership of Lease").chain(["9999".to_owned()]);
    times("msg=\"acquired leadership\"").zip(ends).collect()
}
