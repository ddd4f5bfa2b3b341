//! Tests `trilby dev` and `trilby server` with the unmodified `dapr` CLI and daprd, on their
//! default ports.

mod activations;
mod app_host;
mod disasters;
mod ecosystem;
mod machine;
mod network;
mod packages;
mod status;
mod three;

use std::{
    net::TcpListener,
    path::Path,
    process::{Command, id},
};

use serde_json::{Value, json};
use trilby_e2e::{Tutorial, console::operate_workflow};
use trilby_test_process::{Process, output, until};

use machine::{DEADLINE, call, call_at, run_isolated, run_isolated_without_init};
use three::{ThreeHosts, address, post_at};

/// Duration of workflow timers. The timers run longer than a restart of the control plane takes.
const TIMER_SECONDS: u32 = 10;

/// Flags that stop `dapr init` from starting containers.
const SLIM: [&str; 1] = ["--slim"];
/// The message that `dapr run` prints when daprd and the app have started.
const APP_STARTED: &str = "You're up and running!";

/// Sends a POST request to daprd, and retries until it succeeds.
fn post(path: &str, body: &Value) {
    let mut last_error = None;
    let result = until(path, DEADLINE, || {
        let response = call("POST", 3500, path, body);
        last_error = response.as_ref().err().map(|error| format!("{error:#}"));
        Ok(response.ok().map(drop))
    });
    result.unwrap_or_else(|error| panic!("{error}: {last_error:?}"));
}

fn due() -> Value {
    json!({"dueTime": "1s", "data": "x"})
}

/// Waits until the app has received an event that contains `text`. Returns all events that the app
/// has received.
fn wait_for_event(text: &str) -> String {
    let result = until(text, DEADLINE, || {
        let received = call("GET", 3000, "/received", &Value::Null).ok();
        Ok(received.filter(|received| received.contains(text)))
    });
    result.unwrap()
}

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn jobs_reminders_and_workflows_outlive_the_control_plane() {
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    let dev = host.dev(&["--components"]);
    let _app = host.app("", APP_STARTED);
    post("/v1.0-alpha1/jobs/soon", &due());
    wait_for_event(r#""job":"soon""#);
    post("/v1.0/actors/counter/one/reminders/soon", &due());
    wait_for_event(r#""reminder":"soon""#);
    let start = "/v1.0/workflows/dapr/trip/start?instanceID=trip";
    post(start, &json!(TIMER_SECONDS));
    wait_for_event(r#""timer":"set""#);
    post(
        "/v1.0-alpha1/jobs/later",
        &json!({"dueTime": "1h", "data": "x"}),
    );

    dev.kill();
    let _dev = host.dev(&[]);
    let jobs = host.dapr(&["scheduler", "list"]);
    assert!(jobs.contains("app/travel/later"), "{jobs}");
    let all = wait_for_event(r#""activity":"end""#);
    assert_eq!(all.matches(r#""activity":"begin""#).count(), 1, "{all}");
}

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn messages_arrive_without_redis_and_with_it() {
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    let limit = "messages stay within one app";
    let publish = |text: &str| {
        let dev = host.dev(&["--components"]);
        let app = host.app("export TOPICS=orders", APP_STARTED);
        let received = until(text, DEADLINE, || {
            post("/v1.0/publish/pubsub/orders", &json!(text));
            let received = call("GET", 3000, "/received", &Value::Null)?;
            Ok(received.contains(text).then_some(()))
        });
        received.unwrap();
        let greeting = dev.wait_for_output("ready in");
        app.stop();
        dev.stop();
        greeting
    };
    assert!(publish("embedded").contains(limit));
    let mut redis = Command::new("redis-server");
    let redis = Process::spawn(redis.args(["--save", ""]).current_dir(host.home())).unwrap();
    let keys = || output(Command::new("redis-cli").args(["-e", "keys", "*"]));
    until("Redis responds", DEADLINE, || Ok(keys().ok())).unwrap();
    assert!(!publish("brokered").contains(limit));
    assert!(keys().unwrap().contains("orders"));
    drop(redis);
    let greeting = host.dev(&[]).wait_for_output("ready in");
    assert!(greeting.contains("pub/sub needs Redis"), "{greeting}");
}

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn console_operates_workflows_without_a_cluster() {
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    let _dev = host.dev(&["--components"]);
    let _app = host.app("", APP_STARTED);
    let console = host.console();
    post(
        "/v1.0/workflows/dapr/trip/start?instanceID=trip",
        &json!(3600),
    );
    let apps = json!([{"app": "travel", "namespace": "local"}]);
    assert_eq!(console.get("").unwrap()["apps"], apps);
    operate_workflow(&console, "apps/local/travel/workflows", "trip").unwrap();
}

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn first_workflow_tutorial() {
    let Some(host) = run_isolated_without_init() else {
        return;
    };
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let tutorial = Tutorial::read(&workspace, "first-workflow").unwrap();
    host.follow(&tutorial)
        .unwrap_or_else(|error| panic!("{error:#}"));
}

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn reports_the_process_that_blocks_startup() {
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    let dev = host.dev(&[]);
    let printed = dev.wait_for_output("ready in");
    assert!(printed.contains("trilby dev --components"), "{printed}");
    assert!(!printed.contains("dapr init"), "{printed}");
    let (succeeded, printed) = host.another_dev(&["--components"]);
    assert!(
        succeeded && printed.contains("already running"),
        "{printed}"
    );
    let (succeeded, printed) = host.another_dev(&["--mtls"]);
    assert!(
        !succeeded && printed.contains("stop it with `kill"),
        "{printed}"
    );
    dev.kill();
    let _optional = [58080, 59090].map(|port| TcpListener::bind(("127.0.0.1", port)).unwrap());
    let dev = host.dev(&[]);
    dev.wait_for_output("port 58080 is in use. Apps are not affected");
    dev.kill();
    let _taken = TcpListener::bind("127.0.0.1:50005").unwrap();
    let (succeeded, printed) = host.another_dev(&[]);
    let remedy = format!(
        "kill {}`, or choose another port with --placement-port",
        id()
    );
    assert!(!succeeded && printed.contains(&remedy), "{printed}");
}

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn sidecars_get_certificates_with_mtls_enabled() {
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    let dev = host.dev(&["--mtls", "--components"]);
    let printed = dev.wait_for_output("ready in");
    let export = printed.lines().find(|line| line.contains("export"));
    host.enable_mtls();
    let _app = host.app(export.unwrap(), APP_STARTED);
    post("/v1.0/actors/counter/one/reminders/soon", &due());
    wait_for_event(r#""reminder":"soon""#);
}

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn server_requires_a_token_to_issue_certificates() {
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    let _server = host.server();
    host.enable_mtls();
    let token = "mkdir -p travel
        bundle/trilby server token --config config.yaml --app-id travel --folder travel
        set -a; . travel/environment";
    let without = format!("{token}; unset DAPR_SENTRY_TOKEN_FILE");
    host.app(&without, "validator name must be specified")
        .stop();
    let _app = host.app(token, APP_STARTED);
    post("/v1.0-alpha1/jobs/soon", &due());
    wait_for_event(r#""job":"soon""#);
}

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn a_revoked_token_gets_no_certificate_and_a_renewed_one_does() {
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    let _server = host.server();
    host.enable_mtls();
    let renew = [
        "token",
        "--app-id=travel",
        "--folder=travel",
        "--environment-file=env/travel",
    ];
    host.manage_server(&renew);
    host.manage_server(&["revoke-tokens", "--app-id=travel"]);
    // Sentry polls for revocations, so the first sidecars may still get a certificate.
    let start = || host.app("set -a; . env/travel", "Fetching initial identity");
    let is_rejected = || {
        let app = start();
        let log = app.wait_for_any_output(&["the token was revoked", APP_STARTED]);
        app.stop();
        Ok(log.contains("the token was revoked").then_some(()))
    };
    until("the token is rejected", DEADLINE, is_rejected).unwrap();
    host.manage_server(&renew);
    start().wait_for_output(APP_STARTED);
}

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn jobs_work_in_the_containers_of_dapr_init() {
    let Some(host) = run_isolated(&["--container-runtime", "podman"]) else {
        return;
    };
    let _app = host.app("", APP_STARTED);
    post("/v1.0-alpha1/jobs/soon", &due());
    wait_for_event(r#""job":"soon""#);
    post(
        "/v1.0-alpha1/jobs/later",
        &json!({"dueTime": "1h", "data": "x"}),
    );
    let jobs = host.dapr(&["scheduler", "list"]);
    assert!(jobs.contains("app/travel/later"), "{jobs}");
}

/// Checks that a cluster of three hosts tolerates the loss of any one host. The test powers off
/// each host in turn, because any host may own the pending jobs, reminders and workflows.
#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn three_hosts_tolerate_the_loss_of_any_one() {
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    let mut three = ThreeHosts::start(&host);
    for victim in 0..3 {
        let next = (victim + 1) % 3;
        let later = json!({"dueTime": format!("{TIMER_SECONDS}s"), "data": "x"});
        for number in 0..6 {
            let name = format!("{victim}-{number}");
            post_at(victim, &format!("/v1.0-alpha1/jobs/job-{name}"), &later);
            let reminder = format!("/v1.0/actors/counter/{name}/reminders/reminder-{name}");
            post_at(victim, &reminder, &later);
            let start = format!("/v1.0/workflows/dapr/trip/start?instanceID=trip-{name}");
            post_at(victim, &start, &json!(TIMER_SECONDS));
            wait_for_event(
                &json!({"workflow": format!("trip-{name}"), "activity": "begin"}).to_string(),
            );
        }
        three.kill(victim);
        post_at(next, &format!("/v1.0-alpha1/jobs/without-{victim}"), &due());
        wait_for_event(&format!(r#""job":"without-{victim}""#));
        for number in 0..6 {
            let name = format!("{victim}-{number}");
            wait_for_event(&format!(r#""job":"job-{name}""#));
            wait_for_event(&format!(r#""reminder":"reminder-{name}""#));
            wait_for_event(
                &json!({"workflow": format!("trip-{name}"), "activity": "end"}).to_string(),
            );
        }
        three.boot(victim);
        post_at(victim, &format!("/v1.0-alpha1/jobs/again-{victim}"), &due());
        wait_for_event(&format!(r#""job":"again-{victim}""#));
    }
}

/// Checks that sidecars disconnect from a placement leader that dies during a ping. The leader dies
/// before it sends a TCP acknowledgment for the sidecar's reply. Keepalive probes cannot detect
/// this failure, because Linux sends none while data is unacknowledged. Instead, `tcp_retries2`
/// limits how long the connection stays open.
#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn sidecars_leave_a_leader_that_dies_during_a_ping() {
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    let mut three = ThreeHosts::start(&host);
    // Use enough actors that every host gets some.
    let call_actors = |index| {
        for actor in 0..20 {
            let path = format!("/v1.0/actors/counter/{actor}/method/increment");
            post_at(index, &path, &Value::Null);
        }
    };
    (0..3).for_each(call_actors);
    call_actors(three.kill_leader_during_ping());
}

/// Checks that a partitioned placement leader steps down and can be elected again. The test causes
/// four elections among three hosts, so at least one host becomes the leader twice.
#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn partitioned_leader_steps_down_and_can_be_reelected() {
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    let three = ThreeHosts::start(&host);
    let call_actors = || {
        for index in 0..3 {
            post_at(
                index,
                "/v1.0/actors/counter/one/method/increment",
                &Value::Null,
            );
        }
    };
    call_actors();
    for _ in 0..3 {
        three.partition();
        call_actors();
    }
}

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn wrong_peer_list_on_first_start_can_be_corrected() {
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    let mut three = ThreeHosts::start_two(&host, &address(2));
    three.wait_for_log(0, "sent the keys to a joining host");
    three.edit(2, "10.7.0.2", "10.7.0.9");
    three.boot(2);
    three.wait_for_log(2, "it is configured with other peers");
    three.kill(2);
    three.edit(2, "10.7.0.9", "10.7.0.2");
    three.boot(2);
    until_third_is_ready();
    post_at(0, "/v1.0-alpha1/jobs/first", &due());
}

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn new_host_can_join_at_a_corrected_address() {
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    let mut three = ThreeHosts::start_two(&host, "10.7.0.9");
    for index in 0..2 {
        three.wait_for_log(index, "failed to connect to 10.7.0.9:50006");
    }
    (0..3).for_each(|index| three.edit(index, "10.7.0.9", &address(2)));
    three.boot(2);
    three.wait_for_log(2, "it is configured with other peers");
    for index in 0..2 {
        three.kill(index);
        three.boot(index);
    }
    until_third_is_ready();
    post_at(2, "/v1.0-alpha1/jobs/first", &due());
}

fn until_third_is_ready() {
    let is_ready = || Ok(call_at(&address(2), "GET", 58080, "/healthz", &Value::Null).ok());
    until("the third host is ready", DEADLINE, is_ready).unwrap();
}
