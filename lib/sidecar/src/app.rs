//! Adds environment variables and volume mounts to a pod's existing containers. Existing entries
//! are never changed.

use k8s_openapi::api::core::v1::{EnvVar, VolumeMount};
use trilby_model::shared::RELAY;

use crate::{
    operations::Operations,
    options::{Options, plain},
    pod::{AdmissionPod, Container},
    sidecar::HTTP_PORT,
};

/// Returns the environment variables that an app uses to find its sidecar.
pub(crate) fn variables(options: &Options) -> Vec<EnvVar> {
    let mut variables = vec![
        plain("DAPR_HTTP_PORT", HTTP_PORT.to_string()),
        plain("DAPR_GRPC_PORT", options.listen.grpc_port.to_string()),
    ];
    variables.extend(
        options
            .app
            .known_protocol()
            .map(|known| plain("APP_PROTOCOL", known)),
    );
    variables
}

/// Adds `variables` to the container at `index` in `list`. Skips variables that the container
/// already defines.
pub(crate) fn add_variables(
    operations: &mut Operations,
    (list, index): (&str, usize),
    container: &Container,
    variables: &[EnvVar],
) -> Result<(), serde_json::Error> {
    let index = index.to_string();
    if container.env.is_empty() {
        return operations.add(&["spec", list, &index, "env"], variables);
    }
    let has = |name: &str| container.env.iter().any(|variable| variable.name == name);
    let missing = variables.iter().filter(|variable| !has(&variable.name));
    missing
        .into_iter()
        .try_for_each(|variable| operations.add(&["spec", list, &index, "env", "-"], variable))
}

/// Adds `mount` to the container at `index` in `list`. Does nothing if the container already has a
/// mount with the same name or path.
pub(crate) fn add_mount(
    operations: &mut Operations,
    (list, index): (&str, usize),
    container: &Container,
    mount: &VolumeMount,
) -> Result<(), serde_json::Error> {
    let index = index.to_string();
    let mounts = &container.volume_mounts;
    if mounts.is_empty() {
        return operations.add(&["spec", list, &index, "volumeMounts"], [mount]);
    }
    if mounts
        .iter()
        .any(|existing| existing.name == mount.name || existing.mount_path == mount.mount_path)
    {
        return Ok(());
    }
    operations.add(&["spec", list, &index, "volumeMounts", "-"], mount)
}

/// Returns the init containers and the containers of `pod`, except its relay. Each one comes with its
/// list and its position.
pub(crate) fn app_containers(
    pod: &AdmissionPod,
) -> impl Iterator<Item = ((&'static str, usize), &Container)> {
    let lists = [
        ("initContainers", &pod.spec.init_containers),
        ("containers", &pod.spec.containers),
    ];
    let all = lists.into_iter().flat_map(|(list, containers)| {
        let numbered = containers.iter().enumerate();
        numbered.map(move |(index, container)| ((list, index), container))
    });
    all.filter(|(_, container)| container.name != RELAY)
}
