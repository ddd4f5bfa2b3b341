//! Builds the proxy container of a shared instance.

use k8s_openapi::api::core::v1::{
    Container, ContainerPort, EnvVar, EnvVarSource, ExecAction, Lifecycle, LifecycleHandler, Probe,
    ResourceFieldSelector, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use trilby_model::DAPRD;
use trilby_model::shared::{
    ACCEPTED, APP_REVISION, FORWARDER_PORT, GRPC_PORT, PROXY, PROXY_HEALTH_PORT,
    PROXY_METRICS_PORT, RELAY_KEYS, TOKEN,
};

use super::{
    daprd::Daprd,
    instance::{App, Channel},
    stop,
};
use crate::{
    SidecarConfig,
    options::{Options, from_field},
    shared::proxy_container::{PROGRAM, channel_args, http_get, liveness_probe, proxy_container},
    sidecar,
    volumes::mount,
};

/// Name of the volume that contains the valid API tokens. The proxy uses these tokens to
/// authenticate apps.
pub(super) const TOKENS: &str = "trilby-tokens";
pub(super) const TOKENS_PATH: &str = "/var/run/secrets/trilby.dev/token";
/// Name of the volume with the user-provided API token from `dapr.io/api-token-secret`.
pub(super) const USER_TOKEN: &str = "trilby-own-token";
pub(super) const USER_TOKEN_PATH: &str = "/var/run/secrets/trilby.dev/own-token";
/// Name of the volume with the TLS certificate that the proxy presents to apps.
pub(super) const CERTIFICATE: &str = "trilby-api-tls";
const CERTIFICATE_PATH: &str = "/var/run/secrets/trilby.dev/api-tls";
/// Key of the certificate in a `kubernetes.io/tls` Secret.
pub(super) const TLS_CERT: &str = "tls.crt";
pub(super) const TLS_KEY: &str = "tls.key";
/// Failure threshold of the readiness probe. One slow response on a busy node should not make the
/// pod unready. A terminating pod becomes unready regardless of this probe.
const READY_FAILURES: i32 = 3;

/// Returns the proxy's container. A startup probe would delay daprd by a second, and is unnecessary.
/// If daprd calls the app through the proxy, daprd waits until the proxy listens.
pub(super) fn container(daprd: &Daprd<'_>, config: &SidecarConfig) -> Container {
    let instance = daprd.instance;
    Container {
        args: Some(args(daprd)),
        env: Some(env(daprd)),
        ports: Some(ports()),
        readiness_probe: Some(readiness_probe()),
        liveness_probe: Some(liveness_probe(PROXY_HEALTH_PORT)),
        lifecycle: Some(drain()),
        resources: instance.proxy_resources.clone(),
        volume_mounts: Some(mounts(daprd.options)),
        ..proxy_container(PROXY, &instance.proxy_image, config)
    }
}

fn env(daprd: &Daprd<'_>) -> Vec<EnvVar> {
    vec![
        daprd.api_token(),
        daprd.app_token(),
        from_field("POD_IP", "status.podIP"),
        from_field("POD_NAME", "metadata.name"),
        from_field("NODE_NAME", "spec.nodeName"),
        from_field("NAMESPACE", "metadata.namespace"),
        from_field(
            "APP_REVISION",
            &format!("metadata.annotations['{APP_REVISION}']"),
        ),
        memory_limit("DAPRD_MEMORY_LIMIT", DAPRD),
        memory_limit("PROXY_MEMORY_LIMIT", PROXY),
    ]
}

/// Returns a variable with a container's memory limit in bytes, which a `LimitRange` may have set.
/// Without a limit, the value is the memory of the node.
fn memory_limit(variable: &str, container: &str) -> EnvVar {
    let limit = ResourceFieldSelector {
        container_name: Some(container.into()),
        resource: "limits.memory".into(),
        divisor: Some(Quantity("1".into())),
    };
    EnvVar {
        name: variable.into(),
        value: None,
        value_from: Some(EnvVarSource {
            resource_field_ref: Some(limit),
            ..EnvVarSource::default()
        }),
    }
}

/// Returns the proxy's health and metrics ports. The proxy's API ports are omitted, because the
/// daprd container already declares the same port numbers.
fn ports() -> Vec<ContainerPort> {
    let port = |name: &str, port: u16| ContainerPort {
        name: Some(name.into()),
        container_port: port.into(),
        ..ContainerPort::default()
    };
    vec![
        port("proxy-health", PROXY_HEALTH_PORT),
        port("proxy-metrics", PROXY_METRICS_PORT),
    ]
}

fn mounts(options: &Options) -> Vec<VolumeMount> {
    let accepted = mount(TOKENS, TOKENS_PATH);
    let container = &options.container;
    let user_token =
        (!container.api_token_secret.is_empty()).then(|| mount(USER_TOKEN, USER_TOKEN_PATH));
    let certificate =
        (!container.api_tls_secret.is_empty()).then(|| mount(CERTIFICATE, CERTIFICATE_PATH));
    let read_only = |mount| VolumeMount {
        read_only: Some(true),
        ..mount
    };
    let mounts = [accepted].into_iter().chain(user_token).chain(certificate);
    mounts.map(read_only).collect()
}

fn args(daprd: &Daprd<'_>) -> Vec<String> {
    let options = daprd.options;
    let mut args = app(daprd);
    let mut add = |flag: &str, value: String| args.extend([flag.to_owned(), value]);
    add("--lease", daprd.instance.names.instance());
    add("--instance", daprd.instance.app_id().to_owned());
    if let Some(bytes) = options.limits.max_body_bytes() {
        add("--max-body-bytes", bytes.to_string());
    }
    let ports = sidecar::ports(options).into_iter();
    let ports: Vec<_> = ports.map(|port| port.container_port.to_string()).collect();
    add("--reserved-ports", ports.join(","));
    add("--healthz-port", PROXY_HEALTH_PORT.to_string());
    add("--metrics-port", PROXY_METRICS_PORT.to_string());
    add("--api-token-file", format!("{TOKENS_PATH}/{ACCEPTED}"));
    add("--relay-keys-file", format!("{TOKENS_PATH}/{RELAY_KEYS}"));
    if let Some(bytes) = options.limits.max_header_bytes() {
        add("--read-buffer-size", bytes.to_string());
    }
    if !options.container.api_token_secret.is_empty() {
        add("--api-token-file", format!("{USER_TOKEN_PATH}/{TOKEN}"));
    }
    if !options.container.api_tls_secret.is_empty() {
        add("--tls-cert-file", format!("{CERTIFICATE_PATH}/{TLS_CERT}"));
        add("--tls-key-file", format!("{CERTIFICATE_PATH}/{TLS_KEY}"));
    }
    if options.listen.grpc_port != i32::from(GRPC_PORT) {
        add("--daprd-grpc-port", options.listen.grpc_port.to_string());
    }
    if !options.log.level.is_empty() {
        add("--log-level", options.log.level.clone());
    }
    args.push(format!("--log-as-json={}", options.log.json));
    args.push(format!("--enable-metrics={}", options.listen.metrics));
    args.extend(daprd.instance.proxy_args.iter().cloned());
    args
}

/// Returns the proxy arguments that describe the app. The list is empty if daprd does not call the
/// app through the proxy.
fn app(daprd: &Daprd<'_>) -> Vec<String> {
    let mut args = match daprd.channel {
        Channel::None | Channel::Direct { .. } => return Vec::new(),
        Channel::Pods(port) => vec![
            "--app-service".to_owned(),
            daprd.instance.names.app_service(),
            "--app-port".to_owned(),
            port.to_string(),
        ],
        Channel::Clients => vec!["--clients-only=true".to_owned()],
        Channel::Address(address) => vec!["--app-address".to_owned(), address.clone()],
    };
    if matches!(daprd.instance.app, App::Knative(_)) {
        args.push("--knative".to_owned());
    }
    let app = &daprd.options.app;
    if matches!(daprd.channel, Channel::Pods(_)) {
        args.extend(channel_args(app));
    }
    let pairs = [
        ("--app-protocol", app.protocol_without_tls().to_owned()),
        ("--forwarder-port", FORWARDER_PORT.to_string()),
        (
            "--handover-delay",
            format!("{}s", stop::handover_delay(daprd.pod_delay)),
        ),
    ];
    args.extend(
        pairs
            .into_iter()
            .flat_map(|(flag, value)| [flag.to_owned(), value]),
    );
    let checks = app.health.iter().flat_map(|health| {
        [
            "--enable-app-health-check=true".to_owned(),
            format!("--app-health-check-path={}", health.path),
            format!("--app-health-probe-interval={}s", health.interval),
            format!("--app-health-probe-timeout={}ms", health.timeout),
            format!("--app-health-threshold={}", health.threshold),
        ]
    });
    args.extend(checks);
    args
}

fn readiness_probe() -> Probe {
    Probe {
        http_get: Some(http_get(PROXY_HEALTH_PORT, "/healthz")),
        period_seconds: Some(1),
        failure_threshold: Some(READY_FAILURES),
        ..Probe::default()
    }
}

fn drain() -> Lifecycle {
    let exec = ExecAction {
        command: Some(vec![PROGRAM.into(), "--drain".into()]),
    };
    Lifecycle {
        pre_stop: Some(LifecycleHandler {
            exec: Some(exec),
            ..LifecycleHandler::default()
        }),
        ..Lifecycle::default()
    }
}
