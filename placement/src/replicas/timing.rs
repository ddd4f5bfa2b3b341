//! The timeouts and intervals of the election.

use std::time::Duration;

/// The time for which a replica does not vote after it starts or hears from a leader.
pub(super) const VOTE_HOLDOFF: Duration = Duration::from_secs(2);
/// How long a leader may keep serving after a majority has acknowledged a message. The time is
/// measured from when the leader sent that message. It is shorter than [`VOTE_HOLDOFF`] to allow
/// for clock drift.
pub(super) const QUORUM_TIMEOUT: Duration = Duration::from_millis(1800);
/// The interval between the leader's heartbeats, and the timeout of a request between replicas.
pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(400);
/// The minimum time that a follower waits after [`VOTE_HOLDOFF`] before it starts an election. The
/// actual delay is random.
pub(super) const MIN_ELECTION_TIMEOUT: Duration = Duration::from_millis(600);
/// The time after which a connection that has not delivered a response is closed. It includes the time
/// to connect.
pub(super) const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// The time after which an idle connection from another replica is closed.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The time in which another replica must complete its TLS handshake, as with Dapr's placement.
pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
