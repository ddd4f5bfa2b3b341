//! Tests that an unmodified daprd uses a rotated Secret. It runs with sentry, the operator and an API
//! server.

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    net::TcpListener,
    path::Path,
    process::Command,
    thread,
    time::Duration,
};

use serde_json::json;
use trilby_test_http::{Http, local_url};
use trilby_test_process::{CommandLine, Process, free_ports, until};
use trilby_test_tools::ApiServer;

use super::service::{Service, program};

const TIMEOUT: Duration = Duration::from_secs(90);
const ALLOW_ROOT: (&str, &str) = ("DAPR_UNSAFE_SKIP_CONTAINER_UID_GID_CHECK", "true");

#[test]
#[ignore = "needs kube-apiserver and daprd"]
fn daprd_sends_the_rotated_header_of_an_http_endpoint() {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path();
    let api = ApiServer::start(&workspace, folder).unwrap();
    for entry in fs::read_dir(workspace.join("charts/dapr/crds")).unwrap() {
        let crd = fs::read_to_string(entry.unwrap().path()).unwrap();
        api.create("crd", &crd).unwrap();
    }
    api.await_crds().unwrap();
    apply_token(&api, "old");
    apply_endpoint(&api, serve_token_echo());
    let sentry = sentry(folder);
    let operator = operator(&api, folder, &sentry);

    let [http, grpc, internal] = free_ports().unwrap();
    let flags = CommandLine::daprd("app")
        .sidecar_ports(http, grpc, internal)
        .sidecar_mtls(&address(&sentry))
        .flag("control-plane-address", address(&operator))
        .with(["--mode=kubernetes", "--enable-metrics=false"])
        .with(["--disable-builtin-k8s-secret-store"]);
    let mut command = Command::new(workspace.join(".cache/bin/daprd"));
    let anchors = fs::read_to_string(folder.join("ca.crt")).unwrap();
    command.args(flags).env_clear().envs([
        ALLOW_ROOT,
        ("NAMESPACE", "default"),
        ("DAPR_HOST_IP", "127.0.0.1"),
        ("DAPR_TRUST_ANCHORS", anchors.as_str()),
    ]);
    let mut daprd = Process::start(&mut command, &folder.join("daprd.log")).unwrap();

    await_token(&mut daprd, http, "old");
    apply_token(&api, "new");
    await_token(&mut daprd, http, "new");
    assert_eq!(daprd.log().matches("triggering SIGHUP").count(), 1);
}

/// Waits until a call through daprd reaches the endpoint with `token`.
fn await_token(daprd: &mut Process, port: u16, token: &str) {
    let url = local_url(port, "/v1.0/invoke/echo/method/token");
    let sent = until(&format!("daprd sends {token:?}"), TIMEOUT, || {
        daprd.check_alive()?;
        let response = Http::with_timeout(TIMEOUT).send_blocking("GET", &url, "");
        Ok(response.ok().filter(|response| response.body == token))
    });
    sent.unwrap_or_else(|error| panic!("{error:#}\n{}", daprd.log()));
}

fn address(service: &Service) -> String {
    format!("127.0.0.1:{}", service.port())
}

fn sentry(folder: &Path) -> Service {
    let sentry = super::sentry(folder, &[]);
    sentry.healthy();
    sentry
}

fn operator(api: &ApiServer, folder: &Path, sentry: &Service) -> Service {
    let mtls = json!({
        "enabled": true, "controlPlaneTrustDomain": "localhost", "sentryAddress": address(sentry),
    });
    let system = json!({
        "apiVersion": "dapr.io/v1alpha1", "kind": "Configuration",
        "metadata": {"name": "daprsystem"}, "spec": {"mtls": mtls},
    });
    api.create("system", &system.to_string()).unwrap();
    let [port, healthz, metrics, webhook] = free_ports().unwrap();
    let flags = CommandLine::operator(webhook)
        .kubeconfig(api.kubeconfig())
        .trust_anchors(&folder.join("ca.crt"))
        .port(port)
        .monitoring_ports(healthz, metrics);
    let mut command = program("operator");
    let environment = [
        ALLOW_ROOT,
        ("NAMESPACE", "default"),
        ("ENABLE_WEBHOOKS", "false"),
    ];
    let operator = Service::spawn(
        command.args(flags).envs(environment),
        [port, healthz, metrics],
    );
    operator.healthy();
    operator
}

fn apply_token(api: &ApiServer, token: &str) {
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "echo"},
        "stringData": {"token": token},
    });
    api.apply("secret", &secret.to_string()).unwrap();
}

fn apply_endpoint(api: &ApiServer, port: u16) {
    let header = json!({"name": "X-Token", "secretKeyRef": {"name": "echo", "key": "token"}});
    let endpoint = json!({
        "apiVersion": "dapr.io/v1alpha1", "kind": "HTTPEndpoint", "metadata": {"name": "echo"},
        "spec": {"baseUrl": local_url(port, ""), "headers": [header]},
    });
    api.apply("endpoint", &endpoint.to_string()).unwrap();
}

/// Starts an HTTP server that responds with the value of the header `X-Token`. Returns its port.
fn serve_token_echo() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let lines = BufReader::new(&client).lines().map_while(Result::ok);
            let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            let token = head.iter().find_map(|line| line.strip_prefix("X-Token: "));
            let token = token.unwrap_or_default();
            // daprd closes its connections when it restarts.
            let _ = write!(
                client,
                "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{token}"
            );
        }
    });
    port
}
