//! Tests that the state in one daprd's memory works with several replicas of an instance.

use std::{
    collections::BTreeSet,
    io::{BufRead, BufReader, Write},
    net::TcpStream,
    thread,
    time::Duration,
};

use serde_json::{Value, json};
use trilby_e2e::{
    Apps,
    modes::{TestApp, rolled_out},
    pod,
};

use super::{SHARED, broker, instance, live, restart, wait_until};
use crate::cluster::{
    load::{self, DAPR},
    stage::{with_front, with_resources},
};

const TIMEOUT: Duration = Duration::from_mins(2);
const ACTORS: usize = 12;
const STATELESS_BLOCKS: &str = include_str!("../../../../manifests/stateless-blocks.yaml");

fn start(apps: &Apps<'_>, replicas: u8) {
    broker(apps);
    instance(apps, "spread", &json!({"replicas": replicas}));
    let app = TestApp {
        replicas: 2,
        actors: true,
        ..TestApp::new("spread", SHARED)
    };
    app.up(apps).unwrap();
    load::wait_for_response(apps, "front", "api/actors/spread/0/method/save", TIMEOUT);
}

/// Returns the payloads that the app's pods have received.
fn received(apps: &Apps<'_>) -> Vec<Value> {
    let data = apps.kube.call("ledger", "received/data", None).unwrap();
    serde_json::from_str(&data).unwrap()
}

#[test]
#[ignore = "needs the local cluster"]
fn actors_save_their_state_also_while_the_instance_restarts() {
    with_front(|_, apps| {
        start(apps, 3);
        let url = |actor| format!("{DAPR}/actors/spread/{actor}/method/save");
        let urls: Vec<_> = (0..ACTORS).map(url).collect();
        let outcome = load::call(apps, "front", &urls, 50, 4);
        assert_eq!(outcome["failed"], 0, "{outcome}");
        let outcome = load::while_calling(apps, &urls, 25, || {
            restart(apps, "deployment/spread-shared");
        });
        println!("{} calls during the restart", outcome.calls);
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn timers_fire_with_their_callback_until_they_are_deleted() {
    with_front(|_, apps| {
        start(apps, 2);
        let front = pod(apps.kube, "front").unwrap();
        let host = pod(apps.kube, "spread").unwrap();
        let call = |actor: usize, method: &str| {
            let path = format!("api/actors/spread/{actor}/method/{method}");
            apps.kube.call(&front, &path, None).unwrap();
        };
        // Half of the timers are created outside a turn, for actors that are not active.
        for actor in 0..ACTORS {
            if actor % 2 == 0 {
                call(actor, "start-timer");
            } else {
                let path = format!("api/actors/spread/{actor}/timers/tick");
                let timer = r#"{"period": "1s", "callback": "tick"}"#;
                apps.kube.call(&host, &path, Some(timer)).unwrap();
            }
        }
        wait_until(apps, "every timer has fired", || {
            let fired = received(apps);
            assert!(
                fired.iter().all(|timer| timer["callback"] == "tick"),
                "{fired:?}"
            );
            let actors = fired.iter().map(|timer| timer["actor"].to_string());
            actors.collect::<BTreeSet<_>>().len() == ACTORS
        });
        (0..ACTORS).for_each(|actor| call(actor, "stop-timer"));
        let fired = received(apps).len();
        // Only time shows that a timer no longer fires.
        thread::sleep(Duration::from_secs(3));
        assert_eq!(received(apps).len(), fired);
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn configuration_updates_reach_their_subscriber_also_after_the_instance_restarts() {
    with_front(|_, apps| {
        let store = json!({"apiVersion": "dapr.io/v1alpha1", "kind": "Component",
            "metadata": {"name": "settings"}, "scopes": ["spread"],
            "spec": {"type": "configuration.redis", "version": "v1",
                "metadata": [{"name": "redisHost", "value": "redis:6379"}]}});
        apps.kube.apply(&store.to_string()).unwrap();
        start(apps, 2);
        let pods = live(apps, "app=spread");
        let subscriber = pods[0]["metadata"]["name"].as_str().unwrap();
        let call = |path: &str| {
            let path = format!("api/configuration/settings/{path}");
            let response = apps.kube.call(subscriber, &path, None).unwrap();
            serde_json::from_str::<Value>(&response).unwrap()
        };
        let id = call("subscribe?key=color")["id"].take();
        for value in ["red", "green", "blue", "black"] {
            if value == "blue" {
                restart(apps, "deployment/spread-shared");
            }
            set_color(apps, value);
            let is_update = |data: &Value| data["update"]["items"]["color"]["value"] == value;
            wait_until(apps, "the update arrives", || {
                received(apps).iter().any(is_update)
            });
        }
        let updates = received(apps);
        assert_eq!(updates.len(), 4, "{updates:?}");
        for update in updates {
            assert_eq!(update["pod"], subscriber);
            assert_eq!(update["update"]["id"], id);
        }
        let cancellation = format!("{}/unsubscribe", id.as_str().unwrap());
        assert_eq!(call(&cancellation)["ok"], true);
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn locks_conversations_and_mounted_files_work() {
    with_resources(|_, apps| {
        let app = TestApp {
            replicas: 0,
            ..TestApp::new("spread", SHARED)
        };
        app.apply(apps).unwrap();
        let template = json!({
            "metadata": {"annotations": {"dapr.io/volume-mounts": "files:/files,texts:/texts"}},
            "spec": {"volumes": [
                {"name": "files", "secret": {"secretName": "files"}},
                {"name": "texts", "configMap": {"name": "texts"}},
            ]},
        });
        let patch = json!({"spec": {"replicas": 1, "template": template}});
        let patch = format!("--patch={patch}");
        apps.kube
            .run(&["patch", "deployment/spread", &patch])
            .unwrap();
        apps.kube.apply(STATELESS_BLOCKS).unwrap();
        rolled_out(apps, "deployment/spread-shared").unwrap();
        load::wait_for_response(apps, "spread", "api/secrets/file/color", TIMEOUT);
        load::wait_for_response(apps, "spread", "api/secrets/text/size", TIMEOUT);

        let count = |path: &str, body: Value, expected: &str| {
            let urls = [format!("/v1.0-alpha1/{path}")];
            let calls = json!({"urls": urls, "body": body.to_string(), "rate": 5, "seconds": 1, "keep": true});
            let outcome = load::run(apps, "spread", &calls);
            assert_eq!(outcome["failed"], 0, "{outcome}");
            outcome["answers"].to_string().matches(expected).count()
        };
        let lock = json!({"resourceId": "stock", "lockOwner": "owner-#", "expiryInSeconds": 60});
        assert_eq!(count("lock/locks", lock, "true"), 1);
        let prompt = json!({"inputs": [{"content": "hello"}]});
        assert_eq!(count("conversation/echo/converse", prompt, "hello"), 5);
    });
}

/// Writes to Redis from the test's host, because the image of Redis has no client.
fn set_color(apps: &Apps<'_>, value: &str) {
    let redis = live(apps, "app=redis").remove(0);
    let address = (redis["status"]["podIP"].as_str().unwrap(), 6379);
    let mut connection = TcpStream::connect(address).unwrap();
    connection.set_read_timeout(Some(TIMEOUT)).unwrap();
    write!(connection, "SET color {value}\r\n").unwrap();
    let response = BufReader::new(connection).lines().next().unwrap();
    assert_eq!(response.unwrap(), "+OK");
}
