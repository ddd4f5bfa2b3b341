//! Reads the cluster-wide sidecar settings from the injector's environment variables. An empty
//! variable counts as unset, except for `SIDECAR_IMAGE`, `SIDECAR_IMAGE_PULL_POLICY` and
//! `DAPR_COMPONENT_SOCKETS_FOLDER`.

use std::collections::BTreeMap;

use trilby_config::{cluster_domain, truthy};
use trilby_model::shared::{MODE, Mode};

use trilby_model::rollout::Images;

use crate::{
    Actors, Defaults, Native, PullPolicy, SecurityDefaults, SidecarConfig,
    TerminationMessagePolicy, Toleration, Warning, is_setting,
};

const PLACEMENT: &str = "placement";
const PLACEMENT_ADDRESS: &str = "dapr-placement-server:50005";
const DOMAIN: &str = "cluster.local";
const TRUST_DOMAIN: &str = "cluster.local";
/// Maximum shutdown delay, in seconds. A longer delay is treated as a configuration mistake.
const MAX_DELAY_SECONDS: u32 = 3600;
const MODES: &str = "a valid trilby.dev/mode (sidecar, shared-deployment or shared-daemonset)";
/// Default folder of the pluggable component sockets. It equals daprd's default.
const SOCKETS_FOLDER: &str = "/tmp/dapr-components-sockets";

/// A missing or invalid environment variable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EnvironmentError {
    /// A required variable is not set.
    #[error("the environment variable {0} must be set")]
    Missing(&'static str),
    /// A variable has an invalid value.
    #[error("the environment variable {name} is \"{value}\", which is not {expected}")]
    Invalid {
        /// Name of the variable.
        name: &'static str,
        /// The invalid value.
        value: String,
        /// Description of the expected value.
        expected: &'static str,
    },
}

/// Looks up an environment variable. Returns `None` if it is not set.
type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

// === impl SidecarConfig ===

impl SidecarConfig {
    /// Reads the sidecar configuration from environment variables. `env` returns the value of a
    /// variable.
    ///
    /// The cluster domain comes from `resolv_conf` unless `KUBE_CLUSTER_DOMAIN` is set. If
    /// `scheduler` is true, sidecars receive the scheduler's address. If an invalid value merely
    /// disables a feature, it produces a warning instead of an error.
    ///
    /// # Errors
    /// Fails if a required variable is missing or a value is invalid.
    pub fn read(
        env: Lookup<'_>,
        resolv_conf: &str,
        scheduler: bool,
    ) -> Result<(Self, Vec<Warning>), EnvironmentError> {
        let mut config = config(env, resolv_conf, scheduler)?;
        config.actors = actors(env, &config)?;
        config.reminders = reminders(env, &config)?;
        let tolerations = tolerations(&text(env, "IGNORE_ENTRYPOINT_TOLERATIONS"));
        let (tolerations, warning) = match tolerations {
            Ok(tolerations) => (tolerations, None),
            Err(warning) => (Vec::new(), Some(warning)),
        };
        config.entrypoint_tolerations = tolerations;
        Ok((config, warning.into_iter().collect()))
    }

    /// Returns a default configuration, with placeholder values for the two required environment
    /// variables. Use this configuration for work that does not depend on a real cluster's
    /// settings.
    pub fn placeholder() -> Option<Self> {
        let needed = ["NAMESPACE", "SIDECAR_IMAGE"];
        let env = |name: &str| needed.contains(&name).then(|| "-".to_owned());
        Some(Self::read(&env, "", false).ok()?.0)
    }
}

impl std::str::FromStr for Defaults {
    type Err = EnvironmentError;

    /// Parses the cluster's defaults in the format of the variable `SIDECAR_DEFAULTS`.
    fn from_str(json: &str) -> Result<Self, EnvironmentError> {
        defaults(&|_| Some(json.to_owned()))
    }
}

fn config(
    env: Lookup<'_>,
    resolv_conf: &str,
    scheduler: bool,
) -> Result<SidecarConfig, EnvironmentError> {
    let namespace = non_empty(env, "NAMESPACE").ok_or(EnvironmentError::Missing("NAMESPACE"))?;
    Ok(SidecarConfig {
        image: env("SIDECAR_IMAGE").ok_or(EnvironmentError::Missing("SIDECAR_IMAGE"))?,
        rollout_images: non_empty(env, "SIDECAR_ROLLOUTS_INITIAL_IMAGE")
            .map(|image| Images::only(&image)),
        pull_policy: pull_policy(env),
        termination_message_policy: termination_message_policy(env)?,
        namespace,
        domain: non_empty(env, "KUBE_CLUSTER_DOMAIN")
            .unwrap_or_else(|| cluster_domain(resolv_conf).unwrap_or(DOMAIN).to_owned()),
        trust_domain: non_empty(env, "DAPR_CONTROL_PLANE_TRUST_DOMAIN")
            .unwrap_or_else(|| TRUST_DOMAIN.into()),
        actors: None,
        reminders: None,
        scheduler,
        shared_instances: is_on_or_unset(env, "SHARED_INSTANCES_ENABLED"),
        proxy_image: text(env, "SHARED_PROXY_IMAGE"),
        host_ip: truthy(&text(env, "ENABLE_K8S_DOWNWARD_APIS")),
        native: native(env),
        shutdown_delay: shutdown_delay(env)?,
        defaults: defaults(env)?,
        entrypoint_tolerations: Vec::new(),
        sockets_folder: env("DAPR_COMPONENT_SOCKETS_FOLDER")
            .unwrap_or_else(|| SOCKETS_FOLDER.into()),
        security: security(env)?,
    })
}

fn native(env: Lookup<'_>) -> Native {
    if truthy(&text(env, "NATIVE_SIDECAR_ENABLED")) {
        Native::All
    } else if is_on_or_unset(env, "NATIVE_SIDECAR_IN_JOBS") {
        Native::WhereNeeded
    } else {
        Native::None
    }
}

/// Reads the default shutdown delay, in seconds.
fn shutdown_delay(env: Lookup<'_>) -> Result<u32, EnvironmentError> {
    /// One second for the pod's actors and endpoints to move, and one for daprd to stop before the app.
    const DEFAULT_DELAY_SECONDS: u32 = 2;
    const NAME: &str = "SHUTDOWN_DELAY_SECONDS";
    let value = text(env, NAME);
    match value.parse() {
        _ if value.is_empty() => Ok(DEFAULT_DELAY_SECONDS),
        Ok(seconds @ 0..=MAX_DELAY_SECONDS) => Ok(seconds),
        _ => Err(invalid(NAME, value, "an integer from 0 to 3600")),
    }
}

fn pull_policy(env: Lookup<'_>) -> PullPolicy {
    env("SIDECAR_IMAGE_PULL_POLICY").map_or(PullPolicy::Always, |value| PullPolicy::parse(&value))
}

/// Reads `SIDECAR_TERMINATION_MESSAGE_POLICY`. The default keeps daprd's log, which can contain
/// passwords, out of the pod status.
fn termination_message_policy(
    env: Lookup<'_>,
) -> Result<TerminationMessagePolicy, EnvironmentError> {
    const NAME: &str = "SIDECAR_TERMINATION_MESSAGE_POLICY";
    let value = text(env, NAME);
    match value.as_str() {
        "FallbackToLogsOnError" => Ok(TerminationMessagePolicy::FallbackToLogsOnError),
        "" | "File" => Ok(TerminationMessagePolicy::File),
        _ => Err(invalid(NAME, value, "File or FallbackToLogsOnError")),
    }
}

/// Reads the security context defaults. Each option is enabled unless configured otherwise, so that
/// sidecars pass the `restricted` Pod Security Standard.
fn security(env: Lookup<'_>) -> Result<SecurityDefaults, EnvironmentError> {
    Ok(SecurityDefaults {
        run_as_non_root: is_on_or_unset(env, "SIDECAR_RUN_AS_NON_ROOT"),
        read_only_root: is_on_or_unset(env, "SIDECAR_READ_ONLY_ROOT_FILESYSTEM"),
        drop_all_capabilities: is_on_or_unset(env, "SIDECAR_DROP_ALL_CAPABILITIES"),
        runtime_seccomp: is_on_or_unset(env, "SIDECAR_SECCOMP_RUNTIME_DEFAULT"),
        run_as_user: id(env, "SIDECAR_RUN_AS_USER")?,
        run_as_group: id(env, "SIDECAR_RUN_AS_GROUP")?,
    })
}

fn id(env: Lookup<'_>, name: &'static str) -> Result<Option<i64>, EnvironmentError> {
    let value = non_empty(env, name);
    let id = |value: String| {
        value
            .parse()
            .map_err(|_| invalid(name, value, "an integer"))
    };
    value.map(id).transpose()
}

/// Parses a JSON list of tolerations. Invalid JSON produces only a warning, because existing charts
/// expect the injector to start despite such a value.
fn tolerations(json: &str) -> Result<Vec<Toleration>, Warning> {
    if json.is_empty() {
        return Ok(Vec::new());
    }
    serde_json::from_str(json).map_err(|error| {
        Warning::new(format!(
            "IGNORE_ENTRYPOINT_TOLERATIONS is not a JSON list of tolerations and was ignored: \
             {error}"
        ))
    })
}

/// Reads `SIDECAR_DEFAULTS`, a JSON object that maps annotations to their default values.
fn defaults(env: Lookup<'_>) -> Result<Defaults, EnvironmentError> {
    const NAME: &str = "SIDECAR_DEFAULTS";
    let Some(json) = non_empty(env, NAME) else {
        return Ok(Defaults::default());
    };
    let expected = "a JSON object that maps dapr.io or trilby.dev annotations to strings";
    let annotations: BTreeMap<String, String> =
        serde_json::from_str(&json).map_err(|_| invalid(NAME, json, expected))?;
    if let Some(foreign) = annotations.keys().find(|key| !is_setting(key)) {
        return Err(invalid(NAME, foreign.clone(), expected));
    }
    if let Some(mode) = annotations
        .get(MODE)
        .filter(|mode| mode.parse::<Mode>().is_err())
    {
        return Err(invalid(NAME, mode.clone(), MODES));
    }
    match Defaults::of_cluster(annotations) {
        (defaults, rejected) if rejected.is_empty() => Ok(defaults),
        (_, rejected) => Err(invalid(
            NAME,
            rejected.join(" "),
            "an annotation that supports a default value",
        )),
    }
}

fn actors(env: Lookup<'_>, config: &SidecarConfig) -> Result<Option<Actors>, EnvironmentError> {
    if !is_on_or_unset(env, "ACTORS_ENABLED") {
        return Ok(None);
    }
    let placement = |service: &str| address(config, "ACTORS_SERVICE_ADDRESS", service);
    let Some(name) = non_empty(env, "ACTORS_SERVICE_NAME") else {
        return Ok(Some(Actors::Placement(placement(PLACEMENT_ADDRESS)?)));
    };
    let address = placement(&text(env, "ACTORS_SERVICE_ADDRESS"))?;
    Ok(Some(match name.as_str() {
        PLACEMENT => Actors::Placement(address),
        _ => Actors::Service(format!("{name}:{address}")),
    }))
}

/// Reads the reminders service setting and returns it as `name:host:port`. The name `default` means
/// that no separate service handles reminders.
fn reminders(env: Lookup<'_>, config: &SidecarConfig) -> Result<Option<String>, EnvironmentError> {
    let name = non_empty(env, "REMINDERS_SERVICE_NAME").filter(|name| name != "default");
    let service = text(env, "REMINDERS_SERVICE_ADDRESS");
    let full = |name| {
        Ok(format!(
            "{name}:{}",
            address(config, "REMINDERS_SERVICE_ADDRESS", &service)?
        ))
    };
    name.map(full).transpose()
}

/// Expands `name:port` to the fully qualified address of a control plane service.
fn address(
    config: &SidecarConfig,
    name: &'static str,
    service: &str,
) -> Result<String, EnvironmentError> {
    let parsed = service.split_once(':').filter(|(host, _)| !host.is_empty());
    let parsed = parsed.and_then(|(host, port)| Some((host, port.parse().ok()?)));
    match parsed {
        Some((host, port @ 1_u16..)) => Ok(config.address(host, port)),
        _ => Err(invalid(
            name,
            service.to_owned(),
            "a service address of the form name:port",
        )),
    }
}

fn text(env: Lookup<'_>, name: &str) -> String {
    env(name).unwrap_or_default()
}

/// Returns the value of a boolean variable that defaults to true.
fn is_on_or_unset(env: Lookup<'_>, name: &str) -> bool {
    non_empty(env, name).is_none_or(|value| truthy(&value))
}

fn non_empty(env: Lookup<'_>, name: &str) -> Option<String> {
    env(name).filter(|value| !value.is_empty())
}

const fn invalid(name: &'static str, value: String, expected: &'static str) -> EnvironmentError {
    EnvironmentError::Invalid {
        name,
        value,
        expected,
    }
}

#[cfg(test)]
mod tests;
