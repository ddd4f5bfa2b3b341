//! Tests that apps on three hosts find each other through Consul while one host fails.

use std::{
    collections::BTreeSet,
    fs,
    path::Path,
    thread,
    time::{Duration, Instant},
};

use anyhow::Result;
use serde_json::Value;
use trilby_test_process::{summary, until};

use crate::dev::{
    SLIM,
    machine::{DEADLINE, call_at, run_isolated},
    three::{NAMES, ThreeHosts, address},
};
use crate::tools::tools;

/// Starts a Consul server and the daprd of the app `shop`, which has no app process. The app
/// `travel` responds with the name of its host.
const EXTRA: &str = r#"
../consul agent -server -bootstrap-expect 3 -node "$0" -bind "$1" -data-dir consul \
    -retry-join 10.7.0.1 -retry-join 10.7.0.2 -retry-interval 1s -hcl disable_update_check=true &
# daprd does not retry if the agent is down when it starts.
until ../consul members >/dev/null 2>&1; do sleep 0.2; done
export HOSTNAME="$0"
DAPRD_FLAGS="--config ../consul.yaml"
mkdir -p shop
(
    until trilby server token --config config.yaml --app-id shop --folder shop 2>/dev/null; do sleep 0.5; done
    . shop/environment
    export NAMESPACE DAPR_CONTROLPLANE_TRUST_DOMAIN DAPR_SENTRY_TOKEN_FILE DAPR_TRUST_ANCHORS
    while :; do
        daprd --app-id shop --dapr-http-port 3600 --dapr-grpc-port 3601 --metrics-port 9091 \
            --dapr-listen-addresses 0.0.0.0 --resources-path ../resiliency \
            $DAPRD_CONTROL_PLANE --config ../caller.yaml || sleep 1
    done
) &
"#;

const CONFIGURATION: &str = "\
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: consul}
spec:
  nameResolution:
    component: consul
    configuration: {selfRegister: true}
";

/// Repeats a call that goes to a failed host before Consul has noticed the failure.
const RESILIENCY: &str = "\
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: failed-hosts}
spec:
  policies:
    timeouts: {short: 1s}
    retries: {again: {policy: constant, duration: 100ms, maxRetries: 30}}
  targets:
    apps: {travel: {timeout: short, retry: again}}
";

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn apps_call_each_other_while_a_host_fails_and_returns() {
    let consul = tools(&[]).conda_program("consul=1.7.3", "consul").unwrap();
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    write_files(host.home(), &consul);
    let mut three = ThreeHosts::start(&host);
    for caller in 0..NAMES.len() {
        let reaches_all = || {
            Ok(callees(caller)
                .inspect_err(|error| println!("not reachable yet: {error:#}"))
                .ok()
                .filter(|hosts| hosts.len() == NAMES.len()))
        };
        until("shop reaches travel on every host", DEADLINE, reaches_all).unwrap();
    }
    let mut calls = 0;
    let mut slowest = Duration::ZERO;
    thread::scope(|scope| {
        let failure = scope.spawn(|| {
            three.kill(2);
            three.wait_for_log(0, "EventMemberFailed: vm3");
            wait_for_callees(&NAMES[..2]);
            three.boot(2);
            wait_for_callees(&NAMES);
        });
        while !failure.is_finished() {
            let start = Instant::now();
            call(calls % 2).unwrap();
            calls += 1;
            slowest = slowest.max(start.elapsed());
            thread::sleep(Duration::from_millis(20));
        }
    });
    summary::outcome(format!(
        "Loss of one of three hosts: {calls} calls, slowest {slowest:.2?}, 0 failed."
    ));
}

fn write_files(home: &Path, consul: &Path) {
    fs::copy(consul, home.join("consul")).unwrap();
    fs::create_dir(home.join("resiliency")).unwrap();
    // daprd cannot register an app that has no port.
    let caller = CONFIGURATION.replace("selfRegister: true", "selfRegister: false");
    for (name, text) in [
        ("caller.yaml", caller.as_str()),
        ("extra.sh", EXTRA),
        ("consul.yaml", CONFIGURATION),
        ("resiliency/policy.yaml", RESILIENCY),
    ] {
        fs::write(home.join(name), text).unwrap();
    }
}

/// Makes `shop` on a host call `travel`, and returns the response.
fn call(caller: usize) -> Result<String> {
    call_at(
        &address(caller),
        "GET",
        3600,
        "/v1.0/invoke/travel/method/hello",
        &Value::Null,
    )
}

/// Returns the hosts that respond to a series of calls.
fn callees(caller: usize) -> Result<BTreeSet<&'static str>> {
    let responses: Vec<String> = (0..30).map(|_| call(caller)).collect::<Result<_>>()?;
    let has_responded = |name: &&str| responses.iter().any(|response| response.contains(name));
    Ok(NAMES.into_iter().filter(has_responded).collect())
}

fn wait_for_callees(expected: &[&str]) {
    let matches = || Ok(callees(0)?.iter().eq(expected).then_some(()));
    until(&format!("calls reach {expected:?}"), DEADLINE, matches).unwrap();
}
