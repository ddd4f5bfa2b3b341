//! Serves one stream by reading and authorizing the client's messages.

use std::{
    future::poll_fn,
    net::{SocketAddr, UdpSocket},
    sync::Arc,
    time::Duration,
};

use tokio::{sync::watch, time::timeout};
use tonic::{Status, Streaming};
use trilby_net::Peer;
use trilby_placement_core::{AuthorizeError, Client, Host, authorize};
use trilby_proto::placement::v1;

use crate::{
    namespaces::{Membership, Namespaces},
    role::Role,
    send_queue::SendQueue,
    wire,
};

/// The state and settings that all streams share.
#[derive(Clone, Debug)]
pub struct Sessions {
    /// The ID of this replica.
    pub id: Arc<str>,
    /// This replica's current role in the election.
    pub role: watch::Receiver<Role>,
    /// The namespaces in which streams are registered.
    pub namespaces: Namespaces,
    /// The time that a client has to send its first message.
    pub first_message_timeout: Duration,
    /// The time to wait for the response to a keepalive ping.
    pub keepalive_timeout: Duration,
}

/// A registered stream. Dropping the session tells the namespace how the stream ended.
///
/// Only the activity on the connection shows whether the client itself closed the stream. hyper
/// cannot provide this information. It reports a keepalive timeout in the same way as a
/// cancellation, and can drop the stream without polling it.
struct Session {
    membership: Membership,
    peer: Option<Peer>,
    sessions: Sessions,
}

// === impl Session ===

impl Drop for Session {
    fn drop(&mut self) {
        // A client that closes its stream has just sent data. Using half the timeout allows for
        // data that was in flight when the unacknowledged ping was sent.
        let silence = self.peer.as_ref().map_or(Duration::ZERO, Peer::silence);
        let is_silent = silence >= self.sessions.keepalive_timeout / 2;
        // A leader without a lease closes streams regardless of whether their clients notice.
        if is_silent || !self.sessions.namespaces.config().lease.is_valid() {
            self.membership.mark_lost();
        }
    }
}

// === impl Sessions ===

impl Sessions {
    /// Serves a stream until either side closes it, and returns the final status.
    pub(crate) async fn serve(
        self,
        client: Client,
        peer: Option<Peer>,
        mut inbound: Streaming<v1::Host>,
        queue: Arc<SendQueue>,
    ) -> Status {
        let mut session = match self
            .join(&client, peer.as_ref(), &mut inbound, &queue)
            .await
        {
            Ok(membership) => Session {
                membership,
                peer,
                sessions: self,
            },
            Err(status) => return status,
        };
        let membership = &mut session.membership;
        tokio::select! {
            status = poll_fn(|context| queue.poll_end(context)) => status,
            status = forward_messages(&client, &mut inbound, &queue, membership) => status,
        }
    }

    async fn join(
        &self,
        client: &Client,
        peer: Option<&Peer>,
        inbound: &mut Streaming<v1::Host>,
        queue: &Arc<SendQueue>,
    ) -> Result<Membership, Status> {
        self.require_leadership()?;
        let first = timeout(self.first_message_timeout, next(client, inbound)).await;
        let mut host = first.map_err(|_| no_first_message())??;
        host.is_verified = peer.is_some_and(|peer| is_name_of(&host.name, peer.address()));
        // Do not reword this message. Administrators and Dapr's tests search for it.
        tracing::info!(
            "Received status report connection from new namespace={} id={} host={}",
            host.namespace,
            host.id,
            host.name
        );
        self.namespaces.join(host, Arc::clone(queue))
    }

    /// Rejects the stream unless this replica is the leader. This check has to be cheap, because
    /// sidecars retry immediately until they find the leader.
    fn require_leadership(&self) -> Result<(), Status> {
        if *self.role.borrow() == Role::Leader && self.namespaces.config().lease.is_valid() {
            return Ok(());
        }
        Err(Status::failed_precondition(format!(
            "node id={} is not a leader",
            self.id
        )))
    }
}

/// Forwards the client's messages to the namespace. The stream is not read until it is registered.
/// Acknowledgments that the client sends early therefore still count toward the stream's first
/// dissemination round.
async fn forward_messages(
    client: &Client,
    inbound: &mut Streaming<v1::Host>,
    queue: &SendQueue,
    membership: &mut Membership,
) -> Status {
    poll_fn(|context| queue.poll_registered(context)).await;
    loop {
        let forwarded = match next(client, inbound).await {
            Ok(host) => membership.send(host).await,
            Err(status) => Err(status),
        };
        if let Err(status) = forwarded {
            return status;
        }
    }
}

/// Reads and authorizes the next message. Returns an error if the client has half-closed the
/// stream.
async fn next(client: &Client, inbound: &mut Streaming<v1::Host>) -> Result<Host, Status> {
    let message = inbound
        .message()
        .await?
        .ok_or_else(|| Status::unknown("EOF"))?;
    let host = wire::host(message)?;
    authorize(client, &host).map_err(|error| error_status(&error))?;
    Ok(host)
}

/// Returns true if `name` and `source` are addresses of the same machine. If a sidecar runs on
/// placement's machine, it connects over loopback but reports the address of another interface.
fn is_name_of(name: &str, source: SocketAddr) -> bool {
    let Ok(named) = name.parse::<SocketAddr>() else {
        return false;
    };
    let named = named.ip().to_canonical();
    let source = source.ip().to_canonical();
    named == source || (source.is_loopback() && UdpSocket::bind((named, 0)).is_ok())
}

fn error_status(error: &AuthorizeError) -> Status {
    let text = error.to_string();
    match error {
        AuthorizeError::Unidentified => Status::unauthenticated(text),
        AuthorizeError::VersionWithoutOperation
        | AuthorizeError::Anonymous
        | AuthorizeError::TooLong(_)
        | AuthorizeError::TooManyTypes => Status::invalid_argument(text),
        _ => Status::permission_denied(text),
    }
}

fn no_first_message() -> Status {
    Status::deadline_exceeded("timed out waiting for the first host message on the stream")
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::same_address("192.0.2.1:50002", "192.0.2.1:9", true)]
    #[case::dual_stack_listener("192.0.2.1:50002", "[::ffff:192.0.2.1]:9", true)]
    #[case::same_host("127.0.0.1:50002", "[::1]:9", true)]
    #[case::other_host("192.0.2.2:22", "192.0.2.1:9", false)]
    #[case::loopback_of_placement("127.0.0.1:22", "192.0.2.1:9", false)]
    #[case::through_a_local_proxy("203.0.113.77:22", "127.0.0.1:9", false)]
    fn only_an_address_of_the_client_is_verified(
        #[case] name: &str,
        #[case] source: SocketAddr,
        #[case] expected: bool,
    ) {
        assert_eq!(is_name_of(name, source), expected);
    }
}
