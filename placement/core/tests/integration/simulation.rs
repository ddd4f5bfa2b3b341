//! Simulates one namespace with its sidecars across leader changes. Each run follows a schedule of
//! joins, leaves, reports, freezes, reconnections and elections. Afterward, all responsive sidecars
//! must have the same table, and all unresponsive sidecars must have been removed. No actor may
//! have two owners at any time, even while a sidecar or the leader is partitioned or frozen.
//!
//! A failure prints its seed. Set `SIMULATION_SEED` to run one seed, or `SIMULATION_SEEDS` to
//! choose the number of seeds.

mod sidecar;
mod simulator;

use std::time::Duration;

use rstest::rstest;
use trilby_placement_core::StreamId;

use simulator::{Action, HOLD_TIMEOUT, LATENCY, Simulation, TIMEOUT};

/// Prints the seed if the run panics.
struct Seed(u64);

impl Drop for Seed {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("SIMULATION_SEED={}", self.0);
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "this is a test, not the core")]
fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

fn types(simulation: &mut Simulation) -> u8 {
    u8::try_from(simulation.draw(8)).unwrap_or_default()
}

fn action(simulation: &mut Simulation) -> Action {
    match simulation.draw(31) {
        0..9 => Action::Join {
            explicit: simulation.draw(2) == 0,
            types: types(simulation),
        },
        9..13 => Action::Leave(simulation.draw(1 << 20)),
        13..18 => Action::Report(simulation.draw(1 << 20), types(simulation)),
        18..20 => Action::Freeze(simulation.draw(1 << 20)),
        20..22 => Action::Reconnect(simulation.draw(1 << 20)),
        22..24 => Action::Delete(simulation.draw(1 << 20)),
        24..27 => Action::CutOff(simulation.draw(1 << 20)),
        27 => Action::FreezeLeader,
        28 => Action::IsolateLeader,
        _ => Action::Elect,
    }
}

fn pause(simulation: &mut Simulation) -> u64 {
    match simulation.draw(8) {
        0..4 => simulation.draw(50),
        4..7 => simulation.draw(1_000),
        _ => simulation.draw(10_000),
    }
}

/// Scrambles a seed so that it uses all 64 bits. The original seeds are small consecutive numbers.
fn spread(seed: u64) -> u64 {
    seed.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

/// Runs one simulation, and returns how often two sidecars would have activated the same actor.
fn simulate(seed: u64, hold_timeout: Duration) -> usize {
    let mut draws = Simulation::new(Duration::ZERO, hold_timeout, spread(seed));
    let window = if draws.draw(2) == 0 {
        0
    } else {
        draws.draw(600)
    };
    let actions = 1 + draws.draw(40);
    let actions: Vec<_> = (0..actions)
        .map(|_| (pause(&mut draws), action(&mut draws)))
        .collect();
    let mut simulation =
        Simulation::new(Duration::from_millis(window), hold_timeout, spread(!seed));
    simulation.conflicts = Some(0);
    simulation.run(&actions);
    simulation.check_final_state();
    simulation.conflicts.expect("conflicts are counted")
}

fn run(seed: u64) {
    let _seed = Seed(seed);
    assert_eq!(simulate(seed, HOLD_TIMEOUT), 0, "an actor had two owners");
}

/// Checks that actors get two owners if placement moves them off unreachable hosts immediately.
/// This result shows that the simulated faults are severe enough.
#[test]
fn without_holds_actors_have_two_owners() {
    let split = (0..200).filter(|seed| simulate(*seed, Duration::ZERO) > 0);
    assert!(split.count() > 20);
}

#[test]
fn every_live_stream_ends_unlocked_with_the_same_table() {
    match variable("SIMULATION_SEED") {
        Some(seed) => run(seed),
        None => (0..variable("SIMULATION_SEEDS").unwrap_or(4_000)).for_each(run),
    }
}

/// Checks that one frozen host out of 500 delays the UNLOCK of the other hosts by at most the
/// timeout.
#[rstest]
fn one_frozen_stream_of_500_delays_others_at_most_by_the_timeout(
    #[values(0, 1, 2, 3, 4, 5, 6, 7)] seed: u64,
) {
    let mut simulation = Simulation::new(Duration::ZERO, Duration::ZERO, seed * 7919 + 1);
    let join = (
        0,
        Action::Join {
            explicit: true,
            types: 1,
        },
    );
    simulation.run(&vec![join; 500]);
    let frozen = StreamId(seed);
    simulation.sidecar(frozen).frozen = true;
    let joined = simulation.now;
    let join = (
        0,
        Action::Join {
            explicit: true,
            types: 1,
        },
    );
    simulation.run(&[join]);
    simulation.check_final_state();
    let three_round_trips = Duration::from_millis(LATENCY + 1) * 6;
    let pending_since = simulation
        .sidecar(frozen)
        .pending_since
        .expect("the frozen stream must have received a LOCK");
    assert_eq!(
        pending_since, joined,
        "a join must start a round immediately"
    );
    assert!(
        simulation.now <= joined + TIMEOUT + three_round_trips * 2,
        "{:?}",
        simulation.now
    );
    assert!(!simulation.is_registered(frozen));
}
