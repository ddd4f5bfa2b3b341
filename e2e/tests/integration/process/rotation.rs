//! Tests that an unmodified daprd uses a rotated Secret. It runs with sentry, the operator and an API
//! server.

use std::{
    io::{BufRead, BufReader, Write},
    net::TcpListener,
    thread,
    time::Duration,
};

use serde_json::json;
use trilby_test_http::{Http, local_url};
use trilby_test_process::{Process, until};
use trilby_test_tools::ApiServer;

use super::control_plane::ControlPlane;

const TIMEOUT: Duration = Duration::from_secs(90);

#[test]
#[ignore = "needs kube-apiserver and daprd"]
fn daprd_sends_the_rotated_header_of_an_http_endpoint() {
    let cluster = ControlPlane::start();
    let api = &cluster.api;
    apply_token(api, "old");
    apply_endpoint(api, serve_token_echo());
    cluster.await_status("httpendpoint/echo", "SecretsResolved");
    let (mut daprd, http) = cluster.daprd("app", &[]);

    await_token(&mut daprd, http, "old");
    apply_token(api, "new");
    await_token(&mut daprd, http, "new");
    let log = daprd.log();
    assert_eq!(log.matches("triggering SIGHUP").count(), 1, "{log}");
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
