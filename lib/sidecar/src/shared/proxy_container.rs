//! The fields that the proxy of an instance and the relay of a bound pod have in common.

use k8s_openapi::api::core::v1::{Capabilities, Container, SeccompProfile, SecurityContext};

use crate::SidecarConfig;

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
        security_context: Some(security()),
        ..Container::default()
    }
}

fn security() -> SecurityContext {
    SecurityContext {
        allow_privilege_escalation: Some(false),
        capabilities: Some(Capabilities {
            add: None,
            drop: Some(vec!["ALL".into()]),
        }),
        read_only_root_filesystem: Some(true),
        run_as_non_root: Some(true),
        seccomp_profile: Some(SeccompProfile {
            type_: "RuntimeDefault".into(),
            localhost_profile: None,
        }),
        ..SecurityContext::default()
    }
}
