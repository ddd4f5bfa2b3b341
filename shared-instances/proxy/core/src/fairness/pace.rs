//! Limits the rate of the clients that congest daprd.
//!
//! Work is measured in units: one for each call, and one for each [`SMALL_BYTES`] of its data. A client
//! is *heavy* if it causes several times the work of the lightest active client. A client that is alone
//! is never heavy, and neither are clients with equal loads.
//!
//! Each heavy client may start work at the same rate. That rate rises while daprd responds promptly to
//! a health check, and falls when it does not. A slow store or app does not delay that check.

use std::{
    collections::HashMap,
    net::IpAddr,
    time::{Duration, Instant},
};

use super::{SMALL_BYTES, recent::Recent};

/// The units per second that each client may always start.
const MIN_RATE: f64 = 500.0;
/// A heavy client causes this many times the work of the lightest one.
const HEAVY_FACTOR: f64 = 4.0;
/// The most units that the data of one call counts. It bounds the delay of the next call.
const MAX_DATA_UNITS: u16 = 256;
/// Interval between the health checks, and between the comparisons of the clients.
const INTERVAL: Duration = Duration::from_millis(10);
/// daprd is congested if a health check takes longer than this.
const TARGET_LATENCY: Duration = Duration::from_millis(1);
/// With these two factors, the rate settles where about four of five checks are prompt.
const INCREASE: f64 = 1.1;
const DECREASE: f64 = 0.7;
/// How far a client may catch up after a delay, because timers fire late.
const TIMER_SLACK: Duration = Duration::from_millis(3);

/// The work of each active client, and the rate of the heavy ones.
#[derive(Debug)]
pub struct Pace {
    clients: HashMap<IpAddr, Client>,
    /// The recent work above which a client is heavy.
    allowance: f64,
    next_comparison: Instant,
    /// The rate of each heavy client, in units per second.
    rate: f64,
    /// True if the rate has delayed a call since the last health check.
    has_delayed: bool,
    next_check: Instant,
}

#[derive(Debug)]
struct Client {
    work: Recent,
    /// When the client may start its next call, plus [`TIMER_SLACK`].
    next_start: Instant,
}

/// What a call must do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Start. The call's work has been recorded.
    Start,
    /// Time a health check of daprd, report it with [`Pace::checked`], and ask again.
    Check,
    /// Ask again after this time.
    Wait(Duration),
}

impl Pace {
    /// Creates a pace without clients.
    pub fn new(now: Instant) -> Self {
        Self {
            clients: HashMap::new(),
            allowance: MIN_RATE,
            next_comparison: now,
            rate: MIN_RATE,
            has_delayed: false,
            next_check: now,
        }
    }

    /// Decides whether `client` may start a call with `bytes` of data.
    pub fn step(&mut self, client: IpAddr, bytes: u64, now: Instant) -> Step {
        if now >= self.next_comparison {
            self.compare(now);
        }
        let is_alone = self.clients.len() == 1;
        let client = self.clients.entry(client).or_insert(Client {
            work: Recent::new(now),
            next_start: now,
        });
        let data_units = u16::try_from(bytes / SMALL_BYTES).unwrap_or(u16::MAX);
        let units = f64::from(1 + data_units.min(MAX_DATA_UNITS));
        if !is_alone && client.work.get(now) > self.allowance {
            if now >= self.next_check {
                return Step::Check;
            }
            let delay = client.next_start.duration_since(now + TIMER_SLACK);
            if !delay.is_zero() {
                self.has_delayed = true;
                return Step::Wait(delay);
            }
            let duration = Duration::from_secs_f64(units / self.rate);
            client.next_start = client.next_start.max(now) + duration;
        }
        client.work.add(units, now);
        Step::Start
    }

    /// Adjusts the rate to the latency of a health check.
    pub fn checked(&mut self, latency: Duration, now: Instant) {
        if now < self.next_check {
            return;
        }
        self.next_check = now + INTERVAL;
        let has_delayed = std::mem::take(&mut self.has_delayed);
        if latency > TARGET_LATENCY {
            self.rate = (self.rate * DECREASE).max(MIN_RATE);
        } else if has_delayed {
            self.rate *= INCREASE;
        }
    }

    fn compare(&mut self, now: Instant) {
        self.next_comparison = now + INTERVAL;
        self.clients.retain(|_, client| client.work.is_active(now));
        let work = self.clients.values().map(|client| client.work.get(now));
        let lightest = work.reduce(f64::min).unwrap_or_default();
        self.allowance = (lightest * HEAVY_FACTOR).max(MIN_RATE);
    }
}
