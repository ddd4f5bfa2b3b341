//! Tests rolling restarts in simulated time. The tests use in-memory sidecars that behave like
//! daprd.

use std::net::Ipv4Addr;

use rstest::rstest;

use super::*;

const STEP: Duration = Duration::from_millis(250);

/// How long a sidecar is unavailable after a notification. `None` if it does not restart.
type Restart = Option<Duration>;

const DIES: Restart = Some(Duration::MAX);
const STAYS: Restart = None;

#[derive(Debug)]
struct Sidecar {
    address: SocketAddr,
    restart: Restart,
    /// When the sidecar reconnects. `None` while it is serving.
    back: Option<Duration>,
    /// Number of the newest change that the sidecar has applied.
    known: usize,
    notified: usize,
}

/// The result of a simulation.
#[derive(Debug, Default)]
struct Outcome {
    /// Maximum number of sidecars that were unavailable at the same time.
    max_unavailable: usize,
    /// Time of the last notification.
    ended: Duration,
    /// Number of notifications that each sidecar received.
    notified: Vec<usize>,
}

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Simulates one app whose sidecars are spread over `count` operators. `changes` holds the time of
/// each resource change.
fn run(count: usize, restarts: &[Restart], changes: &[Duration]) -> Outcome {
    let mut operators: Vec<Replicas> = (0..count).map(|_| Replicas::default()).collect();
    let mut sidecars: Vec<Sidecar> = restarts.iter().zip(1..).map(sidecar).collect();
    for (number, sidecar) in sidecars.iter().enumerate() {
        operators[number % count].open(sidecar.address, Duration::ZERO);
    }
    let mut outcome = Outcome::default();
    let mut now = Duration::ZERO;
    while now < seconds(3600) {
        now += STEP;
        let newest = changes.iter().filter(|at| **at <= now).count();
        for (number, sidecar) in sidecars.iter_mut().enumerate() {
            let index = number % count;
            let may_notify = TimeSlot { index, count }.may_notify(now);
            if sidecar.step(&mut operators[index], newest, now, may_notify) {
                outcome.ended = now;
            }
        }
        let away = sidecars
            .iter()
            .filter(|sidecar| sidecar.back.is_some())
            .count();
        outcome.max_unavailable = outcome.max_unavailable.max(away);
    }
    assert!(
        sidecars
            .iter()
            .all(|sidecar| sidecar.known == changes.len())
    );
    outcome.notified = sidecars.iter().map(|sidecar| sidecar.notified).collect();
    outcome
}

fn sidecar((restart, number): (&Restart, u32)) -> Sidecar {
    Sidecar {
        address: (Ipv4Addr::from(number), 1).into(),
        restart: *restart,
        back: None,
        known: 0,
        notified: 0,
    }
}

impl Sidecar {
    /// Advances the sidecar by one step. Returns true if it was notified.
    fn step(
        &mut self,
        replicas: &mut Replicas,
        newest: usize,
        now: Duration,
        may_notify: bool,
    ) -> bool {
        if let Some(back) = self.back {
            if now >= back {
                // A starting sidecar reads all resources and then opens its streams.
                self.back = None;
                self.known = newest;
                self.address.set_port(self.address.port() + 1);
                replicas.open(self.address, now);
            }
            return false;
        }
        let has_fresh_change = self.known < newest && may_notify;
        if !has_fresh_change || !replicas.may_restart(self.address, now, false) {
            return false;
        }
        self.known = newest;
        self.notified += 1;
        if let Some(restart) = self.restart {
            replicas.close(self.address);
            self.back = Some(now.saturating_add(restart));
        }
        true
    }
}

#[rstest]
#[case(1, 1, 1, 2)]
#[case(1, 2, 1, 20)]
#[case(1, 3, 1, 35)]
#[case(1, 7, 1, 90)]
#[case(1, 8, 2, 50)]
#[case(1, 100, 25, 50)]
#[case(2, 2, 1, 45)]
#[case(3, 3, 1, 60)]
#[case(3, 9, 1, 150)]
#[case(3, 100, 8, 250)]
fn a_change_reaches_all_replicas_in_turn(
    #[case] operators: usize,
    #[case] replicas: usize,
    #[case] max_concurrent: usize,
    #[case] within: u64,
) {
    let outcome = run(operators, &vec![Some(seconds(3)); replicas], &[seconds(5)]);
    assert_eq!(outcome.max_unavailable, max_concurrent);
    assert!(outcome.ended <= seconds(5 + within), "{outcome:?}");
    assert_eq!(outcome.notified, vec![1; replicas]);
}

/// Checks that changes in quick succession cause only one restart. A restarted sidecar reads all
/// changes made in the meantime. If a sidecar does not restart because it ignores or already has a
/// change, it soon receives the next change.
#[rstest]
#[case::applied_together(&[Some(seconds(2)); 3], &[0, 200, 700], 1, 30)]
#[case::during_a_restart(&[Some(seconds(4)); 2], &[5_000, 8_000], 1, 30)]
#[case::stays(&[STAYS], &[5_000, 6_000, 30_000], 2, 32)]
fn changes_are_batched(
    #[case] restarts: &[Restart],
    #[case] changes: &[u64],
    #[case] notified: usize,
    #[case] end: u64,
) {
    let changes: Vec<Duration> = changes.iter().copied().map(Duration::from_millis).collect();
    let outcome = run(1, restarts, &changes);
    assert_eq!(outcome.notified, vec![notified; restarts.len()]);
    assert!(outcome.ended < seconds(end), "{outcome:?}");
}

#[rstest]
fn waiting_for_a_replica_times_out(#[values(DIES, STAYS, Some(seconds(600)))] other: Restart) {
    let quick = Some(seconds(2));
    let outcome = run(1, &[other, quick, quick], &[seconds(5)]);
    let deadline = seconds(5) + RESTART_TIMEOUT + seconds(20);
    assert!(outcome.ended < deadline, "{outcome:?}");
}

#[test]
fn replica_removed_from_dns_gets_longer_settle_time() {
    let [quick, slow] = [4, 8].map(|away| run(1, &[Some(seconds(away)); 2], &[seconds(5)]));
    assert!(slow.ended > quick.ended + seconds(20), "{slow:?}");
}

#[test]
fn reconnecting_replica_reports_its_notification_time() {
    let mut replicas = Replicas::default();
    let address = |port: u16| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    assert_eq!(replicas.open(address(1), seconds(0)), None);
    assert!(!replicas.may_restart(address(1), seconds(5), false));
    assert!(replicas.may_restart(address(1), seconds(6), false));
    replicas.close(address(1));
    for _ in 0..2 {
        assert_eq!(replicas.open(address(2), seconds(9)), Some(seconds(6)));
    }
}

#[test]
fn disconnected_replicas_are_removed() {
    let mut replicas = Replicas::default();
    let address = (Ipv4Addr::LOCALHOST, 1).into();
    replicas.open(address, Duration::ZERO);
    replicas.open(address, Duration::ZERO);
    assert!(!replicas.may_restart(address, Duration::ZERO, false));
    assert!(replicas.may_restart(address, BATCH_DELAY, false));
    replicas.close(address);
    replicas.close(address);
    assert!(!replicas.is_empty(BATCH_DELAY));
    assert!(replicas.is_empty(BATCH_DELAY + RESTART_TIMEOUT));
}

/// Returns two replicas that have been waiting to restart since time zero.
fn two_waiting_replicas() -> (Replicas, [SocketAddr; 2]) {
    let mut replicas = Replicas::default();
    let addresses = [1, 2].map(|number| (Ipv4Addr::from(number), 1).into());
    for address in addresses {
        replicas.open(address, Duration::ZERO);
        assert!(!replicas.may_restart(address, Duration::ZERO, true));
    }
    (replicas, addresses)
}

#[rstest]
fn replayed_change_yields_to_fresh_change(#[values(0, 1)] has_fresh_change: usize) {
    let (mut replicas, addresses) = two_waiting_replicas();
    assert!(!replicas.may_restart(addresses[has_fresh_change], BATCH_DELAY / 2, false));
    assert!(!replicas.may_restart(addresses[0], BATCH_DELAY, true));
    assert!(replicas.may_restart(addresses[has_fresh_change], BATCH_DELAY, false));
}

#[rstest]
fn replayed_change_blocks_others_only_if_replica_disconnects(#[values(false, true)] leaves: bool) {
    let (mut replicas, [first, second]) = two_waiting_replicas();
    assert!(replicas.may_restart(first, BATCH_DELAY, true));
    if leaves {
        replicas.close(first);
    }
    let later = BATCH_DELAY + DISCONNECT_TIMEOUT;
    assert_eq!(replicas.may_restart(second, later, true), !leaves);
}

#[test]
fn count_excludes_replicas_that_another_operator_may_restart() {
    let (mut replicas, [first, _]) = two_waiting_replicas();
    assert_eq!(replicas.count(BATCH_DELAY), 0);
    assert_eq!(replicas.count(SETTLE_TIME), 2);
    assert!(replicas.may_restart(first, SETTLE_TIME, false));
    replicas.close(first);
    assert_eq!(replicas.count(SETTLE_TIME), 1);
}
