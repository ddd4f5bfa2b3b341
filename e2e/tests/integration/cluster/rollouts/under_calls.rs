//! Tests a rollout to twelve apps that use invocation, actors, pub/sub and workflows.

use std::{thread, time::Instant};

use serde_json::json;
use trilby_e2e::{Apps, load::Outcome, modes::TestApp, rollout};
use trilby_test_process::until;

use super::{cli, next_image, opt_out_front, wait_for_phase};
use crate::cluster::{
    late::DISCOVERY_TIMEOUT,
    load::{self, DAPR},
    shared::{SHARED, broker_with_timeout, ledger, workflows},
    stage::with_exclusive_cluster,
};

const PLAIN: [&str; 7] = ["a", "b", "c", "d", "e", "f", "g"];
const ACTOR_HOSTS: [&str; 3] = ["cart", "order", "stock"];
const ON_INSTANCE: &str = "function";
/// Number of messages that are published in each batch.
const MESSAGES: u64 = 10;

#[test]
#[ignore = "needs the local cluster"]
fn no_call_message_or_workflow_is_lost() {
    let next = next_image();
    with_exclusive_cluster(|install, apps| {
        install.up_with(&[rollout::SHUTDOWN_DELAY]).unwrap();
        start_apps(apps);
        let started = Instant::now();
        let mut calls = Outcome::default();
        let mut batches = 0;
        thread::scope(|scope| {
            let upgrade = scope.spawn(|| {
                rollout::start(install, &next, &[]).unwrap();
                println!("{}", cli(apps, &["plan"]).unwrap());
                wait_for_phase(apps, "Complete");
            });
            while !upgrade.is_finished() {
                send_batch(apps, batches, &mut calls);
                batches += 1;
            }
        });
        println!("{}", cli(apps, &["status"]).unwrap());
        println!("{:.0?}: {calls}; {batches} workflows", started.elapsed());
        workflows::wait_until_completed(apps, 0..batches);
        let published = usize::try_from(u64::from(batches) * MESSAGES).unwrap();
        let has_all = || Ok((ledger(apps).len() == published).then_some(()));
        until("all messages have arrived", DISCOVERY_TIMEOUT, has_all).unwrap();
        assert_eq!(calls.failed, 0, "{calls:?}");
        let mut outdated = rollout::images(apps, "app!=front").unwrap();
        outdated.retain(|image| *image != next);
        assert_eq!(outdated, [""; 0]);
    });
}

fn start_apps(apps: &Apps<'_>) {
    broker_with_timeout(apps, "5s");
    opt_out_front(apps);
    let names = || {
        PLAIN
            .into_iter()
            .chain(ACTOR_HOSTS)
            .chain([workflows::APP, ON_INSTANCE])
    };
    for name in names() {
        let mode = if name == ON_INSTANCE {
            SHARED
        } else {
            Some("sidecar")
        };
        let app = TestApp {
            replicas: 2,
            grace_period: 30,
            actors: ACTOR_HOSTS.contains(&name),
            workflows: name == workflows::APP,
            ..TestApp::new(name, mode)
        };
        app.up(apps).unwrap();
    }
    for name in names() {
        let path = format!("call/{name}/hello");
        load::wait_for_response(apps, "front", &path, DISCOVERY_TIMEOUT);
    }
}

/// Makes `front` call each app and actor type, publish messages, and start one workflow.
fn send_batch(apps: &Apps<'_>, batch: u32, calls: &mut Outcome) {
    let invoked = PLAIN.into_iter().chain([ON_INSTANCE]);
    let invocations = invoked.map(|app| format!("{DAPR}/invoke/{app}/method/hello"));
    let actors = ACTOR_HOSTS.map(|kind| format!("{DAPR}/actors/{kind}/{}/method/visit", batch % 8));
    let urls: Vec<String> = invocations.chain(actors).collect();
    let topics = PLAIN.map(|topic| format!("{DAPR}/publish/broker/{topic}"));
    let workflow = format!(
        "{DAPR}/invoke/{}/method/api/workflows/dapr/trip/start?instanceID=trip-{batch}",
        workflows::APP
    );
    for load in [
        json!({"urls": urls, "body": "1", "rate": 22, "seconds": 2}),
        json!({"urls": topics, "body": format!("{}#", batch + 1), "rate": MESSAGES, "seconds": 1}),
        json!({"urls": [workflow], "body": "2", "rate": 1, "seconds": 1}),
    ] {
        calls.add(Instant::now(), &load::run(apps, "front", &load));
    }
}
