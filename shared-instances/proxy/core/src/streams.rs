//! How many HTTP/2 connections an endpoint needs, and which of them carries a call.

use std::{collections::HashMap, net::SocketAddr};

/// Concurrent calls on one connection. Servers that allow fewer than unlimited streams
/// allow this many (RFC 9113, 6.5.2); further calls would wait unseen. daprd does the same.
pub const MAX_STREAMS: u32 = 100;

/// The calls that run, by endpoint and connection.
#[derive(Debug, Default)]
pub struct Streams(HashMap<SocketAddr, Vec<u32>>);

// === impl Streams ===

impl Streams {
    /// The number of the first connection to `address` with room, which has one call more now.
    pub fn begin(&mut self, address: SocketAddr) -> usize {
        let connections = self.0.entry(address).or_default();
        let free = connections.iter().position(|calls| *calls < MAX_STREAMS);
        let connection = free.unwrap_or(connections.len());
        match connections.get_mut(connection) {
            Some(calls) => *calls += 1,
            None => connections.push(1),
        }
        connection
    }

    /// A call over this connection has ended.
    pub fn end(&mut self, address: SocketAddr, connection: usize) {
        let Some(connections) = self.0.get_mut(&address) else {
            return;
        };
        if let Some(calls) = connections.get_mut(connection) {
            *calls = calls.saturating_sub(1);
        }
        if connections.iter().all(|calls| *calls == 0) {
            self.0.remove(&address);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_connection_carries_more_than_servers_allow() {
        let address: SocketAddr = "10.0.0.1:80".parse().unwrap();
        let mut streams = Streams::default();
        let begun: Vec<_> = (0..=MAX_STREAMS).map(|_| streams.begin(address)).collect();
        assert_eq!(
            begun.iter().filter(|connection| **connection == 0).count(),
            100
        );
        assert_eq!(begun.last(), Some(&1));
        streams.end(address, 0);
        assert_eq!(streams.begin(address), 0, "there is room again");
        for connection in begun {
            streams.end(address, connection);
        }
        assert!(streams.0.is_empty());
    }
}
