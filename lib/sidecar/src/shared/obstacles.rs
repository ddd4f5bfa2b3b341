//! Finds what works with a sidecar, but is certain to fail or to give wrong results on a shared
//! instance.

mod component;
mod pod;

use std::fmt;

use trilby_model::{
    APP_ID, quoted,
    shared::{Names, RELAY_PORT},
};

pub(super) use self::component::publishers;
pub use self::{component::ComponentProfile, pod::PodProfile};
use crate::{
    Defaults,
    defaults::SettingSources,
    options::{self, App, Container},
};

/// Maximum number of obstacles of one pod. One annotation can name thousands of volumes.
const MAX_OBSTACLES: usize = 8;
const POD: &str = "the pod";
const USE_RELAY: &str = "remove trilby.dev/relay: \"false\"";

/// A setting that keeps a pod from using a shared instance. A sidecar is always another remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Obstacle {
    /// The object that has the setting, such as `the pod` or `Component "bus"`.
    pub object: String,
    /// The annotation or field of the object.
    pub field: String,
    /// What would happen on a shared instance.
    pub effect: String,
    /// The change that lets the pod use a shared instance.
    pub remedy: String,
}

/// Returns the reasons why `pod` cannot use a shared instance, regardless of its present mode.
///
/// `namespace` and `cluster` are the default annotations. `components` are the Components of the
/// pod's namespace, including those that are scoped to other apps.
pub fn obstacles<'a>(
    pod: &PodProfile,
    namespace: &Defaults,
    cluster: &Defaults,
    components: impl IntoIterator<Item = &'a ComponentProfile>,
) -> Vec<Obstacle> {
    let sources = SettingSources {
        pod: &pod.metadata(),
        namespace,
        cluster,
    };
    let (app, container, pluggable) = options::of_app(sources);
    let mut found = Vec::from_iter(invalid_app_id(pod));
    if container.relay {
        found.extend(with_relay(pod, &app));
    } else {
        found.extend(without_relay(&container));
    }
    found.extend(local_volumes(pod, &container).take(MAX_OBSTACLES));
    if !pluggable.declared.is_empty() {
        found.push(Obstacle::pluggable(POD, "dapr.io/pluggable-components"));
    }
    for component in components {
        found.extend(component.obstacles(&pod.app_id, pluggable.inject));
    }
    found.truncate(MAX_OBSTACLES);
    found
}

fn invalid_app_id(pod: &PodProfile) -> Option<Obstacle> {
    Names::of(&pod.app_id).err().map(|_| {
        let effect = format!("{} cannot name a shared instance", quoted(&pod.app_id));
        let remedy = format!(
            "set it to a DNS label of at most {} characters",
            Names::MAX_APP_ID_LEN
        );
        Obstacle::new(POD, APP_ID, effect, remedy)
    })
}

fn with_relay(pod: &PodProfile, app: &App) -> Vec<Obstacle> {
    let mut found = Vec::new();
    if let Some(field) = pod.windows {
        let effect = "the relay container runs only on Linux";
        let remedy = "set trilby.dev/relay to \"false\"";
        found.push(Obstacle::new(POD, field, effect, remedy));
    }
    if app.port == i32::from(RELAY_PORT) {
        let effect = format!("the relay container also listens on port {RELAY_PORT}");
        let remedy = "use another port";
        found.push(Obstacle::new(POD, "dapr.io/app-port", effect, remedy));
    }
    found
}

fn without_relay(container: &Container) -> Option<Obstacle> {
    (!container.socket_path.is_empty()).then(|| {
        let field = "dapr.io/unix-domain-socket-path";
        let effect = "only the relay can serve the Unix domain sockets of a shared instance";
        Obstacle::new(POD, field, effect, USE_RELAY)
    })
}

/// Returns an obstacle for each mounted volume that another pod cannot mount with the same content.
/// A name that matches no volume is no obstacle, because a sidecar runs without it too.
fn local_volumes(pod: &PodProfile, container: &Container) -> impl Iterator<Item = Obstacle> {
    let mounts = container.mounts.iter();
    let local = mounts.filter(|mount| pod.local_volumes.contains(&mount.volume));
    local.map(|mount| {
        let field = if mount.read_only {
            "dapr.io/volume-mounts"
        } else {
            "dapr.io/volume-mounts-rw"
        };
        let effect = format!(
            "volume {} is neither a Secret nor a ConfigMap, so a shared daprd would lack {}",
            quoted(&mount.volume),
            quoted(&mount.path)
        );
        let remedy = "put the files into a Secret or a ConfigMap";
        Obstacle::new(POD, field, effect, remedy)
    })
}

// === impl Obstacle ===

impl Obstacle {
    fn new(
        object: &str,
        field: &str,
        effect: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        Self {
            object: object.to_owned(),
            field: field.to_owned(),
            effect: effect.into(),
            remedy: remedy.into(),
        }
    }

    /// Removes the names that come from another object than the pod.
    pub(super) fn redact(&mut self) {
        if self.object != POD {
            "a Component that the workload's Events name".clone_into(&mut self.object);
            self.field
                .truncate(self.field.find('[').unwrap_or(self.field.len()));
        }
    }

    fn pluggable(object: &str, field: &str) -> Self {
        let effect = "a shared daprd cannot reach a pluggable component in the app's pod";
        Self::new(object, field, effect, "use a built-in component")
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            object,
            field,
            effect,
            remedy,
        } = self;
        write!(f, "{field} of {object}: {effect}; {remedy}")
    }
}

#[cfg(test)]
mod tests;
