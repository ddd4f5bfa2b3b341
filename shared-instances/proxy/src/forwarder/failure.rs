//! The errors that the forwarder returns to daprd.

use http::Response;
use trilby_proxy_core::hold_queue::HoldError;

use crate::{body::Body, response::Rejection};

/// The reason why a call from daprd received no response from the app.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    /// The request was never sent.
    #[error(transparent)]
    Held(#[from] HoldError),
    /// The request was sent, so the app may have processed it.
    #[error("the connection to the app's endpoint was lost")]
    Broken(#[source] trilby_runtime::BoxError),
    /// The request was sent through a tunnel, so the client may have processed it.
    #[error("the tunnel to the app's client was lost")]
    TunnelBroken,
    /// The endpoint or Knative's ingress has no route for an event.
    #[error("the app's endpoint has no route for the event")]
    NotFound,
    /// An event of an exclusive binding found no leader in time.
    #[error("failed to deliver the event: the replicas of this instance have no leader")]
    NoLeader,
}

impl Failure {
    /// Returns the value of the `reason` metric label.
    pub(super) fn reason(&self) -> &'static str {
        match self {
            Self::Held(HoldError::Full) => "hold_full",
            Self::Held(HoldError::NoEndpoint) => "no_endpoint",
            Self::Held(HoldError::Refused | HoldError::ActorGone) => "unreachable",
            Self::Held(HoldError::ActorBusy) => "actor_busy",
            Self::Broken(_) | Self::TunnelBroken => "broken",
            Self::NotFound => "no_route",
            Self::NoLeader => "no_leader",
        }
    }

    pub(super) fn response(&self, grpc: bool) -> Response<Body> {
        let rejection = match self {
            Self::Held(_) | Self::NotFound | Self::NoLeader => Rejection::Unavailable,
            Self::TunnelBroken => Rejection::Broken,
            Self::Broken(error) => Rejection::after_sending(&**error),
        };
        rejection.response(grpc, &self.to_string())
    }
}
