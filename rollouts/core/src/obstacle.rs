//! The states of the control plane in which no restart may begin.

use jiff::SignedDuration;

use crate::round::Round;

/// Time for which a replaced pod of the control plane may still respond. An injector from before
/// rollouts were enabled would give the canary the old image.
const SETTLE_TIME: SignedDuration = SignedDuration::from_secs(15);

/// The reason why no restart may begin now.
#[derive(Debug, PartialEq)]
pub(crate) enum Obstacle {
    /// A service is being upgraded or is down, so healthy workloads would fail the health gates.
    ServiceNotReady { name: String },
    /// Replaced pods of the control plane may still respond.
    Settling,
    /// The `ConfigMap` is missing, or lacks the image that is being rolled out.
    ImagesOutdated,
}

impl Obstacle {
    pub(crate) fn find(round: Round<'_>) -> Option<Self> {
        let mut services = round.cluster.control_plane(&round.settings.namespace);
        // The controller itself is not ready before its first round.
        let unready = services
            .find(|(_, service)| service.unrest.is_some() && !service.is_rollout_controller());
        if let Some((name, _)) = unready {
            return Some(Self::ServiceNotReady {
                name: name.to_owned(),
            });
        }
        if is_settling(round) {
            return Some(Self::Settling);
        }
        (!round.are_images_published()).then_some(Self::ImagesOutdated)
    }

    pub(crate) fn message(&self) -> String {
        match self {
            Self::ServiceNotReady { name } => {
                format!("waiting for {name} of the control plane to become ready")
            }
            Self::Settling => "waiting for the old pods of the control plane to exit".into(),
            Self::ImagesOutdated => "publishing the image to the injector".into(),
        }
    }
}

/// Returns true if the pods of a control plane service have changed within [`SETTLE_TIME`].
pub(crate) fn is_settling(round: Round<'_>) -> bool {
    let services = round.cluster.control_plane(&round.settings.namespace);
    let mut changes = services.filter_map(|(_, service)| service.changed);
    changes.any(|time| round.age(time).abs() < SETTLE_TIME)
}
