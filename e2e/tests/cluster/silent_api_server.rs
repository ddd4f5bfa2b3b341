//! The API server is silent for minutes to a replica of each service: no connection is closed, and
//! no packet comes through.

use std::{thread, time::Duration};

use rstest::rstest;
use serde_json::Value;
use trilby_cluster::until;
use trilby_e2e::{Apps, CONTROL_PLANE, Install, Kube, SERVICES};

use crate::{
    live_switch::traffic::during,
    packets::Dropped,
    rolling_restart::scale,
    stage::{alone, settled},
};

const SILENCE: Duration = Duration::from_mins(3);
/// Until everybody knows what happened meanwhile.
const CAUGHT_UP: Duration = Duration::from_mins(1);
const LEASE: &str = "operator.dapr.io";
/// So many reviews reach each injector at least once.
const REVIEWS: usize = 20;
/// A pod that is only tried; the namespace says how its sidecar logs.
const TRIED: &str = "\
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
fn nobody_leads_twice_and_everybody_catches_up(#[values(true, false)] leader: bool) {
    alone(|install, apps| {
        install.up_with(&["global.ha.enabled=true"]).unwrap();
        scale(apps, 2);
        settled(apps);
        let names = ["front", "back"].map(str::to_owned);
        let cut = replicas(install.kube, leader);
        let holder = holder(install.kube);
        during(apps, &names, || {
            let silent = Dropped::new(&chains(&cut));
            thread::sleep(SILENCE / 2);
            log_level(apps, "dapr.io/log-level=debug");
            thread::sleep(SILENCE / 2);
            drop(silent);
            until("each injector knows the namespace", CAUGHT_UP, || {
                Ok((0..REVIEWS).all(|_| logs_debug(apps)).then_some(()))
            })
            .unwrap();
        });
        let now = self::holder(install.kube);
        assert_eq!(now == holder, !leader, "{holder} led, and now {now}");
        assert_one_leads_at_a_time(install);
        install.ready().unwrap();
    });
}

/// Who holds the operator's Lease, by the name of its pod.
fn holder(kube: &Kube) -> String {
    let lease = kube.json(&["get", "lease", LEASE, "--namespace", CONTROL_PLANE]);
    let lease = lease.unwrap();
    let holder = lease["spec"]["holderIdentity"].as_str().unwrap();
    holder.split('_').next().unwrap().to_owned()
}

/// The addresses of a pod of each service; of the operator, the leader or another.
fn replicas(kube: &Kube, leader: bool) -> Vec<String> {
    let (mut addresses, holder) = (Vec::new(), holder(kube));
    for (_, label) in SERVICES {
        let pods = kube.service_pods(label).unwrap();
        let is_operator = label == "dapr-operator";
        let wanted = |pod: &&Value| !is_operator || (pod["metadata"]["name"] == *holder) == leader;
        let pod = pods.iter().find(wanted);
        addresses.push(pod.unwrap()["status"]["podIP"].as_str().unwrap().to_owned());
    }
    addresses
}

/// What goes to the API server by its Service, and what comes from it.
fn chains(pods: &[String]) -> String {
    let pods = pods.join(", ");
    format!(
        "chain there {{ type filter hook prerouting priority -400; ip saddr {{ {pods} }} ip daddr 10.96.0.1 drop; }}\n\
         chain back {{ type filter hook output priority -400; ip daddr {{ {pods} }} tcp sport 6443 drop; }}\n"
    )
}

fn log_level(apps: &Apps<'_>, annotation: &str) {
    let words = [
        "annotate",
        "namespace",
        apps.kube.namespace(),
        annotation,
        "--overwrite",
    ];
    apps.kube.run(&words).unwrap();
}

fn logs_debug(apps: &Apps<'_>) -> bool {
    let words = [
        "create",
        "--dry-run=server",
        "--output=json",
        "--filename=-",
    ];
    let pod = apps.kube.feed(&words, TRIED).unwrap();
    pod.contains("\"debug\"")
}

/// By the logs of the operators, those of containers that ended included.
fn assert_one_leads_at_a_time(install: &Install<'_>) {
    let mut reigns = Vec::new();
    for pod in install.kube.service_pods("dapr-operator").unwrap() {
        let name = pod["metadata"]["name"].as_str().unwrap();
        for previous in ["--previous=true", "--previous=false"] {
            let words = ["logs", name, "--namespace", CONTROL_PLANE, previous];
            let log = install.kube.run(&words).unwrap_or_default();
            reigns.extend(reign(&log));
        }
    }
    reigns.sort();
    for pair in reigns.windows(2) {
        assert!(pair[0].1 <= pair[1].0, "two led at once: {reigns:?}");
    }
    assert!(!reigns.is_empty(), "nobody ever led");
}

/// When a process led: from its word that it does until its last one. Times in logs sort as text.
fn reign(log: &str) -> Option<(String, String)> {
    let time = |line: &str| Some(line.split('"').nth(1)?.to_owned());
    let since = log.lines().find(|line| line.contains("msg=leading"))?;
    let lost = log.lines().find(|line| line.contains("was lost"));
    let until = lost.map_or_else(|| Some("9999".to_owned()), time);
    Some((time(since)?, until?))
}
