//! Distributes calls across HTTP/2 connections. Each endpoint gets as many connections as its calls
//! need.

use std::collections::HashMap;

use crate::endpoint::Destination;

/// Maximum number of concurrent calls on one connection. daprd uses the same limit. RFC 9113,
/// section 6.5.2, recommends that servers allow at least this many streams. Calls beyond a server's
/// limit would be queued silently.
pub const MAX_STREAMS: u32 = 100;

/// Number of calls in flight, by endpoint and connection.
#[derive(Debug, Default)]
pub struct Streams(HashMap<Destination, Vec<u32>>);

// === impl Streams ===

impl Streams {
    /// Assigns a call to a connection to `destination`, and returns the index of that connection. The
    /// first connection with spare capacity is chosen.
    pub fn begin(&mut self, destination: Destination) -> usize {
        let connections = self.0.entry(destination).or_default();
        let free = connections.iter().position(|calls| *calls < MAX_STREAMS);
        let connection = free.unwrap_or(connections.len());
        match connections.get_mut(connection) {
            Some(calls) => *calls += 1,
            None => connections.push(1),
        }
        connection
    }

    /// Records that a call on this connection has completed.
    pub fn end(&mut self, destination: Destination, connection: usize) {
        let Some(connections) = self.0.get_mut(&destination) else {
            return;
        };
        if let Some(calls) = connections.get_mut(connection) {
            *calls = calls.saturating_sub(1);
        }
        if connections.iter().all(|calls| *calls == 0) {
            self.0.remove(&destination);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn opens_another_connection_at_stream_limit() {
        let destination = Destination::Direct("10.0.0.1:80".parse().unwrap());
        let mut streams = Streams::default();
        let started: Vec<_> = (0..=MAX_STREAMS)
            .map(|_| streams.begin(destination))
            .collect();
        assert_eq!(
            started
                .iter()
                .filter(|connection| **connection == 0)
                .count(),
            100
        );
        assert_eq!(started.last(), Some(&1));
        streams.end(destination, 0);
        assert_eq!(
            streams.begin(destination),
            0,
            "the first connection has capacity again"
        );
        for connection in started {
            streams.end(destination, connection);
        }
        assert!(streams.0.is_empty());
    }
}
