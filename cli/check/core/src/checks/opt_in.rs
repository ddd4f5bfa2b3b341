//! Recommends opt-in features of Trilby's control plane where they help.

use std::collections::BTreeMap;

use trilby_config::truthy;
use trilby_diagnostics::Reason::{CanaryDisabled, NoShutdownDelay};
use trilby_model::{Kind, shared::MODE};

use crate::Facts;
use crate::facts::{INJECTOR, OPERATOR};
use crate::finding::Findings;

/// The recommended shutdown delay, in seconds. A pod needs a longer grace period to get it.
const DELAY_SECONDS: u64 = 25;

/// Reports the Deployments that receive calls and have no configured shutdown delay, although they
/// could have one. A user who has set a delay of 0 gets no recommendation.
pub(super) fn shutdown_delay(facts: &Facts, findings: &mut Findings) {
    let injectors = facts.services().filter(|service| service.name == INJECTOR);
    let injectors: Vec<_> = injectors.collect();
    let can_delay = injectors.iter().all(|injector| {
        injector.is_trilby()
            && !injector
                .variable("NATIVE_SIDECAR_ENABLED")
                .is_some_and(truthy)
    });
    if injectors.is_empty() || !can_delay {
        return;
    }
    let cluster_delay = injectors
        .iter()
        .find_map(|injector| injector.variable("SHUTDOWN_DELAY_SECONDS"));
    let fallbacks = facts.fallbacks();
    for (key, workload, defaults) in facts.with_defaults() {
        let setting = |name| workload.setting(name, &defaults);
        let has_own_shutdown = workload.grace_period_secs <= DELAY_SECONDS
            || setting("dapr.io/block-shutdown-duration").is_some()
            || setting("dapr.io/enable-native-sidecar").is_some_and(truthy)
            || (setting(MODE).is_some_and(|mode| mode != "sidecar") && !fallbacks.contains(key));
        let receives_calls = setting("dapr.io/app-port").is_some();
        if !workload.starts_new_pods_first || !receives_calls || has_own_shutdown {
            continue;
        }
        let message = match setting("trilby.dev/shutdown-delay-seconds").or(cluster_delay) {
            Some("0") => continue,
            _ if workload.has_pre_stop_hook => {
                "daprd exits while the preStop hook keeps the app running, so the app's calls \
                 fail. Remove the hook, because a pod with its own hook gets no shutdown delay"
            }
            Some(_) => continue,
            None => "the pods stop while other sidecars can still call them",
        };
        findings.add(NoShutdownDelay, key, message);
    }
}

/// Recommends canary rollouts if an app with several replicas loads a Component.
pub(super) fn canary(facts: &Facts, findings: &mut Findings) {
    let mut replicas = BTreeMap::<_, usize>::new();
    for (key, pod) in facts.pods().filter(|(_, pod)| pod.sidecar().is_some()) {
        if let Some(app_id) = pod.app_id.as_deref() {
            *replicas.entry((&*key.namespace, app_id)).or_default() += 1;
        }
    }
    let components = facts.by_scope(Kind::Component, |_| true);
    let would_benefit = replicas
        .into_iter()
        .any(|((namespace, app_id), count)| count > 1 && components.has_any_for(namespace, app_id));
    for operator in facts.services().filter(|service| service.name == OPERATOR) {
        if would_benefit && operator.is_trilby() && operator.switch("enable-canary").is_none() {
            let message = "apps with several replicas load Components without a canary";
            findings.add(CanaryDisabled, operator.key, message);
        }
    }
}
