//! Tests a host that runs only sidecars, with a single server on a network without a gateway.

use std::fs;

use serde_json::Value;
use trilby_test_process::{Process, until};

use super::{
    SLIM, due,
    machine::{DEADLINE, Host, call_at, run_isolated},
    network,
    three::{address, post_at},
};

pub(super) const NAMES: [&str; 2] = ["vm4", "vm5"];

/// A Component that lets a sidecar host actors.
pub(super) const STORE: &str = "\
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: statestore}
spec: {type: state.in-memory, version: v1, metadata: [{name: actorStateStore, value: 'true'}]}
";

/// The start of an app host's init script. `$1` is its address, and `$2` is the join token.
const JOIN: &str = r#"
cd "$0"
until ip link set eth0 up 2>/dev/null; do sleep 0.1; done
ip link set lo up
ip addr add "$1/24" dev eth0
until ip link show eth0 | grep -q LOWER_UP; do sleep 0.1; done
PATH=../bundle:../.dapr/bin:$PATH
echo 'data-dir: data' >config.yaml
echo "$2" | trilby server join 10.7.0.254 --config config.yaml
trilby server --config config.yaml &
"#;

/// Runs the test app with a sidecar that hosts actors, and that restarts whenever it exits.
pub(super) const RUN_SIDECAR: &str = r#"
trilby server token --config config.yaml --app-id travel --folder .
set -a
. ./environment
testapp --hostname "$0" &
while :; do
    daprd --app-id travel --app-port 3000 --dapr-grpc-port 3501 --dapr-internal-grpc-port 3502 \
        --resources-path resources $DAPRD_CONTROL_PLANE || sleep 1
done
"#;

const RUN_UNTIL_REVOKED: &str = r"
trilby server status --wait
trilby server token --config config.yaml --app-id billing --folder billing || true
trilby server token --config config.yaml --app-id travel --folder .
set -a
. ./environment
testapp &
daprd --app-id travel --app-port 3000 --dapr-grpc-port 3501 $DAPRD_CONTROL_PLANE &
while trilby server token --config config.yaml --app-id travel --folder .; do sleep 1; done
# The last token has not expired. Sentry needs a second to load a revocation.
sleep 3
daprd --app-id travel --dapr-http-port 3600 --metrics-port 9091 --dapr-grpc-port 3601 $DAPRD_CONTROL_PLANE
";

/// Starts an app host for the app `travel`, which joins the server of `host` and then runs `script`.
pub(super) fn boot(host: &Host, index: usize, script: &str) -> Process {
    let name = NAMES[index];
    let token = host.manage_server(&["join-token", "--app-host", name, "--apps=travel"]);
    let resources = host.home().join(name).join("resources");
    fs::create_dir_all(&resources).unwrap();
    fs::write(resources.join("store.yaml"), STORE).unwrap();
    let args = [name, &address(index), token.trim()];
    network::boot(host.home(), &format!("{JOIN}{script}"), &args)
}

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn an_app_host_runs_only_its_apps_until_it_is_revoked() {
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    network::create();
    let _server = host.server_with("daprd-version: 1.18.12");
    let vm4 = boot(&host, 0, RUN_UNTIL_REVOKED);
    let wait_for_log = |text: &str| {
        let is_logged = || Ok(vm4.log().contains(text).then_some(()));
        until(text, DEADLINE, is_logged).unwrap_or_else(|error| panic!("{error}: {}", vm4.log()));
    };
    wait_for_log("dapr initialized");
    wait_for_log("vm4 has joined for default/travel, and not for default/billing");
    let stored = fs::read_dir(host.home().join("vm4/data")).unwrap();
    let stored: Vec<_> = stored.map(|file| file.unwrap().file_name()).collect();
    assert_eq!(stored, ["app-host.json"]);

    post_at(0, "/v1.0-alpha1/jobs/soon", &due());
    let has_fired = || {
        let received = call_at(&address(0), "GET", 3000, "/received", &Value::Null)?;
        Ok(received.contains(r#""job":"soon""#).then_some(()))
    };
    until("the job fires", DEADLINE, has_fired).unwrap();

    host.manage_server(&["revoke-host", "vm4"]);
    wait_for_log("the credential of vm4 was revoked");
    wait_for_log("the token was revoked");
}
