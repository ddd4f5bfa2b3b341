//! Per-client limits, which prevent one client from starving the others.

use std::{collections::HashMap, net::IpAddr};

use crate::route::waits_for_worker;

/// Limits that apply to each client address.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Maximum number of open connections.
    pub connections: u32,
    /// Maximum number of concurrent requests and streams.
    pub requests: u32,
}

/// Tracks each client's usage and enforces the limits.
#[derive(Debug)]
pub struct Limits {
    bounds: Bounds,
    clients: HashMap<IpAddr, Usage>,
}

#[derive(Debug, Default)]
struct Usage {
    connections: u32,
    requests: u32,
}

/// The client has reached a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("too many concurrent {0} from this client")]
pub struct LimitExceeded(pub &'static str);

// === impl Limits ===

impl Limits {
    /// Creates a tracker with no clients.
    pub fn new(bounds: Bounds) -> Self {
        Self {
            bounds,
            clients: HashMap::new(),
        }
    }

    /// Records a new connection from `client`.
    ///
    /// # Errors
    /// Fails if the client has reached its connection limit.
    pub fn connect(&mut self, client: IpAddr) -> Result<(), LimitExceeded> {
        let max = self.bounds.connections;
        let usage = self.clients.entry(client).or_default();
        acquire(&mut usage.connections, max, "connections")
    }

    /// Records that a connection from `client` has closed.
    pub fn disconnect(&mut self, client: IpAddr) {
        self.release(client, |usage| &mut usage.connections);
    }

    /// Records a new request from `client` for `path`. Requests that wait for a workflow worker leave
    /// a tenth of the limit free, because the worker's results may need a stream of the same
    /// connection.
    ///
    /// # Errors
    /// Fails if the client has reached its request limit.
    pub fn begin(&mut self, client: IpAddr, path: &str) -> Result<(), LimitExceeded> {
        let mut max = self.bounds.requests;
        if waits_for_worker(path) {
            max -= max / 10;
        }
        let usage = self.clients.entry(client).or_default();
        acquire(&mut usage.requests, max, "requests")
    }

    /// Records that a request from `client` has completed.
    pub fn end(&mut self, client: IpAddr) {
        self.release(client, |usage| &mut usage.requests);
    }

    /// Returns the number of tracked clients.
    pub fn clients(&self) -> usize {
        self.clients.len()
    }

    fn release(&mut self, client: IpAddr, counter: impl Fn(&mut Usage) -> &mut u32) {
        let Some(usage) = self.clients.get_mut(&client) else {
            return;
        };
        let used = counter(usage);
        *used = used.saturating_sub(1);
        if usage.connections == 0 && usage.requests == 0 {
            self.clients.remove(&client);
        }
    }
}

fn acquire(used: &mut u32, max: u32, resource: &'static str) -> Result<(), LimitExceeded> {
    if *used >= max {
        return Err(LimitExceeded(resource));
    }
    *used += 1;
    Ok(())
}
