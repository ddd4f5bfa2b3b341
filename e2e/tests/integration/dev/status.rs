//! Tests that `trilby server status` fails exactly if sidecars cannot use the server.

use std::{process::Command, thread};

use anyhow::Result;
use serde_json::Value;
use trilby_test_process::{Process, output, until};

use super::{
    SLIM, app_host,
    machine::{DEADLINE, Host, run_isolated},
    network,
    three::post_at,
};

/// Runs the status command on an app host, or else on the server.
fn status(host: &Host, app_host: Option<&Process>, flags: &[&str]) -> Result<String> {
    let pid = app_host.map_or_else(std::process::id, Process::pid);
    let mut enter = Command::new("nsenter");
    enter.args(["--net", &format!("--target={pid}")]);
    enter.arg(host.home().join("bundle/trilby"));
    output(enter.args(["server", "status"]).args(flags))
}

fn assert_fails(status: Result<String>, cause: &str) {
    let printed = format!("{:#}", status.unwrap_err());
    assert!(printed.contains(cause), "{printed}");
}

/// Makes the server drop the packets for this port and no others, as a firewall would.
fn block(port: Option<u16>) {
    let rule = port.map(|port| format!("iifname machines tcp dport {port} drop;"));
    let rules = format!(
        "flush ruleset; add table inet firewall {{ chain input {{ \
         type filter hook input priority 0; {} }}; }}",
        rule.unwrap_or_default()
    );
    output(Command::new("nft").arg(rules)).unwrap();
}

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn status_fails_while_a_sidecar_cannot_use_the_server() {
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    network::create();
    let _server = host.server_with("daprd-version: 1.18.12");
    block(Some(50006));
    let vm4 = app_host::boot(&host, 0, app_host::RUN_SIDECAR);
    post_at(0, "/v1.0/actors/counter/one/method/visit", &Value::Null);
    let fails_for_app_host = |service: &str, port: u16| {
        let cause = format!("cannot reach {service} at 10.7.0.254:{port} (timed out); allow port");
        assert_fails(status(&host, Some(&vm4), &[]), &cause);
    };
    thread::scope(|scope| {
        scope.spawn(|| fails_for_app_host("the scheduler", 50006));
        let cause = "a connected sidecar cannot use the scheduler";
        assert_fails(status(&host, None, &[]), cause);
    });
    block(Some(50005));
    fails_for_app_host("placement", 50005);

    block(None);
    status(&host, None, &["--wait"]).unwrap();
    let starts = || vm4.log().matches("dapr initialized").count();
    for _ in 0..3 {
        let before = starts();
        post_at(0, "/v1.0/shutdown", &Value::Null);
        let has_restarted = || {
            status(&host, None, &[])?;
            status(&host, Some(&vm4), &[])?;
            Ok((starts() > before).then_some(()))
        };
        until("the sidecar has restarted", DEADLINE, has_restarted).unwrap();
    }
}
