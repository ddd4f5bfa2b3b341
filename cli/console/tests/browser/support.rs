//! Starts a console, and runs the browser tests against it.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;

use axum::Router;
use kube::Client;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;
use trilby_check::PodAccess;
use trilby_console::{LocalListener, LoginListener, LoopbackAccess, Settings, start};
use trilby_runtime::{BoxError, Flags, Service, supervise};

/// The directory with the `*.test.js` files.
pub(crate) const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/browser");

/// Starts a console that runs until the test ends, and returns the URL of its local listener.
pub(crate) async fn console(client: Client, login: Option<LoginListener>) -> String {
    let service = Service {
        name: "console",
        flags: Flags::personal(),
        routes: Router::new(),
    };
    let settings = Settings {
        name: "production".to_owned(),
        namespace: None,
        pod_access: PodAccess::Proxy,
        loopback: LoopbackAccess::Write,
        prometheus: None,
        local: Some(LocalListener {
            address: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
            secret_path: true,
        }),
        login,
    };
    let (sender, address) = oneshot::channel();
    spawn(async move {
        let supervised = supervise(service, async move |process| {
            sender
                .send(start(&process, client, settings).await?)
                .unwrap();
            Ok::<_, BoxError>(())
        });
        supervised.await.unwrap();
    });
    address.await.unwrap().unwrap()
}

/// Writes a self-signed `tls.crt` and its `tls.key` to `folder`, and returns a listener that uses
/// them. All servers of a test share this certificate.
pub(crate) fn login_listener(folder: &Path, port: u16, base_path: &str) -> LoginListener {
    let names = ["localhost", "127.0.0.1"].map(str::to_owned);
    let generated = rcgen::generate_simple_self_signed(names).unwrap();
    let listener = LoginListener {
        port,
        certificate: folder.join("tls.crt"),
        key: folder.join("tls.key"),
        base_path: base_path.to_owned(),
    };
    fs::write(&listener.certificate, generated.cert.pem()).unwrap();
    fs::write(&listener.key, generated.signing_key.serialize_pem()).unwrap();
    listener
}

/// Runs `<name>.test.js` in `folder`, with these environment variables.
pub(crate) async fn run_browser_tests(
    name: &str,
    folder: &Path,
    variables: impl IntoIterator<Item = (&'static str, String)>,
) {
    let mut node = Command::new("node");
    node.arg("--test").arg(format!("{SCRIPTS}/{name}.test.js"));
    node.current_dir(folder).envs(variables);
    let status = spawn_blocking(move || node.status().unwrap()).await;
    assert!(
        status.unwrap().success(),
        "browser tests failed; see the output above"
    );
}

#[expect(
    clippy::disallowed_methods,
    reason = "the task stops when the test ends"
)]
pub(crate) fn spawn(task: impl Future<Output = ()> + Send + 'static) {
    tokio::spawn(task);
}
