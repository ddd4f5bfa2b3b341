//! Builds the JSON Patch that injects the sidecar. The operations have a stable order (Dapr:
//! `pkg/injector/patcher`).

use std::slice;

use json_patch::Patch;
use k8s_openapi::api::core::v1::{Volume, VolumeMount};
use serde::Serialize;
use trilby_model::{
    APP_ID, DAPRD,
    rollout::CHOSEN_IMAGE,
    shared::{SIDECAR_FALLBACK, SIDECAR_INJECTED},
};

use crate::{
    Candidate, Component, Injection, InjectionInputs, SidecarConfig, Warning, app,
    components::{self, ComponentContainer, SOCKETS_FOLDER},
    operations::Operations,
    options::{CONFIGURATION, NO_BUILT_IN_STORE, TOKEN_SECRETS, plain},
    pod::Container,
    shutdown::Delay,
    sidecar::{Health, PodSecurity, Sidecar},
    volumes::{self, Volumes},
};

const CONTAINERS: &str = "containers";
const INIT_CONTAINERS: &str = "initContainers";
/// Label that monitoring systems use to find pods whose daprd serves metrics.
pub(crate) const METRICS_ENABLED: &str = "dapr.io/metrics-enabled";

// === impl Candidate ===

impl Candidate {
    /// Builds the patch that adds the sidecar to the pod. `components` are the Components in the
    /// pod's namespace. They are needed only if [`wants_components`](Self::wants_components)
    /// returns true.
    ///
    /// # Errors
    /// Fails if the patch would be too large or cannot be serialized as JSON.
    pub fn inject(
        mut self,
        config: &SidecarConfig,
        inputs: &InjectionInputs,
        components: &[Component],
    ) -> Result<Injection, serde_json::Error> {
        let containers = self.component_containers(components);
        let component_count = containers.len();
        let sockets = self.sockets(component_count > 0);
        let mut volumes = Volumes::of(&self.pod);
        let mounts = self.mounts(&volumes, inputs, sockets.as_ref());
        let delay = self.shutdown_delay();
        let mut operations = Operations::default();
        self.add_parents(&mut operations)?;
        operations.add_volumes(&mut volumes, self.volumes(config, inputs))?;
        let components = self.components(&mut volumes, containers, sockets.as_ref(), delay)?;
        // daprd scans for component sockets only once, at startup. Native sidecars start in order,
        // so a native daprd must come after the component containers.
        let (before, after) = if self.is_native() {
            (components, Operations::default())
        } else {
            (Operations::default(), components)
        };
        operations.list.extend(before.list);
        let sidecar = self.sidecar(config, inputs, mounts, sockets.as_ref(), delay);
        let daprd = sidecar.container();
        self.warnings.extend(self.conflicts(&daprd));
        self.warnings.extend(self.start_order_warning());
        self.add_container(&mut operations, component_count, daprd)?;
        self.add_labels(&mut operations)?;
        self.add_annotations(&mut operations)?;
        self.add_to_apps(&mut operations, component_count + 1)?;
        self.add_keepalive(&mut operations)?;
        let delay_additions = delay
            .into_iter()
            .flat_map(|delay| delay.additions(&self.pod));
        operations.extend(delay_additions);
        operations.list.extend(after.list);
        Ok(Injection {
            patch: Patch(operations.list),
            warnings: self.warnings,
        })
    }

    /// Adds any lists and maps that the pod lacks, so that later patch operations can append to
    /// them.
    fn add_parents(&self, operations: &mut Operations) -> Result<(), serde_json::Error> {
        if self.pod.spec.containers.is_empty() {
            operations.add(&["spec", "containers"], [(); 0])?;
        }
        if self.pod.metadata.labels.is_empty() {
            operations.add(&["metadata", "labels"], serde_json::Map::new())?;
        }
        if self.is_native() && self.pod.spec.init_containers.is_empty() {
            operations.add(&["spec", INIT_CONTAINERS], [(); 0])?;
        }
        Ok(())
    }

    fn volumes(&self, config: &SidecarConfig, inputs: &InjectionInputs) -> Vec<Volume> {
        let has_socket = !self.options.container.socket_path.is_empty();
        let socket = has_socket.then(volumes::socket);
        let token = inputs
            .identity_token
            .then(|| volumes::token(config.sentry_id()));
        socket.into_iter().chain(token).collect()
    }

    fn sidecar<'a>(
        &'a self,
        config: &'a SidecarConfig,
        inputs: &'a InjectionInputs,
        mounts: Vec<VolumeMount>,
        sockets: Option<&'a VolumeMount>,
        delay: Option<Delay>,
    ) -> Sidecar<'a> {
        Sidecar {
            config,
            inputs,
            options: &self.options,
            app_id: &self.app_id,
            namespace: &self.namespace,
            mounts,
            sockets_folder: sockets.map(|mount| mount.mount_path.as_str()),
            ignore_entrypoint: self.pod.tolerates_any(&config.entrypoint_tolerations),
            blocks_app_start: self.blocks_app_start(),
            ready: Health::Full,
            shutdown_delay: delay.and_then(Delay::daprd_seconds),
            security: PodSecurity {
                windows: self.pod.is_windows(),
                restricted: false,
                has_seccomp_profile: self.pod.has_seccomp_profile(),
            },
        }
    }

    pub(crate) const fn is_native(&self) -> bool {
        self.options.container.native
    }

    /// Adds daprd or a component container. `offset` is the number of containers that were added
    /// before it.
    fn add_container(
        &self,
        operations: &mut Operations,
        offset: usize,
        container: impl Serialize,
    ) -> Result<(), serde_json::Error> {
        let list = if self.is_native() {
            INIT_CONTAINERS
        } else {
            CONTAINERS
        };
        let position = self.start_position().map(|first| first + offset);
        let position = position.map_or_else(|| "-".to_owned(), |index| index.to_string());
        operations.add(&["spec", list, &position], container)
    }

    fn add_labels(&self, operations: &mut Operations) -> Result<(), serde_json::Error> {
        let metrics = self.options.listen.metrics.to_string();
        let labels = [
            (SIDECAR_INJECTED, "true"),
            (APP_ID, &self.app_id),
            (METRICS_ENABLED, &metrics),
        ];
        let fallback = self.is_fallback.then_some((SIDECAR_FALLBACK, "true"));
        labels
            .iter()
            .chain(&fallback)
            .try_for_each(|(label, value)| operations.add(&["metadata", "labels", label], value))
    }

    /// Adds the annotations that sentry and the operator read from the pod. Their settings are
    /// added if they came from a default. For a pod of `OpenFunction` or Knative, the derived
    /// annotations are added too. The image is recorded even while sidecar rollouts are disabled, so
    /// that enabling them does not restart pods whose image a webhook has rewritten.
    fn add_annotations(&self, operations: &mut Operations) -> Result<(), serde_json::Error> {
        let image = &self.options.container.image;
        operations.add(&["metadata", "annotations", CHOSEN_IMAGE], image)?;
        let container = &self.options.container;
        let [for_sidecar, for_app] = TOKEN_SECRETS;
        for (key, name) in [
            (CONFIGURATION, &self.options.services.configuration),
            (for_sidecar, &container.api_token_secret),
            (for_app, &container.app_token_secret),
        ] {
            if !name.is_empty() && !self.pod.metadata.annotations.contains_key(key) {
                operations.add(&["metadata", "annotations", key], name)?;
            }
        }
        let is_default = !self
            .pod
            .metadata
            .annotations
            .contains_key(NO_BUILT_IN_STORE);
        if self.options.services.no_secret_store && is_default {
            operations.add(&["metadata", "annotations", NO_BUILT_IN_STORE], "true")?;
        }
        self.annotations
            .iter()
            .try_for_each(|(key, value)| operations.add(&["metadata", "annotations", key], value))
    }

    /// Adds the variables and the socket to the containers that can call daprd. `added` is the number
    /// of containers that the patch has inserted before the later init containers.
    fn add_to_apps(
        &self,
        operations: &mut Operations,
        added: usize,
    ) -> Result<(), serde_json::Error> {
        let regular = self.containers(false);
        let regular = regular.map(|(index, container)| ((CONTAINERS, index), container));
        let later = self.later_init_containers();
        let later = later.map(|(index, container)| ((INIT_CONTAINERS, index + added), container));
        let apps: Vec<_> = regular.chain(later).collect();
        let variables = app::variables(&self.options);
        for (place, container) in &apps {
            app::add_variables(operations, *place, container, &variables)?;
        }
        let path = &self.options.container.socket_path;
        if path.is_empty() {
            return Ok(());
        }
        let mount = volumes::mount(volumes::SOCKET, path);
        apps.into_iter()
            .try_for_each(|(place, container)| app::add_mount(operations, place, container, &mount))
    }

    /// Returns the patch operations that set up pluggable components. The operations cover the
    /// pod's existing component containers and the `added` containers. The result is empty if there
    /// are no components.
    fn components(
        &self,
        volumes: &mut Volumes,
        added: Vec<ComponentContainer>,
        sockets: Option<&VolumeMount>,
        delay: Option<Delay>,
    ) -> Result<Operations, serde_json::Error> {
        let mut operations = Operations::default();
        let Some(mount) = sockets else {
            return Ok(operations);
        };
        operations.add_volumes(volumes, vec![volumes::empty(volumes::COMPONENTS)])?;
        let variable = plain(SOCKETS_FOLDER, mount.mount_path.as_str());
        for (index, container) in self.containers(true) {
            app::add_variables(
                &mut operations,
                (CONTAINERS, index),
                container,
                slice::from_ref(&variable),
            )?;
            app::add_mount(&mut operations, (CONTAINERS, index), container, mount)?;
        }
        for (offset, container) in added.into_iter().enumerate() {
            let empty = container.volumes().iter().map(|name| volumes::empty(name));
            operations.add_volumes(volumes, empty.collect())?;
            let container = container.finish(&variable, mount, self.is_native(), delay)?;
            self.add_container(&mut operations, offset, container)?;
        }
        Ok(operations)
    }

    /// If `declared` is true, returns the pod's containers that are declared as pluggable
    /// components. Otherwise, returns all other containers.
    pub(crate) fn containers(&self, declared: bool) -> impl Iterator<Item = (usize, &Container)> {
        let names = &self.options.components.declared;
        let containers = self.pod.spec.containers.iter().enumerate();
        containers.filter(move |(_, container)| names.contains(&container.name) == declared)
    }

    fn component_containers(&mut self, components: &[Component]) -> Vec<ComponentContainer> {
        let spec = &self.pod.spec;
        let own = spec
            .containers
            .iter()
            .map(|container| container.name.as_str());
        let init = spec
            .init_containers
            .iter()
            .map(|container| container.name.as_str());
        let taken: Vec<&str> = own.chain(init).chain([DAPRD]).collect();
        components::containers(components, &self.app_id, &taken, &mut self.warnings)
    }

    /// Returns the volume mount for the component sockets, or `None` if the pod has no pluggable
    /// components. `injected` is true if the patch adds component containers.
    fn sockets(&self, injected: bool) -> Option<VolumeMount> {
        let any = injected || self.containers(true).next().is_some();
        any.then(|| volumes::mount(volumes::COMPONENTS, &self.options.components.folder))
    }

    /// Returns daprd's volume mounts. If an annotation names a volume that the pod does not have,
    /// that mount is skipped with a warning.
    fn mounts(
        &mut self,
        volumes: &Volumes,
        inputs: &InjectionInputs,
        sockets: Option<&VolumeMount>,
    ) -> Vec<VolumeMount> {
        let container = &self.options.container;
        let mut mounts = Vec::new();
        for requested in &container.mounts {
            if volumes.contains(&requested.volume) {
                mounts.push(volumes::annotated_mount(requested));
            } else {
                self.warnings
                    .push(volume_missing(&requested.volume, requested.read_only));
            }
        }
        if !container.socket_path.is_empty() {
            mounts.push(volumes::mount(volumes::SOCKET, volumes::SOCKET_PATH));
        }
        mounts.extend(inputs.identity_token.then(volumes::token_mount));
        mounts.extend(sockets.cloned());
        mounts
    }
}

fn volume_missing(volume: &str, read_only: bool) -> Warning {
    let key = if read_only {
        "dapr.io/volume-mounts"
    } else {
        "dapr.io/volume-mounts-rw"
    };
    let remedy = "add it to spec.volumes, or remove it from the annotation";
    Warning::annotation(
        key,
        volume,
        "is not a volume of the pod and was not mounted",
        remedy,
    )
}

#[cfg(test)]
mod tests;
