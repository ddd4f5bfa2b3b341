//! Detects an actor that is active on two hosts at the same time.
//!
//! Each host calls the actors through its own sidecar, so a host that is cut off keeps calling the
//! actors that it still runs. The test app responds with its host, the number of calls since the
//! activation, and the time. All simulated hosts share one clock.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    time::Duration,
};

use trilby_test_process::{LeaderTerms, until};

use super::{
    SLIM, app_host,
    machine::{DEADLINE, run_isolated},
    network,
};

/// A shell script that keeps calling the actors, and prints the lines for [`Visits::parse`]. The first
/// `echo` terminates a line that a power cut has interrupted.
pub(super) const VISIT: &str = r#"
echo
while sleep 1; do
    curl --silent --fail --max-time 1 --header "dapr-api-token: $DAPR_API_TOKEN" \
        --write-out ' %{url}\n' 'http://127.0.0.1:3500/v1.0/actors/counter/[1-16]/method/visit' || true
done
"#;

/// The successful calls of each actor, sorted by time.
pub(super) struct Visits(BTreeMap<String, BTreeSet<Visit>>);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Visit {
    time: Duration,
    host: String,
    count: u64,
}

// === impl Visits ===

impl Visits {
    /// Parses the output of [`VISIT`] on each host, and skips the calls that failed.
    pub(super) fn parse(outputs: &[String]) -> Self {
        let parse = |line: &str| {
            let fields: Vec<_> = line.split(' ').collect();
            let [host, count, micros, url] = fields[..] else {
                return None;
            };
            let visit = Visit {
                time: Duration::from_micros(micros.parse().ok()?),
                host: host.to_owned(),
                count: count.parse().ok()?,
            };
            let actor = url.strip_suffix("/method/visit")?.rsplit('/').next()?;
            Some((actor.to_owned(), visit))
        };
        let mut actors: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        let lines = outputs.iter().flat_map(|output| output.lines());
        for (actor, visit) in lines.filter_map(parse) {
            actors.entry(actor).or_default().insert(visit);
        }
        Self(actors)
    }

    pub(super) fn count(&self) -> usize {
        self.0.values().map(BTreeSet::len).sum()
    }

    /// Returns the hosts that have handled the latest call of an actor.
    pub(super) fn current_hosts(&self) -> BTreeSet<&str> {
        let latest = self.0.values().filter_map(BTreeSet::last);
        latest.map(|visit| &*visit.host).collect()
    }

    /// Describes an activation that has handled a call after a later activation of the same actor.
    pub(super) fn double_activation(&self) -> Option<String> {
        self.0.iter().find_map(|(actor, visits)| {
            let ((first, _), (second, _), overlap) = activations(visits).overlap()?;
            Some(format!(
                "actor {actor} was active on both {first} and {second} for {overlap:.1?}"
            ))
        })
    }
}

/// Identifies each activation by its host and its first call. A gap in the counts also starts a new
/// activation, because the lost responses could hide a deactivation.
fn activations(visits: &BTreeSet<Visit>) -> LeaderTerms<(&str, Duration)> {
    let mut terms = LeaderTerms::default();
    let mut latest: BTreeMap<&str, (u64, Duration)> = BTreeMap::new();
    for Visit { time, host, count } in visits {
        let start = match latest.get(host.as_str()) {
            Some(&(previous, start)) if previous + 1 == *count => start,
            _ => *time,
        };
        latest.insert(host.as_str(), (*count, start));
        terms.record((host.as_str(), start), *time);
    }
    terms
}

/// Shows that the check can fail. Without a lease, a sidecar that is cut off keeps running its actors
/// after placement has moved them.
#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn detects_double_activation_without_leases() {
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    network::create();
    let _server = host.server_with("daprd-version: 1.17.0\nunreachable-host-timeout: 5s");
    let script = format!("({VISIT}) >visits &{}", app_host::RUN_SIDECAR);
    let [_vm4, vm5] = [0, 1].map(|index| app_host::boot(&host, index, &script));
    let visits = || {
        let read = |name| fs::read_to_string(host.home().join(name).join("visits"));
        Visits::parse(&app_host::NAMES.map(|name| read(name).unwrap_or_default()))
    };
    let are_spread = || Ok((visits().current_hosts().len() == 2).then_some(()));
    until("both hosts run actors", DEADLINE, are_spread).unwrap();
    assert_eq!(visits().double_activation(), None);
    network::set_link(&vm5, false);
    let is_detected = || Ok(visits().double_activation());
    let finding = until("an actor is active twice", DEADLINE, is_detected).unwrap();
    assert!(finding.contains("both vm5 and vm4"), "{finding}");
}
