use std::time::Duration;

use rstest::rstest;
use trilby_placement_core::{Now, Step};
use trilby_runtime::CapturedLog;

use super::*;
use crate::{leader_lease::LeaderLease, shared::test_config};

const STAYING: &str = "10.0.0.1:50002";
const LEAVING: &str = "10.0.0.2:50002";
const STREAM: StreamId = StreamId(2);

/// A namespace in which two hosts serve the actor type `Cart`.
struct Cluster {
    core: Namespace,
    log: TableLog,
    now: Now,
    /// A stream that acknowledges nothing.
    silent: Option<StreamId>,
}

impl Cluster {
    fn new() -> Self {
        let core = Namespace::new(test_config(LeaderLease::unlimited()).settings);
        let mut cluster = Self {
            log: TableLog::if_enabled(&core).unwrap(),
            core,
            now: Now::ZERO,
            silent: None,
        };
        for (stream, name) in [(StreamId(1), STAYING), (STREAM, LEAVING)] {
            let host = host(name, &["Cart"]);
            cluster.handle(Event::Opened { stream, host });
        }
        cluster
    }

    fn handle(&mut self, event: Event) {
        self.log.event(&event);
        let commands = self.core.handle(self.now, event);
        self.execute(commands);
    }

    fn wait(&mut self, time: Duration) {
        self.now += time;
        let commands = self.core.tick(self.now);
        self.execute(commands);
    }

    fn execute(&mut self, commands: Vec<Command>) {
        self.log.commands(&commands, &self.core);
        for command in commands {
            let Command::Send { stream, order } = command else {
                continue;
            };
            let operation = match order.step {
                _ if self.silent == Some(stream) => continue,
                Step::Lock | Step::Renew => Operation::Lock,
                Step::Reset | Step::Update => Operation::Update,
                Step::Unlock => Operation::Unlock,
            };
            let host = Host {
                operation,
                version: Some(order.version),
                ..Host::default()
            };
            self.handle(Event::Received { stream, host });
        }
    }
}

fn host(name: &str, actor_types: &[&str]) -> Host {
    Host {
        name: name.into(),
        id: "cart".into(),
        entities: actor_types.iter().map(ToString::to_string).collect(),
        operation: Operation::Report,
        ..Host::default()
    }
}

fn close(cluster: &mut Cluster) {
    cluster.handle(Event::Closed { stream: STREAM });
}

fn report(cluster: &mut Cluster) {
    let host = host(LEAVING, &["Order"]);
    cluster.handle(Event::Received {
        stream: STREAM,
        host,
    });
}

fn terminate(cluster: &mut Cluster) {
    let addresses = Arc::new([IpAddr::from([10, 0, 0, 2])].into());
    cluster.handle(Event::Terminating { addresses });
}

fn stop(cluster: &mut Cluster) {
    cluster.handle(Event::Lost { stream: STREAM });
    cluster.handle(Event::Gone {
        name: LEAVING.into(),
    });
}

fn hang(cluster: &mut Cluster) {
    cluster.silent = Some(STREAM);
    let host = host(STAYING, &["Cart", "Order"]);
    cluster.handle(Event::Received {
        stream: StreamId(1),
        host,
    });
    cluster.wait(Duration::from_secs(8));
    cluster.wait(Duration::from_mins(2));
}

#[rstest]
#[case(close, Cause::Closed, Some(Cause::Closed))]
#[case(report, Cause::Reported, None)]
#[case(terminate, Cause::Terminating, None)]
#[case(stop, Cause::Gone, Some(Cause::Lost))]
#[case(hang, Cause::Expired, Some(Cause::Unresponsive))]
fn removal_of_a_host_has_its_cause(
    #[case] fault: fn(&mut Cluster),
    #[case] removed: Cause,
    #[case] disconnected: Option<Cause>,
) {
    let log = CapturedLog::start();
    let mut cluster = Cluster::new();
    fault(&mut cluster);

    let lines = log.find_all("removed host from actor type");
    assert_eq!(lines.len(), 1, "{}", log.text());
    assert_eq!(lines[0]["actor_type"], "Cart");
    assert_eq!(lines[0]["host"], LEAVING);
    assert_eq!(lines[0]["reason"], removed.as_str());
    assert_eq!(lines[0]["version"], cluster.core.version());
    let reason = log
        .find("host disconnected")
        .map(|line| line["reason"].clone());
    assert_eq!(reason, disconnected.map(|cause| cause.as_str().into()));
}

#[test]
fn addition_of_a_host_has_its_cause() {
    let log = CapturedLog::start();
    report(&mut Cluster::new());

    let lines = log.find_all("added host to actor type");
    let fields = ["actor_type", "host", "reason"];
    let lines: Vec<_> = lines
        .iter()
        .map(|line| fields.map(|name| line[name].as_str().unwrap()))
        .collect();
    let expected = [
        ["Cart", STAYING, "the host connected"],
        ["Cart", LEAVING, "the host connected"],
        ["Order", LEAVING, "the host changed its actor types"],
    ];
    assert_eq!(lines, expected);
}

#[test]
fn forgets_a_host_that_has_left() {
    let _log = CapturedLog::start();
    let mut cluster = Cluster::new();
    close(&mut cluster);
    assert_eq!(cluster.log.sidecars.len(), 1);
    assert!(cluster.log.causes.is_empty());
}
