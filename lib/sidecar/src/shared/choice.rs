//! Chooses between a sidecar and a shared instance. The injector, the operator and the controller of
//! shared instances all call [`choose`], because they must agree about each workload.

use std::fmt;

use trilby_model::shared::{MODE, Mode, ModeError};

use super::obstacles::{ComponentProfile, Obstacle, PodProfile, obstacles};
use crate::{Defaults, SettingOrigin};

/// Where the daprd of a pod runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Choice {
    /// The pod requests a sidecar.
    Sidecar,
    /// The pod is bound to an instance with this mode.
    Shared(Mode),
    /// A default requests a shared instance that the pod cannot use, so the pod gets a sidecar.
    Fallback(Unfit),
    /// The pod requests a shared instance that it cannot use. The injector rejects the pod, or gives it
    /// a sidecar if a running app needs the pod.
    Refused(Unfit),
    /// The mode is not valid, so the injector treats the pod like a refused one.
    Unknown(ModeError),
}

/// The reasons why a pod does not get the shared instance that its mode requests. The message is
/// shown to the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unfit {
    /// The requested mode.
    pub mode: Mode,
    origin: SettingOrigin,
    /// The settings that cannot work on a shared instance. Never empty.
    pub obstacles: Vec<Obstacle>,
}

/// Returns the pod's mode, and the place where the mode is set. The order of precedence is pod,
/// namespace, cluster. Obstacles are not considered.
pub(crate) fn requested_mode(
    pod: &PodProfile,
    namespace: &Defaults,
    cluster: &Defaults,
) -> (Result<Mode, ModeError>, SettingOrigin) {
    let places = [
        (pod.mode(), SettingOrigin::Pod),
        (namespace.get(MODE), SettingOrigin::Namespace),
        (cluster.get(MODE), SettingOrigin::Cluster),
    ];
    let mut places = places.into_iter();
    let first_set = places.find_map(|(mode, origin)| Some((mode?.parse(), origin)));
    first_set.unwrap_or((Ok(Mode::Sidecar), SettingOrigin::BuiltIn))
}

/// Chooses where the daprd of `pod` runs, in a cluster that has shared instances enabled. The
/// arguments are those of [`obstacles`].
pub fn choose<'a>(
    pod: &PodProfile,
    namespace: &Defaults,
    cluster: &Defaults,
    components: impl IntoIterator<Item = &'a ComponentProfile>,
) -> Choice {
    let (mode, origin) = match requested_mode(pod, namespace, cluster) {
        (Ok(Mode::Sidecar), _) => return Choice::Sidecar,
        (Ok(mode), origin) => (mode, origin),
        (Err(error), _) => return Choice::Unknown(error),
    };
    let unfit = Unfit {
        mode,
        origin,
        obstacles: obstacles(pod, namespace, cluster, components),
    };
    match origin {
        _ if unfit.obstacles.is_empty() => Choice::Shared(mode),
        SettingOrigin::Pod => Choice::Refused(unfit),
        _ => Choice::Fallback(unfit),
    }
}

// === impl Unfit ===

impl Unfit {
    /// Removes the names of Components and of their settings. A webhook must not return them, because
    /// it cannot authenticate its caller.
    #[must_use]
    pub fn redacted(mut self) -> Self {
        self.obstacles.iter_mut().for_each(Obstacle::redact);
        self
    }

    /// Returns the message without the list of obstacles.
    pub fn summary(&self) -> String {
        let mode = self.mode;
        match self.origin {
            SettingOrigin::Pod => format!(
                "{MODE}: the pod cannot use the mode \"{mode}\"; set the mode to \"sidecar\", or \
                 remove each obstacle"
            ),
            origin => format!(
                "{MODE}: new pods get a sidecar, because they cannot use the {}'s default mode \
                 \"{mode}\"; set the mode to \"sidecar\" on the pod template, or remove each obstacle",
                origin.as_str()
            ),
        }
    }
}

impl fmt::Display for Unfit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.summary())?;
        for (number, obstacle) in (1..).zip(&self.obstacles) {
            write!(f, " ({number}) {obstacle}")?;
        }
        Ok(())
    }
}
