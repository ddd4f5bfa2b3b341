//! Whether pods have their sidecar, and it runs.

use std::collections::BTreeMap;

use jiff::SignedDuration;
use trilby_diagnostics::{
    Reason::{
        self, JobNeverCompletes, NoGoMemoryLimit, NoSidecarResources, SecretKeyNotFound,
        SecretNotFound, SidecarCrashing, SidecarMissing, SidecarOutdated, SidecarTooNew,
        SidecarWaitingForApp,
    },
    Severity::Advice,
};
use trilby_model::Release;
use trilby_operator_core::termination::component_names;

use crate::facts::{Container, INJECTOR, Pod};
use crate::finding::Findings;
use crate::{Facts, ObjectKey};

/// A sidecar that is not ready for so long is not just starting.
const START_TIME: SignedDuration = SignedDuration::from_mins(2);

/// Pods of one workload with the same fault are told together.
pub(super) fn pods(facts: &Facts, found: &mut Findings) {
    let mut all = BTreeMap::<_, usize>::new();
    let mut faulty = BTreeMap::<_, (usize, String, &Pod)>::new();
    for pod in facts.pods.values().filter(|pod| pod.service.is_none()) {
        *all.entry(&pod.owner).or_default() += 1;
        if let Some((reason, detail)) = fault(facts, pod) {
            let entry = faulty.entry((&pod.owner, reason));
            entry.or_insert((0, detail, pod)).0 += 1;
        }
    }
    let explained = found.explained();
    faulty.retain(|(owner, reason), _| *reason != SidecarCrashing || !explained.contains(owner));
    for ((owner, reason), (pods, detail, first)) in faulty {
        let message = format!("{pods} of {} pods{detail}", all[owner]);
        let finding = found.add(reason, owner, message);
        if let Some(component) = failed_component(facts, owner, &detail) {
            finding.remedy = component_remedy(facts, &component, first).into();
            finding.related = Some(component.into());
        } else if let Some(remedy) = remedy(facts, reason, first, &detail) {
            finding.remedy = remedy.into();
        }
    }
}

/// The kubelet waits up to five minutes before it starts a container again.
fn component_remedy(facts: &Facts, component: &ObjectKey, pod: &Pod) -> String {
    let failed = pod.sidecar().and_then(|it| it.last_failure.as_ref()?.at);
    if failed.is_some() && facts.resources[component].written() > failed {
        format!(
            "the Component has changed since; to try it at once: `{}`",
            pod.owner.restart()
        )
    } else {
        component.kubectl("edit")
    }
}

/// The Component that the last error of a sidecar names.
fn failed_component(facts: &Facts, owner: &ObjectKey, error: &str) -> Option<ObjectKey> {
    let mut keys =
        component_names(error).map(|it| ObjectKey::new("Component", &owner.namespace, it));
    keys.find(|key| facts.resources.contains_key(key))
}

/// Where more is known than the usual remedy of the reason says.
fn remedy(facts: &Facts, reason: Reason, pod: &Pod, detail: &str) -> Option<String> {
    let owner = &pod.owner;
    match reason {
        SecretNotFound | SecretKeyNotFound => {
            Some("create the Secret or its key, or correct the annotation that names it".to_owned())
        }
        SidecarCrashing if detail.contains("OOMKilled") => {
            Some("raise `dapr.io/sidecar-memory-limit`".to_owned())
        }
        SidecarWaitingForApp if pod.trouble().is_some() => {
            Some(format!("`{} --all-containers` says why", owner.kubectl("logs")))
        }
        SidecarMissing => Some(owner.restart()),
        SidecarCrashing if detail.contains("failed to get configuration") => Some(
            "create the Configuration that `dapr.io/config` names, or correct the name".to_owned(),
        ),
        SidecarCrashing if detail.contains("ImagePull") => Some(
            "correct `dapr.io/sidecar-image` or `dapr_sidecar_injector.image.name`, or add a pull secret".to_owned(),
        ),
        SidecarWaitingForApp => {
            let down = facts
                .services()
                .find(|it| !it.works_with(it.ready_replicas()))?;
            Some(format!(
                "daprd may be waiting for {}, which is down; else {}",
                down.name,
                reason.remedy()
            ))
        }
        _ => None,
    }
}

/// The worst that is wrong with a pod, and a detail of it.
fn fault(facts: &Facts, pod: &Pod) -> Option<(Reason, String)> {
    let Some(daprd) = pod.sidecar() else {
        return pod.lacks_sidecar.then(|| (SidecarMissing, String::new()));
    };
    if let Some(trouble) = daprd.trouble() {
        return Some((
            failure_reason(trouble),
            format!(": {}", without_repeats(trouble)),
        ));
    }
    if &*pod.owner.kind == "Job" && has_ended_but_for(pod, daprd) {
        return Some((JobNeverCompletes, String::new()));
    }
    let since = daprd.running_since.filter(|_| !daprd.is_ready);
    let is_late = since.is_some_and(|since| facts.time.duration_since(since) > START_TIME);
    match &pod.app_port {
        Some(port) if is_late => Some((SidecarWaitingForApp, app_port(pod, port))),
        _ if !daprd.has_memory_limit => Some((NoSidecarResources, String::new())),
        _ if !daprd.has_go_memory_limit => Some((NoGoMemoryLimit, String::new())),
        _ => None,
    }
}

/// As the operator's Event on the workload has it, by the words of the kubelet.
fn failure_reason(trouble: &str) -> Reason {
    match trouble.strip_prefix("CreateContainerConfigError: ") {
        Some(it) if it.starts_with("secret ") => SecretNotFound,
        Some(it) if it.starts_with("couldn't find key") => SecretKeyNotFound,
        _ => SidecarCrashing,
    }
}

/// daprd wraps the error of a Component in the same words several times.
fn without_repeats(trouble: &str) -> &str {
    let innermost = trouble.rsplit_once("[INIT_COMPONENT_FAILURE]: ");
    let innermost = innermost.filter(|(_, rest)| component_names(rest).next().is_some());
    innermost.map_or(trouble, |(_, rest)| rest)
}

fn app_port(pod: &Pod, port: &str) -> String {
    if let Some(trouble) = pod.trouble() {
        return format!(": the app does not run: {trouble}");
    }
    let declared: Vec<_> = pod.ports.iter().map(i32::to_string).collect();
    if declared.is_empty() || declared.iter().any(|it| it == port) {
        return format!(": it expects the app at port {port}");
    }
    format!(
        ": it expects the app at port {port}, but the pod declares {}",
        declared.join(", ")
    )
}

fn has_ended_but_for(pod: &Pod, daprd: &Container) -> bool {
    let mut apps = pod.containers.iter().filter(|it| it.name != daprd.name);
    daprd.running_since.is_some() && apps.all(|it| it.has_ended)
}

/// Beside what the injectors of the cluster give to new pods; with several, the oldest and the newest.
pub(super) fn versions(facts: &Facts, found: &mut Findings) {
    let injectors = facts.services().filter(|it| it.name == INJECTOR);
    let given = injectors.filter_map(|it| Release::of(it.variable("SIDECAR_IMAGE")?));
    let given: Vec<Release> = given.collect();
    let (Some(oldest), Some(newest)) = (given.iter().min(), given.iter().max()) else {
        return;
    };
    for (owner, release) in releases(facts) {
        let (reason, given) = if release < *oldest {
            (SidecarOutdated, oldest)
        } else if release.minor() > newest.minor() {
            (SidecarTooNew, newest)
        } else {
            continue;
        };
        let message = format!("it runs daprd {release}, and new pods get {given}");
        let finding = found.add(reason, owner, message);
        if release.minor() == given.minor() {
            finding.severity = Advice;
        }
        if reason == SidecarOutdated {
            finding.remedy = owner.restart().into();
        }
    }
}

/// The oldest sidecar of each workload.
pub(super) fn releases(facts: &Facts) -> BTreeMap<&ObjectKey, Release> {
    let mut oldest = BTreeMap::new();
    for pod in facts.pods.values() {
        if let Some(release) = pod.sidecar().and_then(|it| Release::of(&it.image)) {
            let known = oldest.entry(&pod.owner).or_insert(release);
            *known = release.min(*known);
        }
    }
    oldest
}
