//! Builds the daprd container for both sidecars and shared instances (Dapr:
//! `pkg/injector/patcher/sidecar_container.go`).

mod args;
mod env;
mod security;
mod spec;

use k8s_openapi::{
    api::core::v1::{
        Container, ContainerPort, HTTPGetAction, Lifecycle, LifecycleHandler,
        Probe as ContainerProbe, SleepAction, TCPSocketAction,
    },
    apimachinery::pkg::util::intstr::IntOrString,
};
use trilby_model::{DAPRD, pod::PUBLIC_PORT};

pub(crate) use self::{
    env::{CONTROL_PLANE_NAMESPACE, NAMESPACE, TRUST_ANCHORS},
    spec::{HTTP_PORT, Health, PodSecurity, Sidecar},
};
use crate::options::{Options, Probe};

// === impl Sidecar ===

impl Sidecar<'_> {
    pub(crate) fn container(self) -> Container {
        let options = self.options;
        let image = &options.container.image;
        let env = env::env(&self);
        let (command, args) = args::command_and_args(&self);
        Container {
            name: DAPRD.into(),
            image: (!image.is_empty()).then(|| image.clone()),
            image_pull_policy: Some(self.config.pull_policy.as_str().into()),
            command,
            args: Some(args),
            ports: Some(ports(options)),
            security_context: Some(security::context(&self, &env)),
            env: Some(env),
            resources: Some(options.container.resources.clone()),
            restart_policy: options.container.native.then(|| "Always".into()),
            liveness_probe: Some(liveness(&options.container.liveness)),
            startup_probe: self.blocks_app_start.then(startup),
            readiness_probe: Some(readiness(&options.container.readiness, self.ready)),
            lifecycle: self.shutdown_delay.map(sleep),
            termination_message_policy: Some(
                self.config.termination_message_policy.as_str().into(),
            ),
            volume_mounts: (!self.mounts.is_empty()).then_some(self.mounts),
            ..Container::default()
        }
    }
}

fn sleep(seconds: u32) -> Lifecycle {
    let sleep = SleepAction {
        seconds: seconds.into(),
    };
    Lifecycle {
        pre_stop: Some(LifecycleHandler {
            sleep: Some(sleep),
            ..LifecycleHandler::default()
        }),
        ..Lifecycle::default()
    }
}

pub(crate) fn ports(options: &Options) -> Vec<ContainerPort> {
    let listen = &options.listen;
    let ports = [
        ("dapr-http", Some(HTTP_PORT)),
        ("dapr-grpc", Some(listen.grpc_port)),
        ("dapr-internal", Some(listen.internal_grpc_port)),
        ("dapr-metrics", Some(listen.metrics_port)),
        ("dapr-debug", listen.debug_port),
    ];
    let port = |(name, port): (&str, Option<i32>)| {
        let name = Some(name.to_owned());
        let container_port = port?;
        Some(ContainerPort {
            name,
            container_port,
            ..ContainerPort::default()
        })
    };
    ports.into_iter().filter_map(port).collect()
}

/// Returns the startup probe, which succeeds once daprd's API responds.
///
/// The probe does not use daprd's full health check, because that would cause a deadlock. The full
/// check waits for the app, and the app waits for daprd. The probe allows 180 seconds, the same as
/// the liveness probe's default initial delay.
fn startup() -> ContainerProbe {
    ContainerProbe {
        http_get: Some(health_check(Health::Apis)),
        period_seconds: Some(1),
        failure_threshold: Some(180),
        ..ContainerProbe::default()
    }
}

fn liveness(times: &Probe) -> ContainerProbe {
    let socket = TCPSocketAction {
        host: None,
        port: IntOrString::Int(PUBLIC_PORT.into()),
    };
    ContainerProbe {
        tcp_socket: Some(socket),
        ..probe(times)
    }
}

fn readiness(times: &Probe, ready: Health) -> ContainerProbe {
    ContainerProbe {
        http_get: Some(health_check(ready)),
        ..probe(times)
    }
}

pub(crate) fn health_check(health: Health) -> HTTPGetAction {
    let path = match health {
        Health::Full => "/v1.0/healthz",
        Health::Apis => "/v1.0/healthz/outbound",
    };
    HTTPGetAction {
        path: Some(path.into()),
        port: IntOrString::Int(PUBLIC_PORT.into()),
        ..HTTPGetAction::default()
    }
}

/// Returns a probe with the given timing. Fields with the value 0 are omitted, so that the
/// Kubernetes defaults apply.
fn probe(times: &Probe) -> ContainerProbe {
    let set = |number: i32| (number != 0).then_some(number);
    ContainerProbe {
        initial_delay_seconds: set(times.delay),
        timeout_seconds: set(times.timeout),
        period_seconds: set(times.period),
        failure_threshold: set(times.threshold),
        ..ContainerProbe::default()
    }
}

#[cfg(test)]
mod tests;
