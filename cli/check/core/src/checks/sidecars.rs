//! Checks that pods have a sidecar and that the sidecar is running.

use std::collections::{BTreeMap, BTreeSet};

use jiff::SignedDuration;
use trilby_diagnostics::{
    Reason::{
        self, JobNeverCompletes, NoGoMemoryLimit, NoSidecarResources, SecretKeyNotFound,
        SecretNotFound, SidecarCrashing, SidecarMissing, SidecarOutdated, SidecarTooNew,
        SidecarWaitingForApp,
    },
    Severity::{Advice, Critical},
};
use trilby_model::{Release, pod::SIDECAR_IMAGE};
use trilby_operator_core::termination::component_names;
use trilby_sidecar::SettingOrigin;

use super::conflicts::{self, Conflict};
use crate::facts::{Container, INJECTOR, PodFacts};
use crate::finding::Findings;
use crate::{Facts, ObjectKey};

/// Time that a sidecar may take to become ready before it is reported.
const STARTUP_GRACE_PERIOD: SignedDuration = SignedDuration::from_mins(2);

/// The operator makes daprd reject an encryption key that its secret store lacks.
const ENCRYPTION_REMEDY: &str = "check that the secret store has the secrets that \
    `primaryEncryptionKey` and `secondaryEncryptionKey` refer to, and that they are hexadecimal";

/// Reports missing, failing and misconfigured sidecars. Pods of one workload that have the same
/// problem share one finding.
pub(super) fn pods(facts: &Facts, findings: &mut Findings) {
    let mut all = BTreeMap::<_, usize>::new();
    let mut faulty = BTreeMap::<_, (usize, String, &PodFacts, Option<&str>)>::new();
    for pod in facts.pods.values().filter(|pod| pod.service.is_none()) {
        *all.entry(&pod.owner).or_default() += 1;
        let conflict = conflict(facts, pod);
        let explanation = conflict
            .as_ref()
            .map(|conflict| (conflict.reason, conflict_detail(pod, conflict)));
        if let Some((reason, detail)) = explanation.or_else(|| fault(facts, pod)) {
            let remedy = conflict.map(|conflict| conflict.remedy);
            let entry = faulty.entry((&pod.owner, reason));
            entry.or_insert((0, detail, pod, remedy)).0 += 1;
        }
    }
    let explained = findings.explained();
    faulty.retain(|(owner, reason), _| *reason != SidecarCrashing || !explained.contains(owner));
    // A conflict that makes pods fail replaces the warning about their template.
    findings.0.retain(|finding| {
        let fault = faulty.get(&(&finding.object, finding.reason));
        fault.is_none_or(|(.., conflict_remedy)| conflict_remedy.is_none())
    });
    for ((owner, reason), (pods, detail, first, conflict_remedy)) in faulty {
        let message = format!("{pods} of {} pods affected{detail}", all[owner]);
        let finding = findings.add(reason, owner, message);
        if let Some(remedy) = conflict_remedy {
            finding.severity = Critical;
            finding.remedy = remedy.into();
        } else if detail.contains("encoding/hex") {
            finding.remedy = ENCRYPTION_REMEDY.into();
        } else if let Some(component) = failed_component(facts, owner, &detail) {
            finding.remedy = component_remedy(facts, &component, first).into();
            finding.related = Some(component.into());
        } else if let Some(remedy) = remedy(facts, reason, first, &detail) {
            finding.remedy = remedy.into();
        }
    }
}

/// Returns the remedy for a sidecar that crashes because of `component`.
///
/// If the Component has changed since the crash, the remedy is to restart the pod. Without a manual
/// restart, the kubelet may wait up to five minutes before it restarts the container.
fn component_remedy(facts: &Facts, component: &ObjectKey, pod: &PodFacts) -> String {
    let failed = pod
        .sidecar()
        .and_then(|daprd| daprd.last_failure.as_ref()?.at);
    if failed.is_some() && facts.resources[component].written() > failed {
        format!(
            "the Component has changed since the last crash; to retry now, run `{}`",
            pod.owner.restart()
        )
    } else {
        component.kubectl("edit")
    }
}

/// Returns the Component that is named in a sidecar's last error, if the Component exists.
fn failed_component(facts: &Facts, owner: &ObjectKey, error: &str) -> Option<ObjectKey> {
    let mut keys =
        component_names(error).map(|name| ObjectKey::new("Component", &owner.namespace, name));
    keys.find(|key| facts.resources.contains_key(key))
}

/// Returns a remedy that is more specific than the default remedy of `reason`, if there is one.
fn remedy(facts: &Facts, reason: Reason, pod: &PodFacts, detail: &str) -> Option<String> {
    let owner = &pod.owner;
    match reason {
        SecretNotFound | SecretKeyNotFound => Some(
            "create the Secret or the missing key, or fix the annotation that refers to it"
                .to_owned(),
        ),
        SidecarCrashing if detail.contains("OOMKilled") => {
            Some("increase `dapr.io/sidecar-memory-limit`".to_owned())
        }
        SidecarWaitingForApp if pod.failure_cause().is_some() => Some(logs_remedy(owner)),
        SidecarMissing => Some(owner.restart()),
        SidecarCrashing if detail.contains("failed to get configuration") => {
            Some("create the Configuration named in `dapr.io/config`, or fix the name".to_owned())
        }
        // The injector leaves an existing sidecar unchanged, including its `NAMESPACE` variable.
        SidecarCrashing if detail.contains("namespace mismatch; received namespace") => Some(
            "the pod was restored or copied from another namespace; delete the pod, so that its \
             workload creates a correct one"
                .to_owned(),
        ),
        SidecarCrashing if detail.contains(conflicts::LISTEN_ERROR) => Some(format!(
            "check `dapr.io/sidecar-listen-addresses`. If another process uses a port of daprd, {}",
            Reason::SidecarPortConflict.remedy()
        )),
        SidecarCrashing if detail.contains("ImagePull") => Some(
            "fix `dapr.io/sidecar-image` or `dapr_sidecar_injector.image.name`, or add an image \
             pull secret"
                .to_owned(),
        ),
        SidecarCrashing if detail.contains("(exit code ") => Some(logs_remedy(owner)),
        SidecarWaitingForApp => {
            let down = facts
                .services()
                .find(|service| !service.works_with(service.ready_replicas()))?;
            Some(format!(
                "daprd may be waiting for {}, which is down; otherwise, {}",
                down.name,
                reason.remedy()
            ))
        }
        _ => None,
    }
}

/// Returns the remedy for an app whose container fails.
pub(super) fn logs_remedy(owner: &ObjectKey) -> String {
    let logs = owner.kubectl("logs");
    format!("run `{logs} --all-containers` to find the cause")
}

/// Returns the conflict with the pod's spec that explains a crashing or unready sidecar.
fn conflict(facts: &Facts, pod: &PodFacts) -> Option<Conflict> {
    let daprd = pod.sidecar()?;
    match daprd.failure_cause() {
        Some(error) => conflicts::of_crash(pod, daprd, error),
        None if is_late(facts, daprd) => conflicts::of_wait(pod),
        None => None,
    }
}

fn conflict_detail(pod: &PodFacts, conflict: &Conflict) -> String {
    let error = pod.sidecar().and_then(Container::failure_cause);
    match error.or_else(|| pod.failure_cause()) {
        Some(error) => format!(
            ": {}; last error: {}",
            conflict.problem,
            without_repeats(error)
        ),
        None => format!(": {}", conflict.problem),
    }
}

fn is_late(facts: &Facts, daprd: &Container) -> bool {
    let is_overdue = |since| facts.time.duration_since(since) > STARTUP_GRACE_PERIOD;
    !daprd.is_ready && daprd.running_since.is_some_and(is_overdue)
}

/// Returns the most severe problem of a pod, and a detail to append to the message.
fn fault(facts: &Facts, pod: &PodFacts) -> Option<(Reason, String)> {
    let Some(daprd) = pod.sidecar() else {
        return pod.lacks_sidecar.then(|| (SidecarMissing, String::new()));
    };
    if let Some(failure_cause) = daprd.failure_cause() {
        return Some((
            failure_reason(failure_cause),
            format!(": {}", without_repeats(failure_cause)),
        ));
    }
    if &*pod.owner.kind == "Job" && only_daprd_is_running(pod, daprd) {
        return Some((JobNeverCompletes, String::new()));
    }
    match &pod.app_port {
        Some(port) if is_late(facts, daprd) => {
            let problem = match pod.failure_cause() {
                Some(failure_cause) => format!("the app is not running: {failure_cause}"),
                None => app_port(pod, port, "daprd is waiting for"),
            };
            Some((SidecarWaitingForApp, format!(": {problem}")))
        }
        _ if !daprd.has_memory_limit => Some((NoSidecarResources, String::new())),
        _ if !daprd.has_go_memory_limit => Some((NoGoMemoryLimit, String::new())),
        _ => None,
    }
}

/// Returns the finding reason for the kubelet's failure message. The operator uses the same reasons
/// in the Event that it publishes on the workload.
fn failure_reason(failure_cause: &str) -> Reason {
    match failure_cause.strip_prefix("CreateContainerConfigError: ") {
        Some(message) if message.starts_with("secret ") => SecretNotFound,
        Some(message) if message.starts_with("couldn't find key") => SecretKeyNotFound,
        _ => SidecarCrashing,
    }
}

/// Returns the innermost message of a Component error, without the prefix that daprd adds several
/// times.
fn without_repeats(failure_cause: &str) -> &str {
    let innermost = failure_cause.rsplit_once("[INIT_COMPONENT_FAILURE]: ");
    let innermost = innermost.filter(|(_, rest)| component_names(rest).next().is_some());
    innermost.map_or(failure_cause, |(_, rest)| rest)
}

/// Completes the sentence that `start` begins with the app's port, and with the declared ports if
/// they differ.
pub(super) fn app_port(pod: &PodFacts, port: &str, start: &str) -> String {
    let declared: Vec<_> = pod.ports.iter().map(i32::to_string).collect();
    if declared.is_empty() || declared.iter().any(|number| number == port) {
        return format!("{start} the app on port {port}");
    }
    format!(
        "{start} the app on port {port}, but the pod declares these ports: {}",
        declared.join(", ")
    )
}

fn only_daprd_is_running(pod: &PodFacts, daprd: &Container) -> bool {
    let mut apps = pod
        .containers
        .iter()
        .filter(|container| container.name != daprd.name);
    daprd.running_since.is_some() && apps.all(|container| container.has_terminated)
}

/// Compares each workload's daprd version with the version that the injector adds to new pods. If
/// injectors add different versions, any version from the oldest to the newest is accepted.
pub(super) fn versions(facts: &Facts, findings: &mut Findings) {
    let injected: Vec<Release> = injected_releases(facts).collect();
    let (Some(oldest), Some(newest)) = (injected.iter().min(), injected.iter().max()) else {
        return;
    };
    let annotated = with_pinned_pods(facts);
    for (owner, release) in releases(facts) {
        let (reason, injected) = if release < *oldest {
            (SidecarOutdated, oldest)
        } else if release.minor() > newest.minor() {
            (SidecarTooNew, newest)
        } else {
            continue;
        };
        let pin = pin(facts, owner, release, annotated.contains(owner));
        let message = match pin {
            Some(_) => format!(
                "`{SIDECAR_IMAGE}` pins daprd {release}, but the default version is {injected}"
            ),
            None => format!("the workload runs daprd {release}, but new pods get {injected}"),
        };
        let finding = findings.add(reason, owner, message);
        if release.minor() == injected.minor() {
            finding.severity = Advice;
        }
        if reason == SidecarOutdated {
            finding.remedy = outdated_remedy(owner, pin).into();
        }
    }
}

/// Returns the workloads that have a pod with its own sidecar image.
pub(super) fn with_pinned_pods(facts: &Facts) -> BTreeSet<&ObjectKey> {
    let annotated = facts.pods.values().filter(|pod| pod.pins_sidecar_image);
    annotated.map(|pod| &pod.owner).collect()
}

/// Returns the origin of the setting that gives the new pods of `owner` the daprd `release` again.
/// `is_annotated` is true if a running pod has the setting.
pub(super) fn pin(
    facts: &Facts,
    owner: &ObjectKey,
    release: Release,
    is_annotated: bool,
) -> Option<SettingOrigin> {
    // Shared instances and the workloads of other controllers have no known template.
    if is_annotated && !facts.workloads.contains_key(owner) {
        return Some(SettingOrigin::Pod);
    }
    let (image, origin) = facts.settings(owner).remove(SIDECAR_IMAGE)?;
    (Release::of(&image) == Some(release)).then_some(origin)
}

pub(super) fn outdated_remedy(owner: &ObjectKey, pin: Option<SettingOrigin>) -> String {
    let restart = owner.restart();
    match pin {
        None => restart,
        Some(SettingOrigin::Pod) => {
            format!("remove or update the annotation `{SIDECAR_IMAGE}` in the app's pod template")
        }
        Some(origin) => format!(
            "remove or update `{SIDECAR_IMAGE}` in the defaults of the {}, and run `{restart}`",
            origin.as_str()
        ),
    }
}

/// Returns the daprd release that each injector adds to new pods.
pub(super) fn injected_releases(facts: &Facts) -> impl Iterator<Item = Release> {
    let injectors = facts.services().filter(|service| service.name == INJECTOR);
    injectors.filter_map(|injector| Release::of(injector.variable("SIDECAR_IMAGE")?))
}

/// Returns the oldest daprd release that each workload runs.
pub(super) fn releases(facts: &Facts) -> BTreeMap<&ObjectKey, Release> {
    let mut oldest = BTreeMap::new();
    for pod in facts.pods.values() {
        if let Some(release) = pod.sidecar().and_then(|daprd| Release::of(&daprd.image)) {
            let known = oldest.entry(&pod.owner).or_insert(release);
            *known = release.min(*known);
        }
    }
    oldest
}
