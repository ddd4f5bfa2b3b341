//! Runs the `trilby` binary against manifest files and in-memory API servers.

use std::io::Write;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use rstest::rstest;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use trilby_fake_kube::{ApiServer, Reaction};
use trilby_test_process::Wait;

/// Runs `trilby` without environment variables. The command therefore connects to a cluster only if
/// `args` selects one.
fn trilby(args: &[&str], input: &str) -> Output {
    trilby_with(&[], args, input)
}

/// Runs `trilby` with only the given environment variables.
fn trilby_with(variables: &[(&str, String)], args: &[&str], input: &str) -> Output {
    let mut program = Command::new(trilby_test_process::program("trilby"))
        .args(args)
        .env_clear()
        .envs(variables.iter().cloned())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    program
        .stdin
        .take()
        .unwrap()
        .write_all(input.as_bytes())
        .unwrap();
    program.wait_with_output().unwrap()
}

fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

/// A manifest with a broken Component on line 4. The Component prevents sidecars from starting.
const BROKEN: &str = "# nothing\n---\n# Source: x\napiVersion: dapr.io/v1alpha1\nkind: Component\n\
    metadata: {name: store}\nspec: {type: states.redis, version: v1}\n";

const VALID: &str = "apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: store}\n\
    spec: {type: state.redis, version: v1, metadata: [{name: redisHost, value: r}]}\n";

#[rstest]
#[case::broken(BROKEN, 1)]
#[case::valid(VALID, 0)]
#[case::unrelated_kind("kind: Pizza\n", 0)]
#[case::invalid_yaml("a: [", 2)]
#[case::empty("# a chart that could not be rendered\n", 2)]
fn files_are_checked_without_a_cluster(#[case] manifest: &str, #[case] code: i32) {
    let output = trilby(&["check", "-f", "-"], manifest);
    assert_eq!(output.status.code(), Some(code), "{output:?}");
}

/// Returns a Deployment whose sidecars request 250 MiB, with one more annotation.
fn deployment(name: &str, replicas: u8, (key, value): (&str, &str)) -> String {
    let annotations = json!({
        "dapr.io/enabled": "true", "dapr.io/app-id": name,
        "dapr.io/sidecar-memory-request": "250Mi", key: value,
    });
    let pod =
        json!({"containers": [{"name": "app"}], "volumes": [{"name": "data", "emptyDir": {}}]});
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name},
        "spec": {"replicas": replicas, "template": {"metadata": {"annotations": annotations}, "spec": pod}},
    });
    format!("{deployment}\n---\n")
}

#[test]
fn report_shows_the_moves_of_the_guide() {
    let manifests = [
        deployment("admin", 1, ("dapr.io/app-port", "80")),
        deployment("checkout", 10, ("dapr.io/app-port", "80")),
        deployment("media", 4, ("dapr.io/volume-mounts", "data:/data")),
    ]
    .concat();
    let check = |flags: &[&str]| {
        let output = trilby(
            &[&["check", "-n", "shop", "-f", "-"], flags].concat(),
            &manifests,
        );
        assert_eq!(output.status.code(), Some(0), "{output:?}");
        stdout(&output)
    };
    let guide = include_str!("../../../docs/guides/check.md");
    let start = guide.find("Apps with sidecars: 3.").unwrap();
    let (example, _) = guide[start..].split_once("```").unwrap();
    let text = check(&["--all"]);
    assert!(text.contains(example), "{text}");
    let text = check(&[]);
    assert!(
        text.contains("Would save memory: 1 (use --all") && !text.contains("RESERVED"),
        "{text}"
    );
    let report: Value = serde_json::from_str(&check(&["-o", "json"])).unwrap();
    let reserved = &report["reports"][0]["moves"][1]["reserved"];
    assert_eq!(*reserved, json!({"sidecarsMiB": 2500, "sharedMiB": 644}));
}

#[test]
fn a_finding_names_file_line_and_remedy() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("store.yaml"), BROKEN).unwrap();
    let output = trilby(&["check", "-f", folder.path().to_str().unwrap()], "");
    let text = stdout(&output);
    assert!(text.contains("CRITICAL SidecarStartFails"), "{text}");
    assert!(text.contains("Component default/store ("), "{text}");
    assert!(text.contains("findings.html#sidecarstartfails"), "{text}");
    assert!(text.contains("store.yaml:4): spec.type: "), "{text}");
    assert!(
        !text.contains('\u{1b}'),
        "unexpected colors without a terminal: {text}"
    );
    // An invalid file fails the command, because it may hide a mistake. The other files are still
    // checked.
    let template = "a: 1\n---\na: 2\n{{ if }}\n";
    std::fs::write(folder.path().join("template.yaml"), template).unwrap();
    let output = trilby(&["check", "-f", folder.path().to_str().unwrap()], "");
    let text = stdout(&output);
    assert_eq!(output.status.code(), Some(2));
    assert!(text.contains("CRITICAL SidecarStartFails"), "{text}");
    let (_, broken) = text.split_once("template.yaml: ").unwrap();
    assert!(
        broken.contains(" at line 4 ") && broken.contains("helm template"),
        "{text}"
    );
}

/// Checks that the example manifests in this repository pass `trilby check`.
#[rstest]
fn demo_manifests_pass(#[values("apps", "broker", "jobs", "resources", "workflow")] name: &str) {
    let file = format!("../e2e/manifests/{name}.yaml");
    let output = trilby(&["check", "-f", &file], "");
    assert!(output.status.success(), "{output:?}");
}

#[rstest]
#[case::bom(format!("\u{feff}---\n{BROKEN}").into())]
#[case::latin1_comment([b"# \xe4\n", BROKEN.as_bytes()].concat())]
#[case::utf16(format!("\u{feff}{BROKEN}").encode_utf16().flat_map(u16::to_le_bytes).collect())]
fn the_encoding_of_a_file_does_not_change_its_findings(#[case] bytes: Vec<u8>) {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, bytes).unwrap();
    let output = trilby(&["check", "-f", file.path().to_str().unwrap()], "");
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(stdout(&output).contains("states.redis"), "{output:?}");
}

#[test]
fn writes_json_sarif_and_junit() {
    let json: Value =
        serde_json::from_slice(&trilby(&["check", "-f", "-", "-ojson"], BROKEN).stdout).unwrap();
    let finding = &json["reports"][0]["findings"][0];
    assert_eq!(finding["reason"], "SidecarStartFails");
    assert_eq!(
        finding["object"],
        json!({"kind": "Component", "namespace": "default", "name": "store"})
    );
    let sarif: Value =
        serde_json::from_slice(&trilby(&["check", "-f", "-", "-osarif"], BROKEN).stdout).unwrap();
    let result = &sarif["runs"][0]["results"][0];
    assert_eq!(
        (&result["ruleId"], &result["level"]),
        (&json!("SidecarStartFails"), &json!("error"))
    );
    assert_eq!(
        result["locations"][0]["physicalLocation"]["region"]["startLine"],
        4
    );
    let junit = stdout(&trilby(&["check", "-f", "-", "-ojunit"], BROKEN));
    assert!(
        junit.contains("<testcase classname=\"trilby\" name=\"SidecarStartFails\"><failure "),
        "{junit}"
    );
    assert!(junit.contains("&quot;states.redis&quot;"), "{junit}");
}

/// Running API servers, and a kubeconfig with a context for each.
struct Servers {
    servers: Vec<ApiServer>,
    folder: tempfile::TempDir,
}

impl Servers {
    /// Starts `count` API servers. Their kubeconfig contexts are named `c0`, `c1` and so on. An
    /// extra context named `away` points to an unreachable server.
    async fn start(count: usize) -> Self {
        let mut config = json!({"apiVersion": "v1", "kind": "Config", "current-context": "c0",
            "clusters": [], "users": [{"name": "u", "user": {}}], "contexts": []});
        let mut add = |name: &str, cluster: Value| {
            let context = json!({"cluster": name, "user": "u"});
            let clusters = json!({"name": name, "cluster": cluster});
            let contexts = json!({"name": name, "context": context});
            config["clusters"].as_array_mut().unwrap().push(clusters);
            config["contexts"].as_array_mut().unwrap().push(contexts);
        };
        add("away", json!({"server": "https://127.0.0.1:1"}));
        let mut servers = Vec::new();
        for number in 0..count {
            let server = ApiServer::new();
            let address = server.listen().await;
            let own: Value = serde_json::from_str(&server.kubeconfig(address)).unwrap();
            add(&format!("c{number}"), own["clusters"][0]["cluster"].clone());
            servers.push(server);
        }
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("config"), config.to_string()).unwrap();
        Self { servers, folder }
    }

    fn config(&self) -> &Path {
        self.folder.path()
    }

    /// Runs `trilby check` against these API servers. The command runs on a blocking thread, so
    /// that the servers can still respond.
    async fn check(&self, args: &[&str]) -> Output {
        let config = self.config().join("config").to_str().unwrap().to_owned();
        let args: Vec<String> = args.iter().map(|arg| (*arg).to_owned()).collect();
        let run = move || {
            let mut all = vec!["check", "--kubeconfig", &config];
            all.extend(args.iter().map(String::as_str));
            trilby(&all, BROKEN)
        };
        tokio::task::spawn_blocking(run).await.unwrap()
    }
}

/// Creates the objects of a healthy control plane.
fn install(server: &ApiServer) {
    for name in ["dapr-operator", "dapr-sentry", "dapr-sidecar-injector"] {
        let container = json!({"name": name, "image": format!("{name}:1.18.2")});
        server.put(
            "/apis/apps/v1/namespaces/dapr-system/deployments",
            json!({"metadata": {"name": name}, "status": {"readyReplicas": 1}, "spec": {
                "selector": {"matchLabels": {"app": name}}, "template": {"spec": {"containers": [container]}}}}),
        );
    }
    let service = json!({"name": "dapr-sidecar-injector", "namespace": "dapr-system"});
    server.put(
        "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations",
        json!({"metadata": {"name": "i"}, "webhooks": [{"clientConfig": {"service": service}}]}),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_cluster_without_writing_or_reading_secrets() {
    let servers = Servers::start(1).await;
    install(&servers.servers[0]);
    let output = servers.check(&[]).await;
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let text = stdout(&output);
    assert!(
        text.contains("\nc0       1.34            0  -            1.18.2\n"),
        "{text}"
    );
    let requests = servers.servers[0].take_requests();
    assert!(requests.iter().all(|request| request.method == "GET"));
    assert!(
        !requests
            .iter()
            .any(|request| request.path.contains("secrets"))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_forbidden_source_as_not_checked() {
    let servers = Servers::start(1).await;
    install(&servers.servers[0]);
    servers.servers[0].react(|request| {
        let message = "pods is forbidden: User \"eve\" cannot list";
        let status = json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
            "reason": "Forbidden", "code": 403, "message": message});
        let is_pods = request.path.ends_with("/pods");
        is_pods.then(|| Reaction::Respond(403, status))
    });
    let output = servers.check(&[]).await;
    let text = stdout(&output);
    let (_, rest) = text.split_once("Not checked: ").unwrap();
    assert!(rest.contains("SidecarMissing"), "{text}");
    assert!(
        rest.contains("; failed to read pods in c0: pods is forbidden: User"),
        "{text}"
    );
    let misspelled = servers.check(&["-n", "shop"]).await;
    assert_eq!(misspelled.status.code(), Some(2), "{}", stdout(&misspelled));
    // With `-n`, only the sources of that namespace are read.
    servers.servers[0].put("/api/v1/namespaces", json!({"metadata": {"name": "shop"}}));
    let output = servers.check(&["-n", "shop", "-ojson"]).await;
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    let not_read = report["reports"][0]["notRead"].as_array().unwrap();
    assert_eq!(not_read.len(), 1, "{not_read:?}");
}

/// Checks that `--wait` retries until the control plane exists. Scripts need these retries when
/// they run the check right after an installation.
#[tokio::test(flavor = "multi_thread")]
async fn waits_for_control_plane() {
    let servers = Servers::start(1).await;
    let server = &servers.servers[0];
    let start = async {
        let mut attempts = 0;
        let has_retried = async || {
            let requests = server.take_requests();
            attempts += requests
                .iter()
                .filter(|request| request.path == "/version")
                .count();
            attempts >= 2
        };
        let wait = Wait::new("the check tries again", Duration::from_mins(2));
        wait.holds(has_retried).await.unwrap();
        install(server);
    };
    let (output, ()) = tokio::join!(servers.check(&["--wait", "2m"]), start);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
}

/// Checks that the command fails if the API server forbids all reads. An empty report must not
/// count as success.
#[tokio::test(flavor = "multi_thread")]
async fn fails_when_all_reads_are_forbidden() {
    let servers = Servers::start(1).await;
    servers.servers[0].react(|request| {
        let status = json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
            "reason": "Forbidden", "code": 403, "message": format!("eve can't list {}", request.path)});
        Some(Reaction::Respond(403, status))
    });
    let output = servers.check(&[]).await;
    let text = stdout(&output);
    assert_eq!(output.status.code(), Some(2), "{text}");
    assert!(
        text.contains("Cluster c0: eve can't list /api/v1/namespaces"),
        "{text}"
    );
}

/// Checks that one report covers several clusters. One cluster has no control plane, one never
/// responds, and one is unreachable.
#[tokio::test(flavor = "multi_thread")]
async fn combines_several_clusters_in_one_report() {
    let servers = Servers::start(2).await;
    servers.servers[1].react(|_| Some(Reaction::Silence));
    let output = servers
        .check(&["--context", "c0,c1,away", "--timeout", "1s"])
        .await;
    let text = stdout(&output);
    assert_eq!(output.status.code(), Some(2), "{text}");
    for line in [
        "  c0: Namespace dapr-system: no Dapr control plane is installed",
        "  c1: Cluster c1: request timed out",
        "  away: Cluster away: ",
    ] {
        assert!(text.contains(line), "{text}");
    }
}

/// Checks that a manifest file can refer to an object that exists only in the cluster.
#[tokio::test(flavor = "multi_thread")]
async fn checks_files_together_with_cluster_objects() {
    let servers = Servers::start(1).await;
    install(&servers.servers[0]);
    let subscription = servers.config().join("orders.yaml");
    std::fs::write(
        &subscription,
        "apiVersion: dapr.io/v2alpha1\nkind: Subscription\nmetadata: {name: orders}\n\
        spec: {pubsubname: bus, topic: t, routes: {default: /}}\n",
    )
    .unwrap();
    let file = subscription.to_str().unwrap();
    assert_eq!(trilby(&["check", "-f", file], "").status.code(), Some(0));
    let output = servers.check(&["--context", "c0", "-f", file]).await;
    assert!(stdout(&output).contains("PubsubNotFound"), "{output:?}");
    servers.servers[0].put(
        "/apis/dapr.io/v1alpha1/namespaces/default/components",
        json!({"metadata": {"name": "bus"}, "spec": {"type": "pubsub.redis", "version": "v1"}}),
    );
    let output = servers.check(&["--context", "c0", "-f", file]).await;
    assert_eq!(output.status.code(), Some(0), "{output:?}");
}

/// An API server behind a proxy on loopback. The proxy supports HTTP CONNECT and SOCKS5, and connects
/// every client to the server.
struct Proxied {
    api: ApiServer,
    api_address: SocketAddr,
    proxy_address: SocketAddr,
    /// The handshake of each client of the proxy.
    handshakes: mpsc::UnboundedReceiver<String>,
}

impl Proxied {
    #[expect(clippy::disallowed_methods, reason = "the tasks stop with the test")]
    async fn start() -> Self {
        let api = ApiServer::new();
        install(&api);
        let api_address = api.listen().await;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy_address = listener.local_addr().unwrap();
        let (sender, handshakes) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(tunnel(client, api_address, sender.clone()));
            }
        });
        Self {
            api,
            api_address,
            proxy_address,
            handshakes,
        }
    }

    /// Runs `trilby check` with additional `fields` in the kubeconfig's cluster.
    async fn check(
        &self,
        fields: &[(&str, String)],
        variables: Vec<(&'static str, String)>,
    ) -> Output {
        let mut config: Value =
            serde_json::from_str(&self.api.kubeconfig(self.api_address)).unwrap();
        let cluster = &mut config["clusters"][0]["cluster"];
        cluster["tls-server-name"] = "localhost".into();
        for (name, value) in fields {
            cluster[*name] = value.as_str().into();
        }
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config");
        std::fs::write(&path, config.to_string()).unwrap();
        let run = move || {
            trilby_with(
                &variables,
                &["check", "--kubeconfig", path.to_str().unwrap()],
                "",
            )
        };
        tokio::task::spawn_blocking(run).await.unwrap()
    }
}

async fn tunnel(
    client: TcpStream,
    server: SocketAddr,
    handshakes: mpsc::UnboundedSender<String>,
) -> std::io::Result<()> {
    let mut client = BufReader::new(client);
    let handshake = if client.fill_buf().await?.starts_with(&[5]) {
        accept_socks(&mut client).await?
    } else {
        let mut head = String::new();
        while client.read_line(&mut head).await? > "\r\n".len() {}
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
        head
    };
    handshakes.send(handshake).ok();
    copy_bidirectional(&mut client, &mut TcpStream::connect(server).await?).await?;
    Ok(())
}

/// Accepts a SOCKS5 request with a password and a host name. Returns `USER:PASSWORD@HOST:PORT`.
async fn accept_socks(client: &mut BufReader<TcpStream>) -> std::io::Result<String> {
    socks_field(client, 1).await?;
    client.write_all(&[5, 2]).await?;
    let user = socks_field(client, 1).await?;
    let password = socks_field(client, 0).await?;
    client.write_all(&[1, 0]).await?;
    let host = socks_field(client, 4).await?;
    let port = client.read_u16().await?;
    client.write_all(&[5, 0, 0, 1, 0, 0, 0, 0, 0, 0]).await?;
    Ok(format!("{user}:{password}@{host}:{port}"))
}

/// Skips `offset` bytes, and reads a field that starts with its length.
async fn socks_field(client: &mut BufReader<TcpStream>, offset: usize) -> std::io::Result<String> {
    client.read_exact(&mut vec![0; offset]).await?;
    let mut field = vec![0; client.read_u8().await?.into()];
    client.read_exact(&mut field).await?;
    Ok(String::from_utf8_lossy(&field).into_owned())
}

/// Checks that the proxy gets the server's name and the decoded credentials. The name does not
/// resolve, so only the proxy can reach the server.
#[rstest]
#[case("HTTPS_PROXY", "http", "CONNECT api.invalid:6443 HTTP/1.1")]
#[case("https_proxy", "http", "Proxy-Authorization: Basic bWU6cEBzcw==")]
#[case("HTTPS_PROXY", "socks5", "me:p@ss@api.invalid:6443")]
#[tokio::test(flavor = "multi_thread")]
async fn uses_proxy_from_environment(
    #[case] variable: &'static str,
    #[case] scheme: &str,
    #[case] expected: &str,
) {
    let mut proxied = Proxied::start().await;
    let url = format!("{scheme}://me:p%40ss@{}", proxied.proxy_address);
    let server = ("server", "https://api.invalid:6443".to_owned());
    let variables = vec![(variable, url), ("NO_PROXY", "other.invalid".to_owned())];
    let output = proxied.check(&[server], variables).await;
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let handshake = proxied.handshakes.try_recv().unwrap();
    assert!(handshake.contains(expected), "{handshake}");
}

#[tokio::test(flavor = "multi_thread")]
async fn proxy_url_overrides_environment_and_applies_to_loopback() {
    let mut proxied = Proxied::start().await;
    let field = ("proxy-url", format!("http://{}", proxied.proxy_address));
    let variables = vec![
        ("HTTPS_PROXY", "http://127.0.0.1:1".to_owned()),
        ("NO_PROXY", "*".to_owned()),
    ];
    let output = proxied.check(&[field], variables).await;
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert!(proxied.handshakes.try_recv().is_ok());
}

/// Linux connects `0.0.0.0` to the local host, although that address is not a loopback address.
#[cfg(target_os = "linux")]
#[rstest]
#[case::loopback("127.0.0.1", "", false)]
#[case::not_listed("0.0.0.0", "10.0.0.0/8", true)]
#[case::address("0.0.0.0", "example.com,0.0.0.0", false)]
#[case::network("0.0.0.0", "0.0.0.0/8", false)]
#[case::all("0.0.0.0", "*", false)]
#[tokio::test(flavor = "multi_thread")]
async fn bypasses_proxy_for_loopback_and_no_proxy(
    #[case] host: &str,
    #[case] no_proxy: &str,
    #[case] is_proxied: bool,
) {
    let mut proxied = Proxied::start().await;
    let server = (
        "server",
        format!("https://{host}:{}", proxied.api_address.port()),
    );
    let variables = vec![
        ("HTTPS_PROXY", proxied.proxy_address.to_string()),
        ("NO_PROXY", no_proxy.to_owned()),
    ];
    let output = proxied.check(&[server], variables).await;
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert_eq!(proxied.handshakes.try_recv().is_ok(), is_proxied);
}

#[tokio::test(flavor = "multi_thread")]
async fn names_unreachable_proxy_without_its_password() {
    let field = ("proxy-url", "http://me:hush@127.0.0.1:1".to_owned());
    let output = Proxied::start().await.check(&[field], Vec::new()).await;
    let text = format!("{output:?}");
    assert_eq!(output.status.code(), Some(2), "{text}");
    assert!(
        text.contains("proxy 127.0.0.1:1") && !text.contains("hush"),
        "{text}"
    );
}

#[rstest]
#[case(&["completion", "bash"], "complete -F")]
#[case(&["man", "check"], ".TH ")]
#[case(&["man", "key", "create"], ".TH trilby-key-create ")]
fn prints_completion_script_and_man_page(#[case] args: &[&str], #[case] expected: &str) {
    let output = trilby(args, "");
    assert!(
        output.status.success() && stdout(&output).contains(expected),
        "{output:?}"
    );
}
