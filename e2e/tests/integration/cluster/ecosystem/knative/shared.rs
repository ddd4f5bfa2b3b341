//! Tests a Knative Service that uses a shared instance.

use std::process::Command;

use serde_json::json;
use trilby_e2e::{Apps, modes::rolled_out};
use trilby_test_process::{output, summary};

use super::{Service, with_knative};
use crate::cluster::{
    ecosystem::{replicas, wait_until, while_calling},
    load::{self, DAPR},
    shared::{instances, ledger},
    stage::wait_for_terminations,
};

#[test]
#[ignore = "needs the local cluster"]
fn invocation_message_and_job_each_wake_the_app() {
    with_knative(|apps| {
        let function = start(apps);
        function.stays_at_zero();
        function.measure_cold_starts("by invocation", &invocation("state/key"));

        function.wait_for_zero();
        publish(apps, "function-1", 1);
        wait_until(apps, "the message has arrived", || {
            ledger(apps).contains_key(&1)
        });

        function.wait_for_zero();
        schedule_job(apps, "wake");
        let received = || apps.kube.call("ledger", "received", None).unwrap();
        wait_until(apps, "the job has arrived", || received().contains("wake"));

        function.measure_cold_starts("through Knative", &function.url("state/key"));
        function.measure_memory();
        function.stays_at_zero();
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn knative_scales_on_invocations_and_a_new_revision_subscribes() {
    with_knative(|apps| {
        let function = start(apps);
        function.wait_for_zero();
        let outcome = while_calling(apps, &[invocation("sleep/1000")], 30, || {
            wait_until(apps, "the app has three replicas", || {
                replicas(apps, "function") == 3
            });
        });
        summary::outcome(format!("Scaling from zero: {outcome}."));

        let outcome = while_calling(apps, &[invocation("hello")], 20, || {
            function.deploy(2);
            wait_for_instance(apps, "function-2");
        });
        println!("to a new revision: {outcome}");
        function.wait_for_zero();
        publish(apps, "function-2", 2);
        wait_until(apps, "the new topic's message has arrived", || {
            ledger(apps).contains_key(&2)
        });
    });
}

fn start<'a>(apps: &'a Apps<'a>) -> Service<'a> {
    let function = Service {
        apps,
        name: "function",
        mode: "shared-deployment",
        min_scale: 0,
    };
    function.deploy(1);
    wait_for_instance(apps, "function-1");
    function.wait_for_response(&invocation("hello"));
    function
}

/// Waits until the shared instance has been replaced for this revision.
fn wait_for_instance(apps: &Apps<'_>, revision: &str) {
    wait_until(apps, &format!("the instance serves {revision}"), || {
        let mut pods = instances(apps, "function").into_iter();
        pods.any(|pod| pod["metadata"]["annotations"]["trilby.dev/knative-revisions"] == revision)
    });
    rolled_out(apps, "deployment/function-shared").unwrap();
    wait_for_terminations(apps.kube);
}

fn invocation(path: &str) -> String {
    format!("{DAPR}/invoke/function/method/{path}")
}

fn publish(apps: &Apps<'_>, topic: &str, number: u64) {
    let url = format!("{DAPR}/publish/broker/{topic}");
    let load = json!({"urls": [url], "body": number.to_string(), "rate": 1, "seconds": 1});
    assert_eq!(load::run(apps, "front", &load)["failed"], 0);
}

/// Schedules a job directly at the shared instance, because the app has no pod that could do it.
fn schedule_job(apps: &Apps<'_>, name: &str) {
    let template = "--output=go-template={{.data.token | base64decode}}";
    let token = apps
        .kube
        .run(&["get", "secret", "function-shared-token", template])
        .unwrap();
    let pod = instances(apps, "function").remove(0);
    let url = format!(
        "http://{}:3500{DAPR}/jobs/{name}",
        pod["status"]["podIP"].as_str().unwrap()
    );
    let mut curl = Command::new("curl");
    curl.args(["--fail-with-body", "--noproxy", "*", "--max-time", "30"]);
    curl.args(["--header", &format!("dapr-api-token: {token}")]);
    output(curl.args(["--json", r#"{"dueTime": "1s", "data": 0}"#, &url])).unwrap();
}
