//! Tests the console's rates, outages, workflows and jobs with real sidecars.

use std::{thread, time::Instant};

use serde_json::{Value, json};
use trilby_e2e::{
    Apps,
    console::{Console, operate_workflow, row},
    modes::{TestApp, rolled_out},
    steps::post,
};

use crate::cluster::{
    keys::cli,
    load::{self, DAPR},
    shared::{SHARED, broker_with_timeout},
    stage::with_apps,
};

/// Together with `front` and `back`, these are ten apps.
const TARGETS: [&str; 8] = [
    "cart", "catalog", "invoices", "mail", "orders", "payments", "search", "stock",
];
/// Calls per second. They are spread evenly over the targets and the state store.
const RATE: u32 = 45;
const LOAD_SECONDS: u64 = 100;

#[test]
#[ignore = "needs the local cluster"]
fn overview_shows_the_rate_and_two_outages() {
    with_apps(|_, apps| {
        broker_with_timeout(apps, "60s");
        for name in TARGETS {
            TestApp::new(name, Some("sidecar")).apply(apps).unwrap();
        }
        for name in TARGETS {
            rolled_out(apps, &format!("deployment/{name}")).unwrap();
        }
        let console = Console::start(&mut cli(apps).command("console")).unwrap();
        let mut urls = TARGETS
            .map(|app| format!("{DAPR}/invoke/{app}/method/hello"))
            .to_vec();
        urls.push(format!("{DAPR}/state/statestore/a"));
        thread::scope(|scope| {
            // A request through the API server's proxy must end within a minute.
            scope.spawn(|| {
                [(); 2].map(|()| load::call(apps, "front", &urls, RATE, LOAD_SECONDS / 2))
            });
            assert_rate_matches(&console);
            assert_outages_appear(apps, &console);
        });
    });
}

fn assert_rate_matches(console: &Console) {
    let rate = |page: &Value, age: usize| page["history"][age]["callsPerSecond"].as_f64();
    // The first round with calls can include time before the load started.
    let page = console
        .wait_for("", |page| rate(page, 2).is_some_and(|rate| rate > 0.0))
        .unwrap();
    assert_eq!(page["notes"][0], "All running apps are healthy.", "{page}");
    for shown in [0, 1].map(|age| rate(&page, age).unwrap()) {
        println!("the overview shows {shown:.2} of {RATE} calls per second");
        assert!((shown / f64::from(RATE) - 1.0).abs() < 0.05, "{page}");
    }
}

/// Neither outage makes a pod unready, and daprd's invocation metrics do not count the first one.
fn assert_outages_appear(apps: &Apps<'_>, console: &Console) {
    let started = Instant::now();
    apps.kube
        .run(&["scale", "deployment/payments", "--replicas=0"])
        .unwrap();
    apps.kube
        .run(&["delete", "pod", "ledger", "--grace-period=1"])
        .unwrap();
    let publish = json!({"urls": [format!("{DAPR}/publish/broker/mail")], "body": "1", "rate": 5, "seconds": 5});
    load::run(apps, "back", &publish);
    let has = |page: &Value, app, text| {
        let problem = row(&page["unhealthyApps"], "app", app)["problem"].as_str();
        problem.is_some_and(|problem| problem.contains(text))
    };
    let shows_both = |page: &Value| {
        has(page, "front", "front to payments fail") && has(page, "mail", "from broker/mail")
    };
    console.wait_for("", shows_both).unwrap();
    println!(
        "the overview shows both outages after {:.0?}",
        started.elapsed()
    );
}

#[test]
#[ignore = "needs the local cluster"]
fn shows_the_pods_and_logs_of_an_app_on_a_shared_instance() {
    with_apps(|_, apps| {
        TestApp::new("visible", SHARED).up(apps).unwrap();
        let console = Console::start(&mut cli(apps).command("console")).unwrap();
        let path = format!("apps/{}/visible", apps.kube.namespace());
        let wait_for = |health: &str, ready: &str| {
            let shows = |page: &Value| {
                let shown = ["health", "readyPods", "mode"].map(|name| &page["summary"][name]);
                shown == [health, ready, "shared-deployment"]
            };
            console.wait_for(&path, shows).unwrap();
        };
        wait_for("Healthy", "1 of 1");
        for container in ["trilby-relay", "proxy", "daprd"] {
            let logs = format!("{path}/logs?container={container}");
            let has_lines = |page: &Value| page["recentLogs"][0].is_object();
            console.wait_for(&logs, has_lines).unwrap();
        }

        let change = |spec: Value| {
            let body = json!({"spec": spec}).to_string();
            let args = ["patch", "deployment/visible", "--patch", &body];
            apps.kube.run(&args).unwrap();
        };
        change(json!({"replicas": 0}));
        wait_for("No pods", "0 of 0");
        let annotations = json!({"dapr.io/app-port": "3002"});
        change(json!({"replicas": 1, "template": {"metadata": {"annotations": annotations}}}));
        wait_for("Down", "0 of 1");
        let reason = format!("{path}/logs?q=does+not+listen");
        let has_reason = |page: &Value| page["recentLogs"][0]["container"] == "trilby-relay";
        console.wait_for(&reason, has_reason).unwrap();
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn workflows_and_jobs_are_reached_by_port_forwarding() {
    with_apps(|_, apps| {
        broker_with_timeout(apps, "60s");
        let mut trilby = std::process::Command::new(crate::cluster::keys::PROGRAMS.join("trilby"));
        trilby
            .arg("console")
            .envs(apps.kube.kubeconfig().map(|path| ("KUBECONFIG", path)));
        let console = Console::start(&mut trilby).unwrap();
        let namespace = apps.kube.namespace();
        for (name, mode) in [("tours", Some("sidecar")), ("trips", SHARED)] {
            let app = TestApp {
                workflows: true,
                ..TestApp::new(name, mode)
            };
            app.up(apps).unwrap();
            let start = format!("{DAPR}/workflows/dapr/trip/start?instanceID=trip");
            post(apps, name, &start, &json!(3600)).unwrap();
            operate_workflow(
                &console,
                &format!("apps/{namespace}/{name}/workflows"),
                "trip",
            )
            .unwrap();
        }
        let job = json!({"dueTime": "2100-01-01T00:00:00Z", "data": "x"});
        post(apps, "front", "/v1.0-alpha1/jobs/later", &job).unwrap();
        let expected = json!([{"name": "later", "appOrActorType": "front", "kind": "Jobs",
            "state": "Scheduled", "nextDue": "2100-01-01T00:00:00Z", "failedAttempts": 0}]);
        let path = format!("jobs/{namespace}?q=later");
        console
            .wait_for(&path, |page| {
                page["jobs"] == expected && page["notes"] == json!([])
            })
            .unwrap();
    });
}
