//! The problems that the proxy of a shared instance reports to the controller.

use serde::{Deserialize, Serialize};

/// Something that the app does, and that works differently than with a sidecar. The message appears
/// in the status of the `SharedInstance`.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, thiserror::Error,
)]
pub enum Problem {
    /// All ready pods of the app refuse connections.
    #[error(
        "the app's pods are ready, but refuse connections to dapr.io/app-port; if the app listens \
         only on 127.0.0.1, remove the annotation trilby.dev/relay, and restart its pods"
    )]
    AppPortClosed,
    /// A call to the Dapr API has had no token.
    #[error(
        "the instance has received a call without DAPR_API_TOKEN; if the app or its SDK omits the \
         token, remove the annotation trilby.dev/relay, and restart the app's pods"
    )]
    MissingToken,
    /// A call to the Dapr API has had a token that the instance does not accept.
    #[error(
        "the instance has received a call with an invalid DAPR_API_TOKEN; restart the app's pods, so \
         that they read the current token"
    )]
    InvalidToken,
    /// A pod has reached a limit on its calls, and has got status 429.
    #[error(
        "a pod makes more or larger calls at once than its share of the instance allows, and gets \
         status 429; make fewer calls at once, or raise dapr.io/sidecar-memory-limit"
    )]
    PodAtLimit,
    /// A replica has failed to ask another ready replica for an actor.
    #[error(
        "a replica cannot reach another replica on port 3523, so actors can fail to save their \
         state; allow this port in your NetworkPolicies and service mesh, or run one replica"
    )]
    ReplicaUnreachable,
    /// A subscription to a configuration store has come from an address that is not a pod of the app.
    #[error(
        "a subscription to a configuration store does not come from a pod's address, so any pod gets \
         its updates, and it ends with its replica; exclude port 3500 from the instance's service \
         mesh, or subscribe over gRPC"
    )]
    UnknownSubscriber,
    /// A Knative Service has asked to host actors.
    #[error(
        "the app's actor types are not hosted, because Knative sends each call to any pod, so an \
         actor would be active in several pods; host the actors in a Deployment"
    )]
    ActorsOnKnative,
    /// The app hosts actors over a gRPC stream.
    #[error(
        "the app hosts actors with SubscribeActorEventsAlpha1, and each replica calls only the pod \
         that subscribed last, without deactivating the actors in other pods; run one pod, host the \
         actors over HTTP, or set trilby.dev/mode to \"sidecar\""
    )]
    ActorStream,
    /// The app has subscribed to a configuration store over gRPC.
    #[error(
        "the app subscribes to a configuration store over gRPC, and that stream closes when a \
         replica is replaced; subscribe again when the stream closes, or subscribe over HTTP"
    )]
    ConfigurationStream,
    /// The app receives messages over a gRPC stream, so it needs the limits of its brokers multiplied.
    #[error("the app uses streaming subscriptions")]
    MessageStream,
    /// The app has set custom metadata.
    #[error(
        "the app sets custom metadata, which all of its pods share, and which a new replica lacks; \
         keep such values in a state store"
    )]
    CustomMetadata,
}

impl Problem {
    /// Returns true if the problem is reported only while it makes calls to the Dapr API fail.
    pub const fn fails_calls(self) -> bool {
        matches!(
            self,
            Self::MissingToken | Self::InvalidToken | Self::PodAtLimit | Self::ReplicaUnreachable
        )
    }
}
