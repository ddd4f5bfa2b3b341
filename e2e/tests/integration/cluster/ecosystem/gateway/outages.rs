//! Delivers events to a process behind NAT while each part of the path fails in turn.

use std::{
    collections::{BTreeMap, BTreeSet},
    thread::{self, sleep},
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use trilby_e2e::{Apps, hosted::Background, steps::post};
use trilby_test_process::{output, summary};

use super::{Laptop, install::NAMESPACE, with_gateway};
use crate::cluster::{
    ecosystem::wait_until,
    keys::{PROGRAMS, create_key},
    load::{self, DAPR},
};

const BATCHES: usize = 25;
const BATCH_SECONDS: usize = 5;
const RATE: usize = 80;

const RESOURCES: &str = "
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: orders}
spec: {pubsubname: broker, topic: orders, routes: {default: /events}}
scopes: [orders]
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: ticks}
spec:
  type: bindings.cron
  version: v1
  metadata: [{name: schedule, value: '@every 2s'}]
scopes: [orders]
";

struct Client<'a> {
    laptop: &'a Laptop,
    key: BTreeMap<String, String>,
}

#[test]
#[ignore = "needs the local cluster"]
fn no_event_is_lost_when_client_instance_gateway_and_network_fail() {
    with_gateway(&["orders"], |apps, laptop| {
        apps.kube.apply(RESOURCES).unwrap();
        let key = create_key(
            apps,
            "laptop",
            "--app-id orders --receive http --actor-types local",
        );
        let client = Client { laptop, key };
        // The app runs apart from the client, so that its record of events outlives the client.
        let mut app = laptop.command(PROGRAMS.join("testapp"), &BTreeMap::new());
        let _app =
            Background::start(app.args(["--hostname=laptop", "--actor-type=local"])).unwrap();
        let first = client.connect();
        assert_receives_every_kind_of_call(apps, &client);
        let second = thread::scope(|scope| {
            scope.spawn(|| publish(apps));
            cut_in_turn(apps, &client, first)
        });
        let total = BATCHES * BATCH_SECONDS * RATE;
        let distinct = || client.events().into_iter().collect::<BTreeSet<_>>().len();
        wait_until(apps, "all events have arrived", || distinct() == total);
        let duplicates = client.events().len() - total;
        println!("{}", second.output());
        summary::outcome(format!(
            "Outages: {total} events, none lost, {duplicates} repeated."
        ));
    });
}

/// An actor type and a binding need daprd to ask the app at startup, so this also covers that.
fn assert_receives_every_kind_of_call(apps: &Apps<'_>, client: &Client<'_>) {
    let has = |text: &str| client.app("received").contains(text);
    let responds = |path: &str| {
        let outcome = load::call(apps, "front", &[format!("{DAPR}/{path}")], 1, 1);
        outcome["failed"] == 0
    };
    wait_until(apps, "an invocation arrives", || {
        responds("invoke/orders/method/hello")
    });
    wait_until(apps, "an actor call arrives", || {
        responds("actors/local/7/method/increment")
    });
    wait_until(apps, "a binding event arrives", || has(" UTC"));
    post(
        apps,
        "front",
        &format!("{DAPR}/publish/broker/orders"),
        &json!("first"),
    )
    .unwrap();
    wait_until(apps, "a message arrives", || has(r#""data":"first""#));
    let mut schedule = client.laptop.command("curl", &client.key);
    schedule.args([
        "--fail",
        "--json",
        r#"{"dueTime": "1s", "data": {"a": "b"}}"#,
        "--header",
    ]);
    schedule.arg(format!("dapr-api-token: {}", client.key["DAPR_API_TOKEN"]));
    output(schedule.arg(format!(
        "{}/v1.0-alpha1/jobs/once",
        client.key["DAPR_HTTP_ENDPOINT"]
    )))
    .unwrap();
    wait_until(apps, "a job arrives", || has(r#""job":"once""#));
}

fn publish(apps: &Apps<'_>) {
    for batch in 0..BATCHES {
        let urls = [format!("{DAPR}/publish/broker/orders")];
        let body = format!(r#""event-{batch}-#""#);
        let load = json!({"urls": urls, "body": body, "rate": RATE, "seconds": BATCH_SECONDS});
        let outcome = load::run(apps, "front", &load);
        assert_eq!(outcome["failed"], 0, "{outcome}");
    }
}

/// Causes the failures, and returns the client that runs at the end.
fn cut_in_turn(apps: &Apps<'_>, client: &Client<'_>, first: Background) -> Background {
    let recover = |name: &str| {
        let before = client.events().len();
        let started = Instant::now();
        wait_until(apps, &format!("events arrive after {name}"), || {
            client.events().len() > before + RATE
        });
        println!(
            "events arrived again {:.1?} after {name}",
            started.elapsed()
        );
        sleep(Duration::from_secs(5));
    };
    recover("the start");
    first.kill();
    sleep(Duration::from_secs(3));
    let second = client.connect();
    recover("the client was restarted");
    for (kube, selector) in [
        (apps.kube, "trilby.dev/instance=orders"),
        (&apps.kube.in_namespace(NAMESPACE), "app=traefik"),
    ] {
        kube.run(&["delete", "pods", "--selector", selector, "--grace-period=1"])
            .unwrap();
        recover(&format!("the pod with {selector} was killed"));
    }
    // This is longer than the 15 s after which both ends give up on a tunnel.
    Laptop::while_offline(|| sleep(Duration::from_secs(20)));
    recover("the network came back");
    second
}

impl Client<'_> {
    fn connect(&self) -> Background {
        let mut connect = self.laptop.command(PROGRAMS.join("trilby"), &self.key);
        let client =
            Background::start(connect.args(["connect", "orders", "--app-port=3000"])).unwrap();
        client.wait_for("connected to pod").unwrap();
        client
    }

    fn app(&self, path: &str) -> String {
        self.laptop
            .get(&self.key, &format!("http://localhost:3000/{path}"))
            .1
    }

    /// Returns the numbered events that the app has received, including duplicates.
    fn events(&self) -> Vec<String> {
        let data: Vec<Value> = serde_json::from_str(&self.app("received/data")).unwrap();
        let texts = data.iter().filter_map(Value::as_str);
        texts
            .filter(|text| text.starts_with("event-"))
            .map(str::to_owned)
            .collect()
    }
}
