//! The heartbeats with which a replica tells its relays that its daprd responds.
//!
//! A relay requests [`PATH`], and the replica responds with one line for each heartbeat. A replica whose
//! daprd or proxy is frozen, or whose node is cut off, sends none.

use std::{fmt, net::IpAddr, str::FromStr, time::Duration};

/// Path of the request for a replica's heartbeats, on the port for relays.
pub const PATH: &str = "/trilby/heartbeats";

/// Header of the response, with the IP address of the replica's pod.
pub const ADDRESS: &str = "trilby-replica";

/// Interval between the heartbeats of a replica whose daprd responds.
pub const INTERVAL: Duration = Duration::from_millis(500);

/// Maximum number of other replicas that a heartbeat names.
const MAX_PEERS: usize = 3;

/// One heartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    /// Whether the replica takes calls.
    pub status: Status,
    /// Other replicas that are ready. Kubernetes needs most of a minute to remove a lost node from a
    /// Service, so a relay cannot rely on the Service to find one.
    pub peers: Vec<IpAddr>,
}

/// Whether a replica takes calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// daprd responds.
    Up,
    /// daprd responds, but its pod is terminating.
    Draining,
    /// daprd has exited, or is starting.
    Down,
}

/// A line is not a heartbeat.
#[derive(Debug, thiserror::Error)]
#[error("the heartbeat is invalid")]
pub struct InvalidHeartbeat;

impl Status {
    const ALL: [Self; 3] = [Self::Up, Self::Draining, Self::Down];

    const fn as_str(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Draining => "draining",
            Self::Down => "down",
        }
    }
}

impl Heartbeat {
    /// Creates a heartbeat that names some of the `ready` replicas. Each relay has its own `offset`, so
    /// the relays of a lost replica spread over the others.
    pub fn new(status: Status, ready: &[IpAddr], offset: u16) -> Self {
        let start = usize::from(offset).checked_rem(ready.len());
        let rotated = ready.iter().cycle().skip(start.unwrap_or_default());
        let peers = rotated.take(ready.len().min(MAX_PEERS)).copied().collect();
        Self { status, peers }
    }
}

impl fmt::Display for Heartbeat {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.status.as_str())?;
        let mut peers = self.peers.iter();
        peers.try_for_each(|peer| write!(formatter, " {peer}"))
    }
}

impl FromStr for Heartbeat {
    type Err = InvalidHeartbeat;

    /// Ignores unknown words, because a pod keeps its relay when its instance is upgraded.
    fn from_str(line: &str) -> Result<Self, InvalidHeartbeat> {
        let mut words = line.split(' ');
        let name = words.next();
        let mut statuses = Status::ALL.into_iter();
        let status = statuses.find(|status| Some(status.as_str()) == name);
        Ok(Self {
            status: status.ok_or(InvalidHeartbeat)?,
            peers: words.filter_map(|word| word.parse().ok()).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(count: u8) -> Vec<IpAddr> {
        (1..=count).map(|last| [10, 0, 0, last].into()).collect()
    }

    /// Relays of earlier releases read these lines.
    #[test]
    fn format_is_stable() {
        for (status, name) in Status::ALL.into_iter().zip(["up", "draining", "down"]) {
            let heartbeat = Heartbeat::new(status, &addresses(2), 0);
            let line = format!("{name} 10.0.0.1 10.0.0.2");
            assert_eq!(heartbeat.to_string(), line);
            assert_eq!(format!("{line} more").parse().ok(), Some(heartbeat));
        }
        assert!("".parse::<Heartbeat>().is_err());
    }

    #[test]
    fn names_few_replicas_and_other_ones_for_each_relay() {
        let line =
            |count, offset| Heartbeat::new(Status::Up, &addresses(count), offset).to_string();
        assert_eq!(line(0, 7), "up");
        assert_eq!(line(200, 399), "up 10.0.0.200 10.0.0.1 10.0.0.2");
    }
}
