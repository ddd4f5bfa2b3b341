//! Counts the requests of an API key against its limits.
//!
//! A request above a limit is refused, and its client can send it again. That does not work for a
//! workflow worker. SDKs never send a result again, so they report the work as failed, or daprd waits
//! for it until the worker disconnects. No rate applies to a worker's calls. A delay is not safe
//! either, because JavaScript's SDK drops work items while 110 others are unfinished.

use std::time::{Duration, Instant};

use trilby_crds::api_key::Limits;

use crate::route::WorkerCall;

/// An idle key may send the requests of this much time in one burst.
const BURST: Duration = Duration::from_secs(1);

/// Maximum number of unfinished results. Only a client that does not finish its uploads, or a daprd
/// that does not respond, leaves this many.
pub const MAX_RESULTS: u32 = 10_000;

/// The usage of one key. Workers are counted separately, so that a busy workflow cannot use up the rate
/// of its activities' calls, and calls that wait for a workflow cannot lock out its worker.
#[derive(Debug, Default)]
pub struct Budget {
    requests: u32,
    /// The time at which the key may send a full burst again (generic cell rate algorithm).
    refilled: Option<Instant>,
    workers: u32,
    results: u32,
}

/// A limit that a key has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OverLimit {
    /// The key sends requests too fast.
    #[error("this API key is limited to {0} requests per second (spec.limits.requestsPerSecond)")]
    Rate(u32),
    /// The key has too many requests in flight.
    #[error(
        "this API key is limited to {0} concurrent requests and streams (spec.limits.concurrent)"
    )]
    Concurrency(u32),
    /// The key has too many workers.
    #[error("this API key is limited to {0} workflow workers (spec.limits.concurrent)")]
    Workers(u32),
    /// The key's results do not complete.
    #[error("{MAX_RESULTS} workflow results of this API key are already waiting for daprd")]
    Results,
}

// === impl Budget ===

impl Budget {
    /// Records a new request. `call` is `None` unless the request is a worker's. A rejected request is
    /// not counted.
    ///
    /// # Errors
    /// Fails if the request would exceed a limit.
    pub fn begin(
        &mut self,
        call: Option<WorkerCall>,
        limits: Limits,
        now: Instant,
    ) -> Result<(), OverLimit> {
        let (max, error) = match call {
            None => (limits.concurrent, OverLimit::Concurrency(limits.concurrent)),
            Some(WorkerCall::Stream) => (limits.concurrent, OverLimit::Workers(limits.concurrent)),
            Some(WorkerCall::Unary) => (MAX_RESULTS, OverLimit::Results),
        };
        if *self.in_flight(call) >= max {
            return Err(error);
        }
        if call.is_none() {
            self.charge(limits.requests_per_second, now)?;
        }
        *self.in_flight(call) += 1;
        Ok(())
    }

    /// Records that a request has completed.
    pub fn end(&mut self, call: Option<WorkerCall>) {
        let count = self.in_flight(call);
        *count = count.saturating_sub(1);
    }

    fn charge(&mut self, rate: u32, now: Instant) -> Result<(), OverLimit> {
        let cost = Duration::from_secs(1) / rate.max(1);
        let refilled = self.refilled.map_or(now, |refilled| refilled.max(now)) + cost;
        if refilled > now + BURST {
            return Err(OverLimit::Rate(rate));
        }
        self.refilled = Some(refilled);
        Ok(())
    }

    fn in_flight(&mut self, call: Option<WorkerCall>) -> &mut u32 {
        match call {
            None => &mut self.requests,
            Some(WorkerCall::Stream) => &mut self.workers,
            Some(WorkerCall::Unary) => &mut self.results,
        }
    }
}
