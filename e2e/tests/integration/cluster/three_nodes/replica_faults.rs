//! Kills a daprd, freezes it and cuts off its node. The same faults hit an app on a shared instance and
//! the same app with sidecars at the same time.

use std::{
    fs, thread,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use trilby_e2e::{Apps, Kube, load::Outcome, modes::TestApp, pod};
use trilby_test_process::{Signal, signal, summary};

use super::shop::STABLE_NODE;
use crate::cluster::{
    load::DAPR,
    packets::PacketDrop,
    shared::{SHARED, instances, live, patch_spec, wait_until},
    stage::{local_cluster, with_exclusive_empty_cluster},
};

const ON_INSTANCE: &str = "bound";
const CONTROL: &str = "control";
const APPS: [&str; 2] = [ON_INSTANCE, CONTROL];
const PODS: u8 = 6;
/// Saves per second of each pod.
const RATE: u32 = 5;
/// Invocations per second of each app.
const INVOCATION_RATE: u32 = 10;
const KILLS: u64 = 5;
/// Longer than Kubernetes needs to notice the loss of a node.
const CUT: Duration = Duration::from_mins(1);
/// How long a caller keeps the addresses of an app, and so misses a new replica.
const ADDRESS_CACHE: Duration = Duration::from_secs(20);
const MAX_OUTAGE: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug)]
enum Fault {
    Killed,
    Frozen,
    CutOff,
}

/// What one fault has cost one app.
#[derive(Default)]
struct Damage {
    saves: Outcome,
    invocations: Outcome,
    /// The longest time for which a pod on a healthy node could not save.
    outage: Duration,
}

#[test]
#[ignore = "needs the local cluster"]
fn instance_fails_no_more_calls_than_sidecars() {
    with_exclusive_empty_cluster(|install, apps| {
        with_only_the_stable_node(install.kube, || {
            install.up().unwrap();
            apps.up().unwrap();
        });
        for (name, mode) in [(ON_INSTANCE, SHARED), (CONTROL, Some("sidecar"))] {
            deploy(apps, &TestApp::new(name, mode));
        }
        let mut failed = [0; 2];
        for fault in [Fault::Killed, Fault::Frozen, Fault::CutOff] {
            let damages = fault.inject_under_load(apps);
            for ((app, damage), failed) in APPS.iter().zip(&damages).zip(&mut failed) {
                *failed += damage.saves.failed + damage.invocations.failed;
                summary::outcome(format!(
                    "{fault:?}, {app}: saves {}; invocations {}; outage of {:.1?}.",
                    damage.saves, damage.invocations, damage.outage
                ));
            }
            let [bound, _] = damages;
            assert!(bound.outage <= MAX_OUTAGE, "{:?}", bound.saves.failures);
        }
        let [on_instance, with_sidecars] = failed;
        assert!(on_instance <= with_sidecars, "{failed:?}");
    });
}

/// Keeps the control plane, the store and the caller off the nodes that fail.
fn with_only_the_stable_node(kube: &Kube, start: impl FnOnce()) {
    let nodes = local_cluster().node_names().unwrap();
    assert!(
        nodes.len() >= 3,
        "run `cargo xtask environments three-nodes`"
    );
    kube.run(&["taint", "node", STABLE_NODE, "stable-"]).ok();
    let others = format!("--selector=kubernetes.io/hostname!={STABLE_NODE}");
    let flags = ["--ignore-daemonsets", "--delete-emptydir-data", "--force"];
    kube.run(&[&["drain", &others, "--timeout=5m"][..], &flags].concat())
        .unwrap();
    start();
    kube.run(&["uncordon", &others]).unwrap();
}

fn deploy(apps: &Apps<'_>, app: &TestApp<'_>) {
    TestApp {
        replicas: 0,
        ..*app
    }
    .apply(apps)
    .unwrap();
    let spread = json!({
        "maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": app.name}},
    });
    let template = json!({"spec": {"topologySpreadConstraints": [spread]}});
    let spec = json!({"replicas": PODS, "template": template});
    patch_spec(apps, &format!("deployment/{}", app.name), &spec);
}

/// Waits until both apps have recovered, and returns the replicas.
fn recovered_replicas(apps: &Apps<'_>) -> Vec<Value> {
    wait_until(apps, "all pods are ready", || {
        let is_whole = |app| pods(apps, app).len() == usize::from(PODS);
        let replicas = apps.kube.pods("trilby.dev/instance").unwrap().len();
        APPS.into_iter().all(is_whole)
            && replicas >= 2
            && replicas == instances(apps, ON_INSTANCE).len()
    });
    let replicas = instances(apps, ON_INSTANCE);
    assert_ne!(node(&replicas[0]), node(&replicas[1]));
    replicas
}

/// Returns a replica that all pods of its app use, and a pod with a sidecar, on one node that may fail.
fn victims(apps: &Apps<'_>) -> [Value; 2] {
    let mut others = recovered_replicas(apps);
    let position = others.iter().position(|pod| node(pod) != STABLE_NODE);
    let replica = others.remove(position.unwrap());
    thread::sleep(ADDRESS_CACHE);
    for other in &others {
        let delete = ["delete", "pod", name(other), "--grace-period=1"];
        apps.kube.run(&delete).unwrap();
    }
    recovered_replicas(apps);
    let mut sidecars = pods(apps, CONTROL).into_iter();
    let sidecar = sidecars.find(|pod| node(pod) == node(&replica)).unwrap();
    [replica, sidecar]
}

// === impl Fault ===

impl Fault {
    /// Returns the damage of each of [`APPS`].
    fn inject_under_load(self, apps: &Apps<'_>) -> [Damage; 2] {
        let victims = victims(apps);
        let lost_node = matches!(self, Self::CutOff).then(|| node(&victims[0]));
        let damages = thread::scope(|scope| {
            let loads = APPS.map(|app| scope.spawn(move || self.load(apps, app, lost_node)));
            thread::sleep(Duration::from_secs(5));
            if let Some(node) = lost_node {
                let _dropped = PacketDrop::of_node(node);
                thread::sleep(CUT);
            } else {
                for victim in &victims {
                    scope.spawn(|| self.hit_daprd(apps, name(victim)));
                }
            }
            loads.map(|load| load.join().unwrap())
        });
        // The kubelet would delay the next restarts for minutes.
        let [replica, sidecar] = victims.each_ref().map(name);
        let delete = ["delete", "pod", replica, sidecar, "--grace-period=1"];
        apps.kube.run(&delete).unwrap();
        damages
    }

    fn hit_daprd(self, apps: &Apps<'_>, pod: &str) {
        let (times, sent) = match self {
            Self::Killed => (KILLS, Signal::KILL),
            _ => (1, Signal::STOP),
        };
        for restarts in 0..times {
            let mut status = Value::Null;
            wait_until(apps, "daprd is ready", || {
                let pod = apps.kube.json(&["get", "pod", pod]).unwrap();
                let mut statuses = pod["status"]["containerStatuses"]
                    .as_array()
                    .unwrap()
                    .iter();
                status = statuses.find(|one| one["name"] == "daprd").unwrap().clone();
                status["ready"] == true && status["restartCount"] == restarts
            });
            signal(process_of(&status), sent).unwrap();
        }
    }

    /// Makes each pod save state, and another app invoke this one, until the fault has passed.
    fn load(self, apps: &Apps<'_>, app: &str, lost_node: Option<&str>) -> Damage {
        let seconds = match self {
            Self::Killed => 110,
            Self::Frozen | Self::CutOff => 80,
        };
        let saves = json!({
            "urls": [format!("{DAPR}/state/statestore")], "body": r#"[{"key": "a", "value": #}]"#,
            "rate": RATE, "seconds": seconds,
        });
        let invocations = json!({
            "urls": [format!("{DAPR}/invoke/{app}/method/hello")],
            "rate": INVOCATION_RATE, "seconds": seconds,
        });
        let run = |pod: &str, load: &Value| -> Value {
            let report = apps.kube.call(pod, "load", Some(&load.to_string()));
            serde_json::from_str(&report.unwrap()).unwrap()
        };
        let pods = pods(apps, app);
        let started = Instant::now();
        let mut damage = Damage::default();
        thread::scope(|scope| {
            let saves = &saves;
            let save = |pod| (pod, scope.spawn(move || run(name(pod), saves)));
            let saving: Vec<_> = pods.iter().map(save).collect();
            let invoked = run(&pod(apps.kube, "front").unwrap(), &invocations);
            damage.invocations.add(started, &invoked);
            for (pod, report) in saving {
                let report = report.join().unwrap();
                damage.saves.add(started, &report);
                if Some(node(pod)) != lost_node {
                    let outage = report["longest_outage_ms"].as_u64().unwrap();
                    damage.outage = damage.outage.max(Duration::from_millis(outage));
                }
            }
        });
        damage
    }
}

fn pods(apps: &Apps<'_>, app: &str) -> Vec<Value> {
    live(apps, &format!("app={app}"))
}

fn name(pod: &Value) -> &str {
    pod["metadata"]["name"].as_str().unwrap()
}

fn node(pod: &Value) -> &str {
    pod["spec"]["nodeName"].as_str().unwrap()
}

/// Returns the ID of the process in the container that has this status. All nodes share the host's kernel.
fn process_of(container: &Value) -> u32 {
    let id = container["containerID"].as_str().unwrap();
    let id = id.trim_start_matches("containerd://");
    let entries = fs::read_dir("/proc").unwrap().flatten();
    let mut pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let cgroup = |pid: &u32| fs::read_to_string(format!("/proc/{pid}/cgroup"));
    pids.find(|pid| cgroup(pid).is_ok_and(|cgroup| cgroup.contains(id)))
        .unwrap()
}
