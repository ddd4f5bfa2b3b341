//! Runs the single sign-on recipe of the console's guide with oauth2-proxy, an OIDC provider and
//! kube-apiserver. The flags are read from the guide. Only addresses and paths are replaced.

use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use serde_json::{Value, json};
use tempfile::TempDir;
use trilby_test_process::{Process, free_ports, output, until};
use trilby_test_tools::{ApiServer, browser};

use crate::support::{SCRIPTS, console, login_listener, run_browser_tests};

const GUIDE: &str = include_str!("../../../../docs/guides/console-login.md");

/// The guide's section on single sign-on, with the addresses and paths of this test.
struct Recipe(String);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium and oauth2-proxy"]
async fn recipe_in_the_guide_gives_each_user_their_own_rights() {
    trilby_identity::install_crypto_provider();
    let folder = TempDir::new().unwrap();
    let folder = folder.path();
    let [provider_port, proxy_port, login_port] = free_ports().unwrap();
    // For the browser, the provider and the proxy must be different sites.
    let issuer = format!("https://localhost:{provider_port}");
    let proxy = format!("https://127.0.0.1:{proxy_port}");
    let login = format!("https://localhost:{login_port}");
    let recipe = Recipe::new(&[
        ("https://id.example.com", &issuer),
        ("https://dapr.example.com", &proxy),
        ("https://dapr-dashboard.dapr-system.svc", &login),
        ("address=:4443", &format!("address=:{proxy_port}")),
        ("/etc/console-proxy", folder.to_str().unwrap()),
    ]);
    let listener = login_listener(folder, login_port, "/");
    write_proxy_secret(folder);

    let mut provider = Command::new("node");
    provider.arg(format!("{SCRIPTS}/provider.js"));
    provider.args([&issuer, &proxy]).current_dir(folder);
    let _provider = start_server(provider, provider_port);
    let api = start_api_server(&recipe, folder);
    let address = console(client_of_the_console(&api).await, Some(listener)).await;
    let _proxy = start_server(recipe.proxy_command(), proxy_port);

    let variables = [
        ("CONSOLE", address),
        ("ISSUER", issuer),
        ("PROXY", proxy),
        ("LOGIN", login),
    ];
    run_browser_tests("single-sign-on", folder, variables).await;
}

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Adds the other keys of the proxy's Secret to a folder that has `tls.crt` and `tls.key`.
fn write_proxy_secret(folder: &Path) {
    fs::write(folder.join("client-secret"), "a-client-secret").unwrap();
    fs::write(folder.join("cookie-secret"), "0123456789abcdef".repeat(2)).unwrap();
    fs::copy(folder.join("tls.crt"), folder.join("ca.crt")).unwrap();
}

/// Starts an API server with the objects of the console's chart and of the recipe, and with an app
/// in each of the namespaces `shop` and `bank`.
fn start_api_server(recipe: &Recipe, folder: &Path) -> ApiServer {
    let ca = format!("--oidc-ca-file={}/ca.crt", folder.display());
    let mut flags = vec!["--authorization-mode=RBAC", &ca];
    flags.extend(recipe.block("--oidc-issuer-url").split_whitespace());
    let api = ApiServer::start_with_flags(&workspace(), folder, &flags).unwrap();
    for namespace in ["dapr-system", "shop", "bank"] {
        output(api.kubectl().args(["create", "namespace", namespace])).unwrap();
    }
    api.create("chart", &chart()).unwrap();
    api.create("proxy", recipe.manifest()).unwrap();
    api.create("cart", &app("shop", "cart")).unwrap();
    api.create("ledger", &app("bank", "ledger")).unwrap();
    let binding = recipe.block("kubectl create rolebinding");
    let words = binding.split_whitespace().filter(|word| *word != "\\");
    output(api.kubectl().args(words.skip(1))).unwrap();
    api
}

fn chart() -> String {
    let mut helm = Command::new(workspace().join(".cache/bin/helm"));
    helm.arg("template");
    helm.arg(workspace().join("charts/dapr-dashboard"));
    output(helm.args(["--namespace=dapr-system", "--set=login.tlsSecret=tls"])).unwrap()
}

fn app(namespace: &str, id: &str) -> String {
    let labels = json!({"app": id});
    let annotations = json!({"dapr.io/enabled": "true", "dapr.io/app-id": id});
    let template = json!({
        "metadata": {"labels": labels, "annotations": annotations},
        "spec": {"containers": [{"name": id, "image": id}]},
    });
    let deployment = json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": id, "namespace": namespace},
        "spec": {"selector": {"matchLabels": labels}, "template": template},
    });
    deployment.to_string()
}

/// Returns a client with the permissions of the chart's service account.
async fn client_of_the_console(api: &ApiServer) -> Client {
    let kubeconfig = Kubeconfig::read_from(api.kubeconfig()).unwrap();
    let options = KubeConfigOptions::default();
    let config = Config::from_custom_kubeconfig(kubeconfig, &options).await;
    let mut config = config.unwrap();
    let account = "system:serviceaccount:dapr-system:dapr-dashboard";
    config.auth_info.impersonate = Some(account.to_owned());
    Client::try_from(config).unwrap()
}

// === impl Recipe ===

impl Recipe {
    fn new(replacements: &[(&str, &str)]) -> Self {
        let (_, section) = GUIDE.split_once("### Set up single sign-on").unwrap();
        // The code blocks are indented, because they are in a list.
        let mut text = section.replace("\n   ", "\n");
        for (printed, used) in replacements {
            assert!(text.contains(printed), "the guide has no {printed}");
            text = text.replace(printed, used);
        }
        Self(text)
    }

    /// Returns the content of the code block that begins with `start`.
    fn block(&self, start: &str) -> &str {
        let blocks = self.0.split("```").skip(1).step_by(2);
        let mut contents = blocks.map(|block| block.split_once('\n').unwrap().1);
        contents.find(|content| content.starts_with(start)).unwrap()
    }

    fn manifest(&self) -> &str {
        self.block("apiVersion: apps/v1")
    }

    /// Returns a command with the arguments and the environment of the manifest's container.
    fn proxy_command(&self) -> Command {
        let objects = trilby_config::yaml::documents::<Value>(self.manifest()).unwrap();
        let container = &objects[0]["spec"]["template"]["spec"]["containers"][0];
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let tag = format!(":v{}", browser::OAUTH2_PROXY_VERSION);
        assert!(text(&container["image"]).ends_with(&tag));
        let mut command = Command::new(browser::oauth2_proxy(&workspace()).unwrap());
        command.args(container["args"].as_array().unwrap().iter().map(text));
        for variable in container["env"].as_array().unwrap() {
            command.env(text(&variable["name"]), text(&variable["value"]));
        }
        command
    }
}

/// Runs `command`, and waits until it listens on `port`.
fn start_server(mut command: Command, port: u16) -> Process {
    let mut server = Process::spawn(&mut command).unwrap();
    let is_listening = || {
        server.check_alive()?;
        Ok(TcpStream::connect(("127.0.0.1", port)).ok())
    };
    until("the server listens", Duration::from_mins(1), is_listening).unwrap();
    server
}
