//! Binds a pod to a shared instance. Instead of a daprd container, a bound pod gets a relay. If it
//! opts out of the relay, it gets environment variables that point to the instance.

use json_patch::Patch;
use trilby_model::{
    APP_ID,
    shared::{BOUND_TO, Mode, Names},
};

use super::{ResourceRules, direct::Direct, relay::Relay};
use crate::{
    Defaults, Injection, Owner, SidecarConfig, Warning,
    defaults::SettingSources,
    operations::Operations,
    options::{NATIVE, Options, PROTOCOL, SHORT_DELAY},
    pod::AdmissionPod,
    shutdown::{self, DEFAULT_GRACE_SECONDS, Daprd},
};

/// A pod to bind to a shared instance. The instance may not exist yet.
#[derive(Debug)]
pub struct Binding {
    pod: AdmissionPod,
    namespace: String,
    names: Names,
    mode: Mode,
    options: Options,
    /// Value of `APP_PROTOCOL`. `None` if `dapr.io/app-protocol` is not set or is unknown.
    protocol: Option<&'static str>,
    /// True if the relay is a native sidecar. `None` if that depends on the pod's Deployment.
    is_native: Option<bool>,
    resource_rules: ResourceRules,
    warnings: Vec<Warning>,
}

// === impl Binding ===

impl Binding {
    pub(crate) fn new(
        pod: AdmissionPod,
        namespace: &str,
        names: Names,
        mode: Mode,
        config: &SidecarConfig,
        defaults: &Defaults,
    ) -> Self {
        let config = with_short_delay(&config.for_pod(&pod));
        let sources = SettingSources {
            pod: &pod.metadata,
            namespace: defaults,
            cluster: &config.defaults,
        };
        let (options, warnings) = Options::read(sources, &config);
        let protocol = sources
            .find(PROTOCOL)
            .and_then(|_| options.app.known_protocol());
        let is_annotated = sources.find(NATIVE).is_some();
        Self {
            is_native: is_native(&pod, &options, is_annotated),
            resource_rules: ResourceRules::default(),
            namespace: namespace.to_owned(),
            pod,
            names,
            mode,
            options,
            protocol,
            warnings,
        }
    }

    /// Returns the mode of the shared instance.
    pub const fn mode(&self) -> Mode {
        self.mode
    }

    /// Returns the names of the shared instance's objects.
    pub const fn names(&self) -> &Names {
        &self.names
    }

    /// Returns the pod's controller if the patch depends on [`Self::set_replaced_in_place`].
    pub fn controller_to_inspect(&self) -> Option<&Owner> {
        let is_open = self.is_native.is_none() && self.options.container.relay && !self.is_bound();
        self.pod.metadata.controller().filter(|_| is_open)
    }

    /// Records that the pod's controller creates no replacement while the pod exists.
    pub fn set_replaced_in_place(&mut self) {
        self.is_native.get_or_insert(true);
    }

    /// Sets the rules of the namespace, which the relay's default resources must satisfy.
    pub fn set_resource_rules(&mut self, rules: ResourceRules) {
        self.resource_rules = rules;
    }

    /// Builds the patch that binds the pod to its shared instance. The patch adds labels, environment
    /// variables, the shutdown delay and the relay. It is empty if the pod is already bound, unless
    /// another webhook has added a container since then.
    ///
    /// # Errors
    /// Fails if the patch would be too large or cannot be serialized as JSON.
    pub fn bind(mut self, config: &SidecarConfig) -> Result<Injection, serde_json::Error> {
        let mut operations = Operations::default();
        self.add_labels(&mut operations)?;
        let grace_seconds = self.add_shutdown_delay(&mut operations);
        if self.options.container.relay {
            let relay = Relay {
                pod: &self.pod,
                names: &self.names,
                options: &self.options,
                config,
                resource_rules: &self.resource_rules,
                is_native: self.is_native == Some(true),
                grace_seconds,
            };
            relay.add(&mut operations)?;
        } else {
            let direct = Direct {
                pod: &self.pod,
                namespace: &self.namespace,
                names: &self.names,
                options: &self.options,
                protocol: self.protocol,
                config,
            };
            direct.add(&mut operations)?;
            self.warnings.extend(direct.warnings());
        }
        Ok(Injection {
            patch: Patch(operations.list),
            warnings: self.warnings,
        })
    }

    /// Returns true if an earlier admission has bound the pod to this instance.
    fn is_bound(&self) -> bool {
        let label = self.pod.metadata.labels.get(BOUND_TO);
        label.is_some_and(|label| label == self.names.app_id())
    }

    /// Adds the shutdown delay to the pod's containers. Returns the resulting grace period, in seconds.
    ///
    /// A pod that is already bound has the delay. In that case, only a mesh proxy that another
    /// webhook added afterward gets the delay.
    fn add_shutdown_delay(&mut self, operations: &mut Operations) -> u32 {
        let pod = &self.pod;
        let options = &self.options;
        if self.is_bound() {
            operations.extend(shutdown::missing_proxy_hook(pod, options));
        } else if let Some(delay) = shutdown::delay(pod, options, Daprd::Shared, &mut self.warnings)
        {
            operations.extend(delay.additions(pod));
            return delay.extended_grace();
        }
        shutdown::grace_seconds(pod)
    }

    /// Adds the `trilby.dev/bound-to` label and the app ID label. An existing app ID label is kept,
    /// because the pod's controller may select pods by that label.
    fn add_labels(&self, operations: &mut Operations) -> Result<(), serde_json::Error> {
        let labels = &self.pod.metadata.labels;
        let app_id = self.names.app_id();
        if labels.is_empty() {
            operations.add(&["metadata", "labels"], serde_json::Map::new())?;
        }
        if !self.is_bound() {
            operations.add(&["metadata", "labels", BOUND_TO], app_id)?;
        }
        if !labels.contains_key(APP_ID) {
            operations.add(&["metadata", "labels", APP_ID], app_id)?;
        }
        Ok(())
    }
}

/// Returns true if the relay must be a native sidecar, or `None` if only the pod's controller could
/// require that.
///
/// A native sidecar delays the app's start. A regular container keeps a deleted pod for its whole grace
/// period, which would delay a replacement that waits for the pod. It also keeps a Job from completing,
/// and starts too late for init containers.
fn is_native(pod: &AdmissionPod, options: &Options, is_annotated: bool) -> Option<bool> {
    if options.container.native || pod.runs_to_completion() {
        return Some(true);
    }
    if is_annotated {
        return Some(false);
    }
    let is_needed = !pod.spec.init_containers.is_empty()
        || pod.metadata.controller().is_none()
        || pod.metadata.terminates_before_replacement()
        || shutdown::grace_seconds(pod) > DEFAULT_GRACE_SECONDS;
    is_needed.then_some(true)
}

/// Returns a copy of `config` in which the default shutdown delay is [`SHORT_DELAY`].
///
/// A pod that uses a shared instance needs a delay even if sidecars have none, because the
/// instance's proxy calls the pod until it learns that the pod is terminating. A short delay is
/// enough, because the proxy and all other callers watch endpoints.
pub(super) fn with_short_delay(config: &SidecarConfig) -> SidecarConfig {
    SidecarConfig {
        shutdown_delay: SHORT_DELAY,
        ..config.clone()
    }
}

#[cfg(test)]
pub(super) mod tests;
