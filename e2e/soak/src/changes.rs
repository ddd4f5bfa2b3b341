//! The routine operations that the soak test repeats in rounds.

use std::{
    process::Command,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use serde_json::{Value, json};
use trilby_cluster::Cluster;
use trilby_e2e::{Install, Kube, SERVICES, pod, shop::Customers};
use trilby_test_process::until;

use crate::timeline::{Entry, Impact, Timeline};

/// The usual number of pods of each app in [`CHANGING_APPS`].
pub(crate) const REPLICAS: u8 = 2;
/// The app whose only pod stays for the whole test.
pub(crate) const LASTING_APP: &str = "catalog";
/// The app that runs on a shared instance with two replicas. It has actors, workflows and a
/// subscription.
pub(crate) const BOUND_APP: &str = "orders";
const CHANGING_APPS: [&str; 2] = ["deployment/storefront", "deployment/orders"];

/// The time after each change in which its effects subside. With the default shutdown delays, a
/// deleted pod stops serving within this time.
const PAUSE: Duration = Duration::from_secs(30);
const API_SERVER_OUTAGE: Duration = Duration::from_secs(30);
/// daprd reads the values of Secrets again once a minute. With three operators, a rolling restart of
/// two runtimes takes up to three turns of 45 seconds.
const RELOAD_TIMEOUT: Duration = Duration::from_mins(3);

/// Everything that a change can act on.
pub(crate) struct Stage<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) install: &'a Install<'a>,
    pub(crate) customers: &'a Customers<'a>,
}

/// A description, the allowed impact, and a function that receives the number of the round.
type Change = (&'static str, Impact, fn(&Stage<'_>, u32) -> Result<()>);

/// A rotation replaces the pods of the shared instance. It happens only in the first rounds, so that
/// a proxy lives long enough to show a leak.
const ROUNDS_WITH_ROTATION: u32 = 2;
const ROTATION: &str = "Rotate the root certificate";

const CHANGES: [Change; 10] = [
    ("Delete control plane pods", Impact::None, delete_replicas),
    (
        "Stop the API server for 30 s",
        Impact::None,
        stop_api_server,
    ),
    (ROTATION, Impact::None, rotate_root),
    (
        "Delete a replica of the shared instance",
        Impact::None,
        delete_instance_replica,
    ),
    ("Add and delete a Component", Impact::None, add_component),
    ("Edit the pub/sub Component", Impact::Failures, edit_pubsub),
    (
        "Change the Secret of a state store",
        Impact::Failures,
        edit_secret,
    ),
    ("Edit the Resiliency", Impact::Failures, edit_resiliency),
    (
        "Replace the pods of two apps",
        Impact::Failures,
        restart_apps,
    ),
    ("Scale two apps down and up", Impact::Failures, scale_apps),
];

/// Makes the changes in rounds until `end`. A change that fails does not stop the later ones,
/// because a run takes hours.
pub(crate) fn repeat(stage: &Stage<'_>, end: Instant) -> Timeline {
    let mut timeline = Timeline::default();
    let rounds = (0..).flat_map(|round| CHANGES.map(|change| (round, change)));
    let rounds = rounds.filter(|(round, (description, ..))| {
        *description != ROTATION || *round < ROUNDS_WITH_ROTATION
    });
    for (round, (description, impact, change)) in rounds.take_while(|_| Instant::now() < end) {
        let started = Timestamp::now();
        println!("{started:.0}  round {round}: {description}");
        let result = change(stage, round);
        thread::sleep(PAUSE);
        let result = result.and(delete_stale_conntrack_entries(stage.install.kube));
        // Checking the receipts as they arrive keeps the final check short.
        let result = result.and(stage.customers.missing().map(drop));
        let error = result.err().map(|error| format!("{error:#}"));
        if let Some(error) = &error {
            println!("{:.0}  failed: {error}", Timestamp::now());
        }
        timeline.0.push(Entry {
            description,
            impact,
            started,
            error,
        });
    }
    timeline
}

/// Deletes the kernel's entries for unanswered connections to the storefront's Service.
///
/// Such an entry keeps the address of a deleted pod for two minutes, and kube-proxy does not remove it.
/// A request that reuses its source port would fail during a later, unrelated change.
fn delete_stale_conntrack_entries(kube: &Kube) -> Result<()> {
    let address = kube.run(&[
        "get",
        "service/storefront",
        "--output=jsonpath={.spec.clusterIP}",
    ])?;
    let output = Command::new("conntrack")
        .args(["--delete", "--proto", "tcp", "--state", "SYN_SENT"])
        .args(["--orig-dst", address.trim()])
        .output()
        .context("failed to start conntrack")?;
    // The exit status is also 1 if no entry matches.
    let message = String::from_utf8_lossy(&output.stderr);
    ensure!(
        message.contains("have been deleted"),
        "conntrack failed: {message}"
    );
    Ok(())
}

/// Deletes every pod in the first round, one at a time. Later rounds delete only the newest pod of
/// each service, so that the other pods live long enough to show a leak.
fn delete_replicas(stage: &Stage<'_>, round: u32) -> Result<()> {
    let control_plane = stage.install.kube.control_plane();
    for (_, label) in SERVICES {
        let mut pods = control_plane.service_pods(label)?;
        pods.sort_by_key(|pod| pod["metadata"]["creationTimestamp"].to_string());
        let spared = if round == 0 { 0 } else { pods.len() - 1 };
        for pod in &pods[spared..] {
            control_plane.run(&["delete", "pod", name_of(pod)?])?;
            stage.install.ready()?;
        }
    }
    Ok(())
}

/// Deletes the newer replica, so that the other one lives long enough to show a leak.
fn delete_instance_replica(stage: &Stage<'_>, _: u32) -> Result<()> {
    let kube = stage.install.kube;
    let pods = instance_pods(kube)?;
    let newer = pods
        .iter()
        .max_by_key(|pod| pod["metadata"]["creationTimestamp"].as_str());
    let name = name_of(newer.context("the instance has no pod")?)?;
    kube.run(&["delete", "pod", name])?;
    kube.wait_for_deployments()
}

fn stop_api_server(stage: &Stage<'_>, _: u32) -> Result<()> {
    stage.cluster.interrupt_api_server(API_SERVER_OUTAGE)
}

fn rotate_root(stage: &Stage<'_>, round: u32) -> Result<()> {
    let control_plane = stage.install.kube.control_plane();
    let issuer = || {
        let mut secret = control_plane.get("v1", "secrets/dapr-trust-bundle")?;
        anyhow::Ok(secret["data"]["issuer.crt"].take())
    };
    let before = issuer()?;
    let request = format!("trilby.dev/rotate=soak-{round}");
    let secret = "secret/dapr-trust-bundle";
    control_plane.run(&["annotate", secret, &request, "--overwrite"])?;
    until("sentry has a new issuer", RELOAD_TIMEOUT, || {
        Ok((issuer()? != before).then_some(()))
    })
}

/// Each round uses another name, so that a service cannot reuse the state of an earlier Component.
fn add_component(stage: &Stage<'_>, round: u32) -> Result<()> {
    let kube = stage.install.kube;
    let name = format!("cache-{round}");
    let component = json!({
        "apiVersion": "dapr.io/v1alpha1",
        "kind": "Component",
        "metadata": {"name": name},
        "spec": {"type": "state.in-memory", "version": "v1", "metadata": []},
    });
    kube.apply(&component.to_string())?;
    until("the sidecar has the Component", RELOAD_TIMEOUT, || {
        Ok(has_component(kube, &name)?.then_some(()))
    })?;
    kube.run(&["delete", "component", &name])?;
    until(
        "the sidecar has closed the Component",
        RELOAD_TIMEOUT,
        || Ok((!has_component(kube, &name)?).then_some(())),
    )
}

fn has_component(kube: &Kube, name: &str) -> Result<bool> {
    let pod = pod(kube, LASTING_APP)?;
    let metadata = kube.get("v1", &format!("pods/{pod}:3501/proxy/v1.0/metadata"))?;
    let mut components = metadata["components"].as_array().into_iter().flatten();
    Ok(components.any(|component| component["name"] == name))
}

fn edit_pubsub(stage: &Stage<'_>, round: u32) -> Result<()> {
    let kube = stage.install.kube;
    let mut component = kube.get("dapr.io/v1alpha1", "components/events")?;
    let settings = component["spec"]["metadata"].as_array_mut();
    let settings = settings.context("the Component has no metadata")?;
    settings.retain(|setting| setting["name"] != "queueDepth");
    settings.push(json!({"name": "queueDepth", "value": (100 + round).to_string()}));
    patch(
        kube,
        "component/events",
        &json!({"spec": component["spec"]}),
    )
}

/// PostgreSQL shows the application name of each connection, which proves that the sidecar has
/// received the new connection string.
fn edit_secret(stage: &Stage<'_>, round: u32) -> Result<()> {
    let kube = stage.install.kube;
    let name = format!("round-{round}");
    let url = format!("postgres://shop:not-a-secret@postgres/postgres?application_name={name}");
    patch(
        kube,
        "secret/products",
        &json!({"stringData": {"url": url}}),
    )?;
    let psql = "for psql in /usr/lib/postgresql/*/bin/psql; do :; done; \
        $psql --host=/tmp postgres shop --command='SELECT application_name FROM pg_stat_activity'";
    let exec = ["exec", "deployment/postgres", "--", "/bin/sh", "-c", psql];
    until("the sidecar uses the new Secret", RELOAD_TIMEOUT, || {
        let names = kube.run(&exec)?;
        let is_connected = names.lines().any(|line| line.trim() == name);
        Ok(is_connected.then_some(()))
    })
}

/// daprd restarts its runtime to apply a Resiliency. The operator lets one pod of an app restart at a
/// time, so the last restart would otherwise fail requests during a later change.
fn edit_resiliency(stage: &Stage<'_>, round: u32) -> Result<()> {
    let kube = stage.install.kube;
    let since = format!("--since-time={:.0}", Timestamp::now());
    let timeout = format!("{}s", 21 + round % 2);
    let spec = json!({"spec": {"policies": {"timeouts": {"general": timeout}}}});
    patch(kube, "resiliency/shop", &spec)?;
    let mut pods = kube.pods("app=storefront")?;
    pods.extend(instance_pods(kube)?);
    let mut pending: Vec<_> = pods.iter().map(name_of).collect::<Result<_>>()?;
    // A container has no log while the kubelet replaces it.
    let has_reloaded = |pod: &str| {
        let log = kube.run(&["logs", pod, "--container=daprd", &since]);
        log.is_ok_and(|log| log.contains("Loading Resiliency configuration"))
    };
    until("each daprd has the new Resiliency", RELOAD_TIMEOUT, || {
        pending.retain(|pod| !has_reloaded(pod));
        Ok(pending.is_empty().then_some(()))
    })
}

fn instance_pods(kube: &Kube) -> Result<Vec<Value>> {
    kube.pods(&format!("trilby.dev/instance={BOUND_APP}"))
}

fn name_of(pod: &Value) -> Result<&str> {
    let name = pod["metadata"]["name"].as_str();
    name.context("a pod has no name")
}

fn patch(kube: &Kube, object: &str, patch: &Value) -> Result<()> {
    let patch = patch.to_string();
    kube.run(&["patch", object, "--type=merge", "--patch", &patch])?;
    Ok(())
}

fn restart_apps(stage: &Stage<'_>, _: u32) -> Result<()> {
    let kube = stage.install.kube;
    kube.run(&[&["rollout", "restart"][..], &CHANGING_APPS].concat())?;
    kube.wait_for_deployments()
}

/// An additional pod would change the size of the instance's replicas, which replaces all of them
/// (docs/concepts/scaling-instances.md). No proxy would then live long enough to show a leak.
fn scale_apps(stage: &Stage<'_>, _: u32) -> Result<()> {
    scale(stage.install.kube, REPLICAS - 1)?;
    scale(stage.install.kube, REPLICAS)
}

/// Scales [`CHANGING_APPS`], and waits until their pods are ready.
pub(crate) fn scale(kube: &Kube, replicas: u8) -> Result<()> {
    let replicas = format!("--replicas={replicas}");
    kube.run(&[&["scale", &replicas][..], &CHANGING_APPS].concat())?;
    kube.wait_for_deployments()
}
