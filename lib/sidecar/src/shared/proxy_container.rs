//! The fields that the proxy of an instance and the relay of a bound pod have in common.

use k8s_openapi::{
    api::core::v1::{
        Capabilities, Container, HTTPGetAction, Probe, SeccompProfile, SecurityContext,
    },
    apimachinery::pkg::util::intstr::IntOrString,
};

use crate::{SecurityDefaults, SidecarConfig, options::App};

pub(super) const PROGRAM: &str = "/proxy";

/// Returns a container that runs the proxy and passes the `restricted` Pod Security Standard. As a
/// native sidecar, it starts before the pod's other containers and stops after them.
pub(super) fn proxy_container(name: &str, image: &str, config: &SidecarConfig) -> Container {
    Container {
        name: name.into(),
        image: Some(image.into()),
        image_pull_policy: Some(config.pull_policy.as_str().into()),
        command: Some(vec![PROGRAM.into()]),
        restart_policy: Some("Always".into()),
        security_context: Some(security(&config.security)),
        ..Container::default()
    }
}

/// Returns the arguments for the parts of daprd's channel to the app that apply to each pod.
pub(super) fn channel_args(app: &App) -> impl Iterator<Item = String> {
    let tls = app.uses_tls().then(|| "--app-tls=true".to_owned());
    let limit = app.concurrency_limit();
    tls.into_iter()
        .chain(limit.map(|limit| format!("--app-max-concurrency={limit}")))
}

pub(super) fn http_get(port: u16, path: &str) -> HTTPGetAction {
    HTTPGetAction {
        path: Some(path.into()),
        port: IntOrString::Int(port.into()),
        ..HTTPGetAction::default()
    }
}

/// Returns the liveness probe that restarts a stalled process. The probe has the same timing as the
/// probes in the control plane's Helm chart. Its grace period is short, because a stalled process
/// cannot finish its in-flight requests anyway.
pub(super) fn liveness_probe(port: u16) -> Probe {
    Probe {
        http_get: Some(http_get(port, "/livez")),
        period_seconds: Some(5),
        timeout_seconds: Some(10),
        failure_threshold: Some(3),
        termination_grace_period_seconds: Some(2),
        ..Probe::default()
    }
}

fn security(defaults: &SecurityDefaults) -> SecurityContext {
    SecurityContext {
        allow_privilege_escalation: Some(false),
        capabilities: Some(Capabilities {
            add: None,
            drop: Some(vec!["ALL".into()]),
        }),
        read_only_root_filesystem: Some(true),
        run_as_group: defaults.run_as_group,
        run_as_non_root: Some(true),
        run_as_user: defaults.run_as_user.filter(|user| *user != 0),
        seccomp_profile: Some(SeccompProfile {
            type_: "RuntimeDefault".into(),
            localhost_profile: None,
        }),
        ..SecurityContext::default()
    }
}
