//! A randomized simulation of replicas, streams and a store that fail in many ways.
//!
//! The simulation checks that no scheduled firing is lost or early, and that no stored counter
//! moves backward. A firing may be delivered twice only after a membership change or a closed
//! stream.
//!
//! A failed run prints the failing seeds. Set `SIMULATION_SEED` to run a single seed.

mod chaos;
mod jobs;
mod simulator;
mod store;

use std::thread::ScopedJoinHandle;

use simulator::Simulation;

const SEEDS: u64 = 2_000;
const THREADS: usize = 4;

/// True simulated time since the start, in milliseconds, without any replica's clock skew.
pub(crate) type Millis = u64;

fn run(seed: u64) {
    // The seeds are small consecutive numbers, so spread them over all bits.
    Simulation::new(seed.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15)).run();
}

#[test]
#[expect(clippy::disallowed_methods, reason = "this is a test, not the core")]
fn no_tick_is_lost_or_early_or_repeated_without_a_reason() {
    if let Ok(seed) = std::env::var("SIMULATION_SEED") {
        return run(seed.parse().expect("SIMULATION_SEED must be a number"));
    }
    let fails = |seed: &u64| std::panic::catch_unwind(|| run(*seed)).is_err();
    let failed: Vec<u64> = std::thread::scope(|scope| {
        let seeds = |first| (0..SEEDS).skip(first).step_by(THREADS);
        let threads: Vec<_> = (0..THREADS)
            .map(|first| scope.spawn(move || seeds(first).find(fails)))
            .collect();
        let found = threads.into_iter().map(ScopedJoinHandle::join);
        found
            .filter_map(|seed| seed.expect("panics are caught"))
            .collect()
    });
    assert_eq!(failed, [0; 0], "the simulation failed for these seeds");
}
