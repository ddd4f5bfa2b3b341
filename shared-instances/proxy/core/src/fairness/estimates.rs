//! Predicts the data that a request does not announce, such as its response.

use std::{collections::HashMap, net::IpAddr, time::Instant};

use super::{
    Kind,
    recent::{ACTIVE_TIME, Recent},
};

/// The size that is assumed for the first read of a client, in bytes.
const FIRST_READ_BYTES: f64 = 1_048_576.0;
/// The size that is assumed for the first read of many values, in bytes.
const FIRST_BULK_READ_BYTES: f64 = 4.0 * FIRST_READ_BYTES;
/// The most that a stream counts, in bytes. daprd holds only a part of a stream at a time.
const MAX_STREAM_BYTES: u64 = 4 << 20;
/// The average follows a new size by this fraction of the difference.
const SMOOTHING: u64 = 4;

/// The unannounced data of each client's past calls.
#[derive(Debug, Default)]
pub struct Estimates {
    histories: HashMap<(IpAddr, u8), History>,
    pruned: Option<Instant>,
}

#[derive(Debug)]
struct History {
    average_bytes: u64,
    calls: Recent,
}

/// The predicted size of a call's unannounced data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Estimate {
    /// The average of the client's last calls, in bytes.
    pub likely: u64,
    /// The size to reserve, in bytes. It is higher for a client that has completed few reads lately, so
    /// a burst of reads gains concurrency only as its responses prove small.
    pub cautious: u64,
}

impl Estimates {
    /// Returns the estimate for the next call of `client`.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the guess is between zero and a few MiB"
    )]
    pub fn get(&self, client: IpAddr, kind: Kind, now: Instant) -> Estimate {
        let history = self.histories.get(&(client, kind as u8));
        let likely = history.map_or(0, |history| history.average_bytes);
        let calls = history.map_or(0.0, |history| history.calls.get(now));
        let first = match kind {
            Kind::Read => FIRST_READ_BYTES,
            Kind::BulkRead => FIRST_BULK_READ_BYTES,
            _ => 0.0,
        };
        let cautious = likely.max((first / (1.0 + calls)) as u64);
        Estimate { likely, cautious }
    }

    /// Records the unannounced bytes of a completed call.
    pub fn record(&mut self, client: IpAddr, kind: Kind, mut bytes: u64, now: Instant) {
        if now.duration_since(*self.pruned.get_or_insert(now)) > ACTIVE_TIME {
            self.pruned = Some(now);
            self.histories
                .retain(|_, history| history.calls.is_active(now));
        }
        if kind == Kind::Duplex {
            bytes = bytes.min(MAX_STREAM_BYTES);
        }
        let history = self.histories.entry((client, kind as u8));
        let history = history.or_insert(History {
            average_bytes: bytes,
            calls: Recent::new(now),
        });
        history.average_bytes = (history.average_bytes * (SMOOTHING - 1) + bytes) / SMOOTHING;
        history.calls.add(1.0, now);
    }
}
