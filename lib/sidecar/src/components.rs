//! Builds the containers of pluggable components. A Component defines its container in the
//! `dapr.io/component-container` annotation.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, EnvVar, VolumeMount};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use trilby_model::{is_in_scope, quoted};

use crate::{Warning, pod::nullable, shutdown::Delay};

/// Annotation of a Component that defines the container of a pluggable component.
pub(crate) const CONTAINER: &str = "dapr.io/component-container";
/// Environment variable that holds the folder of the pluggable component sockets.
pub(crate) const SOCKETS_FOLDER: &str = "DAPR_COMPONENT_SOCKETS_FOLDER";

/// The fields of a Component that affect injection.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Component {
    /// Name and annotations of the Component.
    #[serde(default, deserialize_with = "nullable")]
    metadata: Metadata,
    /// App IDs that may use the Component. An empty list allows all apps.
    #[serde(default, deserialize_with = "nullable")]
    scopes: Vec<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
struct Metadata {
    #[serde(default, deserialize_with = "nullable")]
    name: String,
    #[serde(default, deserialize_with = "nullable")]
    annotations: BTreeMap<String, String>,
}

/// A pluggable component container to add to the pod. Unknown fields are preserved.
#[derive(Debug)]
pub(crate) struct ComponentContainer {
    name: String,
    image: Option<String>,
    volumes: Vec<String>,
    body: Map<String, Value>,
}

/// Returns the component containers for `app_id`, at most one per image. A container whose name is
/// in `taken` is skipped with a warning.
pub(crate) fn containers(
    components: &[Component],
    app_id: &str,
    taken: &[&str],
    warnings: &mut Vec<Warning>,
) -> Vec<ComponentContainer> {
    let mut accepted: Vec<ComponentContainer> = Vec::new();
    for component in components
        .iter()
        .filter(|component| component.is_for(app_id))
    {
        let Some(container) = component.container(warnings) else {
            continue;
        };
        let same_image = |other: &ComponentContainer| other.image == container.image;
        let same_name = |other: &ComponentContainer| other.name == container.name;
        if accepted.iter().any(same_image) {
            continue;
        }
        if taken.contains(&container.name.as_str()) || accepted.iter().any(same_name) {
            warnings.push(name_taken(&container.name));
            continue;
        }
        accepted.push(container);
    }
    accepted
}

fn name_taken(name: &str) -> Warning {
    Warning::new(format!(
        "the component container {} was not added, because the pod already has a container with \
         that name; rename it in the {CONTAINER} annotation of the Component",
        quoted(name)
    ))
}

// === impl Component ===

impl Component {
    fn is_for(&self, app_id: &str) -> bool {
        is_in_scope(&self.scopes, app_id)
    }

    fn container(&self, warnings: &mut Vec<Warning>) -> Option<ComponentContainer> {
        let text = self
            .metadata
            .annotations
            .get(CONTAINER)
            .filter(|text| !text.is_empty())?;
        let container = ComponentContainer::read(text, &self.metadata.name);
        if container.is_none() {
            let problem = format!(
                "on Component {} is not a valid container and was ignored",
                quoted(&self.metadata.name)
            );
            let remedy = "use a container spec in JSON format";
            warnings.push(Warning::annotation(CONTAINER, text, &problem, remedy));
        }
        container
    }
}

// === impl ComponentContainer ===

impl ComponentContainer {
    fn read(text: &str, component: &str) -> Option<Self> {
        let mut body: Map<String, Value> = serde_json::from_str(text).ok()?;
        body.retain(|_, value| !value.is_null());
        if body.get("name").is_none_or(|name| name == "") {
            body.insert("name".into(), component.into());
        }
        // Parsing as a typed container checks that the API server will be able to parse it.
        let container: Container = serde_json::from_value(Value::Object(body.clone())).ok()?;
        let mounts = container.volume_mounts.unwrap_or_default();
        let volumes = mounts.into_iter().map(|mount| mount.name).collect();
        Some(Self {
            name: container.name,
            image: container.image,
            volumes,
            body,
        })
    }

    /// Returns the names of the volumes that the container mounts.
    pub(crate) fn volumes(&self) -> &[String] {
        &self.volumes
    }

    /// Adds the socket folder's environment variable and volume mount to the container. Returns the
    /// container as JSON.
    ///
    /// `native` is true if daprd is a native sidecar. In that case, this container becomes a native
    /// sidecar too, so that it terminates with the pod. During a shutdown `delay`, the container
    /// keeps running because daprd still needs it.
    pub(crate) fn finish(
        mut self,
        variable: &EnvVar,
        mount: &VolumeMount,
        native: bool,
        delay: Option<Delay>,
    ) -> Result<Value, serde_json::Error> {
        push(&mut self.body, "env", serde_json::to_value(variable)?);
        push(&mut self.body, "volumeMounts", serde_json::to_value(mount)?);
        if native {
            self.body.insert("restartPolicy".into(), "Always".into());
        }
        if let Some(delay) = delay {
            let lifecycle = self.body.entry("lifecycle").or_insert_with(|| json!({}));
            if let Some(hooks) = lifecycle.as_object_mut() {
                hooks.entry("preStop").or_insert_with(|| delay.hook());
            }
        }
        Ok(Value::Object(self.body))
    }
}

fn push(body: &mut Map<String, Value>, list: &str, value: Value) {
    match body.get_mut(list) {
        Some(Value::Array(values)) => values.push(value),
        _ => {
            body.insert(list.into(), Value::Array(vec![value]));
        }
    }
}
