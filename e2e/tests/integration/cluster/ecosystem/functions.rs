//! Tests `OpenFunction` functions in three languages on a shared instance. Each passes the events of
//! its triggers on to an output, which is the ledger.

mod controller;

use std::{process::Command, thread};

use rstest::rstest;
use serde_json::json;
use trilby_e2e::Apps;
use trilby_test_process::{output, summary};
use trilby_test_tools::runtimes;

use super::{knative, replicas, wait_until};
use crate::cluster::{
    load::{self, DAPR},
    shared::{broker, ledger},
    stage::{wait_for_terminations, with_apps, workspace},
};
use controller::{Function, Language, Runtime};

#[rstest]
#[case::go(Language::Go)]
#[case::java(Language::Java)]
#[case::javascript(Language::JavaScript)]
#[ignore = "needs the local cluster"]
fn no_event_is_lost_from_the_first_deployment_through_a_new_revision(#[case] language: Language) {
    with_function(language, Runtime::Deployment, |function, publisher| {
        let apps = publisher.apps;
        let wait_for_binding = |revision: u8| {
            let event = format!("\"revision-{revision}\"");
            let received = || apps.kube.call("ledger", "received/data", None).unwrap();
            wait_until(apps, "the binding has an event", || {
                received().contains(&event)
            });
        };
        publisher.publish(20);
        function.deploy(1);
        publisher.wait_for_all();
        wait_for_binding(1);

        publisher.publish_during(|| {
            function.deploy(2);
            wait_for_binding(2);
        });
        publisher.wait_for_all();

        // KEDA would scale the Deployment on the length of the stream.
        function.scale(0);
        wait_for_terminations(apps.kube);
        publisher.publish(20);
        function.scale(1);
        publisher.wait_for_all();
    });
}

#[rstest]
#[case::go(Language::Go)]
#[case::javascript(Language::JavaScript)]
#[ignore = "needs the local cluster"]
fn messages_start_a_function_on_knative(#[case] language: Language) {
    with_function(language, Runtime::Knative, |function, publisher| {
        let apps = publisher.apps;
        let wait_for_zero = || {
            wait_until(apps, "the function has no pod", || {
                replicas(apps, "function") == 0
            });
        };
        knative::install::knative(apps.kube);
        function.deploy(1);
        publisher.publish(1);
        publisher.wait_for_all();

        wait_for_zero();
        publisher.publish(200);
        publisher.wait_for_all();

        publisher.publish_during(|| function.deploy(2));
        publisher.wait_for_all();

        wait_for_zero();
        publisher.publish(1);
        publisher.wait_for_all();
        wait_for_zero();
    });
}

fn with_function(
    language: Language,
    runtime: Runtime,
    test: impl FnOnce(&Function<'_>, &mut Publisher<'_>),
) {
    runtimes::check_java().unwrap();
    let folder = workspace().join(".cache/functions");
    let mut install = Command::new(workspace().join("e2e/functions/install.sh"));
    output(install.arg(&folder).arg(runtimes::node().unwrap())).unwrap();
    with_apps(|_, apps| {
        broker(apps);
        let mut publisher = Publisher {
            apps,
            batches: 0,
            published: 0,
        };
        test(
            &Function::create(apps, language, runtime, &folder),
            &mut publisher,
        );
        let repeated = ledger(apps).values().filter(|count| **count > 1).count();
        let total = publisher.published;
        summary::outcome(format!(
            "{language:?} on {runtime:?}: 0 of {total} messages lost, {repeated} repeated."
        ));
    });
}

/// Publishes messages with distinct numbers to the function's topic.
struct Publisher<'a> {
    apps: &'a Apps<'a>,
    batches: u32,
    published: u64,
}

impl Publisher<'_> {
    /// Publishes this number of messages within one second.
    fn publish(&mut self, messages: u32) {
        self.batches += 1;
        let load = json!({
            "urls": [format!("{DAPR}/publish/broker/orders")],
            "body": format!("{}000#", self.batches), "rate": messages, "seconds": 1,
        });
        let outcome = load::run(self.apps, "front", &load);
        assert_eq!(outcome["failed"], 0, "{outcome}");
        self.published += outcome["calls"].as_u64().unwrap();
    }

    fn publish_during(&mut self, work: impl FnOnce() + Send) {
        thread::scope(|scope| {
            let work = scope.spawn(work);
            while !work.is_finished() {
                self.publish(10);
            }
        });
    }

    fn wait_for_all(&self) {
        let what = format!("{} messages have arrived", self.published);
        wait_until(self.apps, &what, || {
            ledger(self.apps).len() as u64 == self.published
        });
    }
}
