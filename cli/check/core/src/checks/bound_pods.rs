//! Checks that the pods that use a shared instance can make and receive calls.

use std::collections::BTreeMap;

use trilby_diagnostics::Reason::{self, AppNotReady, RelayCrashing};
use trilby_model::shared::RELAY;

use super::shared::STARTUP_GRACE_PERIOD;
use super::sidecars::{app_port, logs_remedy};
use crate::finding::Findings;
use crate::{Container, Facts, Instance, ObjectKey, PodFacts, Sharing};

/// The state of an app's shared instance.
#[derive(Clone, Copy, Default)]
struct InstanceState {
    has_ready_replica: bool,
    /// True if the instance has a critical finding.
    is_reported: bool,
    is_app_port_closed: bool,
}

/// A problem of one pod.
struct Fault {
    reason: Reason,
    problem: String,
    remedy: String,
}

/// Reports failing relays, and apps that their instance cannot call. Pods of one workload that have
/// the same problem share one finding.
pub(super) fn pods(facts: &Facts, findings: &mut Findings) {
    let instances = instances(facts, findings);
    let mut all = BTreeMap::<_, usize>::new();
    let mut faulty = BTreeMap::new();
    for (key, pod) in facts.pods() {
        *all.entry(&pod.owner).or_default() += 1;
        if pod.sharing != Some(Sharing::Bound) {
            continue;
        }
        let instance = instances.get(&app_of(key, pod)).copied();
        if let Some(fault) = fault(facts, key, pod, instance.unwrap_or_default()) {
            let entry = faulty.entry((&pod.owner, fault.reason));
            entry.or_insert((0_usize, fault)).0 += 1;
        }
    }
    for ((owner, reason), (pods, fault)) in faulty {
        let message = format!("{pods} of {} pods affected: {}", all[owner], fault.problem);
        findings.add(reason, owner, message).remedy = fault.remedy.into();
    }
}

fn app_of<'a>(key: &'a ObjectKey, pod: &'a PodFacts) -> (&'a str, &'a str) {
    (&key.namespace, pod.app_id.as_deref().unwrap_or_default())
}

/// Returns the state of each instance, by namespace and app ID.
fn instances<'a>(
    facts: &'a Facts,
    findings: &Findings,
) -> BTreeMap<(&'a str, &'a str), InstanceState> {
    let explained = findings.explained();
    let mut states = BTreeMap::<_, InstanceState>::new();
    for (key, object) in facts.shared_instances() {
        let instance = Instance::new(key, object);
        let state = states.entry(instance.app()).or_default();
        state.is_reported |= explained.contains(key);
        state.is_app_port_closed |= instance.is_app_port_closed();
    }
    for (key, pod) in facts.pods() {
        if pod.sharing == Some(Sharing::Replica) && pod.is_ready() {
            let state = states.entry(app_of(key, pod)).or_default();
            state.has_ready_replica = true;
        }
    }
    states
}

/// Returns the most severe problem of a bound pod.
fn fault(facts: &Facts, key: &ObjectKey, pod: &PodFacts, instance: InstanceState) -> Option<Fault> {
    let relay_log = || format!("{} -c {RELAY}", key.kubectl("logs"));
    let is_running = pod
        .relay()
        .is_some_and(|relay| relay.running_since.is_some());
    // A relay that runs again after a crash is unready for another reason.
    if !is_running && let Some(cause) = pod.relay().and_then(Container::failure_cause) {
        let remedy = if cause.contains("OOMKilled") {
            "increase `trilby.dev/relay-memory-limit`".to_owned()
        } else {
            format!("fix the error; `{}` shows the details", relay_log())
        };
        return Some(Fault {
            reason: RelayCrashing,
            problem: cause.to_owned(),
            remedy,
        });
    }
    let is_overdue = |since| facts.time.duration_since(since) > STARTUP_GRACE_PERIOD;
    let is_late = pod.pending.is_none() && pod.unready_since.is_some_and(is_overdue);
    let has_restarted = pod.containers.iter().any(|app| app.restarts > 0);
    let waits = is_late && pod.relay().is_some_and(|relay| !relay.is_ready);
    let (problem, remedy) = match (pod.app_port.as_deref(), pod.failure_cause()) {
        (Some(_), Some(cause)) if is_late || has_restarted => (
            format!("the app is not running: {cause}"),
            logs_remedy(&pod.owner),
        ),
        _ if waits && !instance.has_ready_replica && instance.is_reported => return None,
        _ if waits && !instance.has_ready_replica => (
            "the shared instance has no ready replica".to_owned(),
            format!(
                "run `kubectl -n {} describe shared` to find the cause",
                key.namespace
            ),
        ),
        (Some(port), _) if waits && is_running => (
            app_port(pod, port, "the relay is waiting for"),
            format!(
                "set `dapr.io/app-port` to the port that the app listens on. If the port is \
                 correct, `{}` shows the cause",
                relay_log()
            ),
        ),
        (None, _) if waits && is_running => (
            "the relay cannot reach the shared instance".to_owned(),
            format!(
                "check the NetworkPolicies of the namespace; `{}` shows the address",
                relay_log()
            ),
        ),
        // Without a relay, a pod is ready even if its app does not listen.
        (Some(port), _) if instance.is_app_port_closed && pod.relay().is_none() => (
            app_port(pod, port, "the shared instance cannot connect to"),
            Reason::AppPortClosed.remedy().to_owned(),
        ),
        _ => return None,
    };
    Some(Fault {
        reason: AppNotReady,
        problem,
        remedy,
    })
}
