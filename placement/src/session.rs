//! Serves one stream: reads and authorises the client's messages.

use std::{
    future::poll_fn,
    net::{SocketAddr, UdpSocket},
    sync::Arc,
    time::Duration,
};

use tokio::{sync::watch, time::timeout};
use tonic::{Status, Streaming};
use trilby_net::Peer;
use trilby_placement_core::{Client, Host, Refusal, authorize};
use trilby_proto::placement::v1;

use crate::{
    election::Role,
    namespaces::{Membership, Namespaces},
    send_queue::SendQueue,
    wire,
};

/// What all streams share.
#[derive(Clone, Debug)]
pub struct Sessions {
    /// The ID of this replica.
    pub id: Arc<str>,
    /// Whether this replica leads.
    pub role: watch::Receiver<Role>,
    /// Where streams join.
    pub namespaces: Namespaces,
    /// The timeout of the first message.
    pub first_message_timeout: Duration,
    /// How long the response to a keep-alive ping may take.
    pub keepalive_timeout: Duration,
}

/// A registered stream. Dropping it reports to the namespace how the stream ended.
///
/// hyper reports a keep-alive timeout to a stream in the same way as a cancellation, and can drop
/// the stream without polling it. Only the connection shows whether the client ended the stream.
struct Session {
    membership: Membership,
    peer: Option<Peer>,
    sessions: Sessions,
}

// === impl Session ===

impl Drop for Session {
    fn drop(&mut self) {
        // A client that ends its stream has just sent something. Half of the timeout allows for
        // data that was in flight when the unanswered ping was sent.
        let silence = self.peer.as_ref().map_or(Duration::ZERO, Peer::silence);
        let is_silent = silence >= self.sessions.keepalive_timeout / 2;
        // A leader without a lease ends streams regardless of whether their clients notice.
        if is_silent || !self.sessions.namespaces.config().lease.is_valid() {
            self.membership.mark_lost();
        }
    }
}

// === impl Sessions ===

impl Sessions {
    /// Serves a stream until one side ends it; returns the final status.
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
        self.refuse_unless_leading()?;
        let first = timeout(self.first_message_timeout, next(client, inbound)).await;
        let mut host = first.map_err(|_| no_first_message())??;
        host.is_verified = peer.is_some_and(|peer| is_name_of(&host.name, peer.address()));
        // Operators and Dapr's tests look for this line.
        tracing::info!(
            "Received status report connection from new namespace={} id={} host={}",
            host.namespace,
            host.id,
            host.name
        );
        self.namespaces.join(host, Arc::clone(queue))
    }

    /// Sidecars retry at once until they find the leader, so this is cheap.
    fn refuse_unless_leading(&self) -> Result<(), Status> {
        if *self.role.borrow() == Role::Leader && self.namespaces.config().lease.is_valid() {
            return Ok(());
        }
        Err(Status::failed_precondition(format!(
            "node id={} is not a leader",
            self.id
        )))
    }
}

/// Forwards the client's messages to the namespace. A stream is not read before it is registered,
/// so that early answers count for its first round.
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

/// The next message, authorised. The client's end of its side ends the stream.
async fn next(client: &Client, inbound: &mut Streaming<v1::Host>) -> Result<Host, Status> {
    let message = inbound
        .message()
        .await?
        .ok_or_else(|| Status::unknown("EOF"))?;
    let host = wire::host(message)?;
    authorize(client, &host).map_err(|refusal| refused(&refusal))?;
    Ok(host)
}

/// Returns true if the name is an address of the machine that `source` belongs to. A sidecar on
/// placement's own machine connects over loopback, but names the address of another interface.
fn is_name_of(name: &str, source: SocketAddr) -> bool {
    let Ok(named) = name.parse::<SocketAddr>() else {
        return false;
    };
    let (named, source) = (named.ip().to_canonical(), source.ip().to_canonical());
    named == source || (source.is_loopback() && UdpSocket::bind((named, 0)).is_ok())
}

fn refused(refusal: &Refusal) -> Status {
    let text = refusal.to_string();
    match refusal {
        Refusal::Unidentified => Status::unauthenticated(text),
        Refusal::VersionWithoutOperation
        | Refusal::Anonymous
        | Refusal::TooLong(_)
        | Refusal::Types => Status::invalid_argument(text),
        _ => Status::permission_denied(text),
    }
}

fn no_first_message() -> Status {
    Status::deadline_exceeded("the stream was opened, but no host was reported")
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::own("192.0.2.1:50002", "192.0.2.1:9", true)]
    #[case::dual_stack_listener("192.0.2.1:50002", "[::ffff:192.0.2.1]:9", true)]
    #[case::same_machine("127.0.0.1:50002", "[::1]:9", true)]
    #[case::other_machine("192.0.2.2:22", "192.0.2.1:9", false)]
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
