//! Container options: image, environment, resources, probes, volume mounts and pluggable
//! components.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::{
    api::core::v1::ResourceRequirements, apimachinery::pkg::api::resource::Quantity as Amount,
};
use trilby_config::Quantity;
use trilby_model::{pod::SIDECAR_IMAGE, shared::API_TLS_SECRET};

use super::{env::Env, reader::Reader};

const API_TOKEN_SECRET: &str = "dapr.io/api-token-secret";
const APP_TOKEN_SECRET: &str = "dapr.io/app-token-secret";
/// The annotations that name the Secrets of the API token and the app token. The operator also reads
/// them from the pod, because daprd accepts an empty token.
pub const TOKEN_SECRETS: [&str; 2] = [API_TOKEN_SECRET, APP_TOKEN_SECRET];
/// Annotation that chooses between a native sidecar and a regular container.
pub(crate) const NATIVE: &str = "dapr.io/enable-native-sidecar";
/// Annotation that names the init container before which a native sidecar starts.
pub(crate) const START_BEFORE: &str = "trilby.dev/start-sidecar-before";

#[derive(Clone, Debug)]
pub(crate) struct Container {
    pub(crate) image: String,
    pub(crate) env: Env,
    pub(crate) api_token_secret: String,
    pub(crate) app_token_secret: String,
    /// Name of the TLS Secret that a shared instance uses for connections from apps. Empty if these
    /// connections are not encrypted.
    pub(crate) api_tls_secret: String,
    /// True if a pod that is bound to a shared instance gets a relay.
    pub(crate) relay: bool,
    pub(crate) relay_resources: ResourceRequirements,
    pub(crate) resources: ResourceRequirements,
    pub(crate) liveness: Probe,
    pub(crate) readiness: Probe,
    pub(crate) seccomp_profile: String,
    pub(crate) mounts: Vec<Mount>,
    /// Path at which the app containers mount the folder with daprd's Unix domain sockets. Empty if
    /// these sockets are not used.
    pub(crate) socket_path: String,
    pub(crate) native: bool,
    /// Name of the init container before which daprd starts, if any.
    pub(crate) start_before: Option<String>,
}

/// Settings of a container probe. All durations are in seconds.
#[derive(Clone, Debug)]
pub(crate) struct Probe {
    pub(crate) delay: i32,
    pub(crate) timeout: i32,
    pub(crate) period: i32,
    pub(crate) threshold: i32,
}

/// A pod volume to mount into the daprd container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mount {
    pub(crate) volume: String,
    pub(crate) path: String,
    pub(crate) read_only: bool,
}

/// Options for pluggable components.
#[derive(Clone, Debug)]
pub(crate) struct Components {
    /// True if the injector adds pluggable component containers to the pod. The Components in the
    /// pod's namespace define these containers.
    pub(crate) inject: bool,
    /// Names of the pod's existing containers that are pluggable components.
    pub(crate) declared: BTreeSet<String>,
    pub(crate) folder: String,
}

// === impl Container ===

impl Container {
    pub(super) fn read(reader: &mut Reader<'_>, image: &str, native: bool) -> Self {
        Self {
            image: reader.text(SIDECAR_IMAGE, image),
            env: Env::read(reader),
            api_token_secret: reader.text(API_TOKEN_SECRET, ""),
            app_token_secret: reader.text(APP_TOKEN_SECRET, ""),
            api_tls_secret: reader.text(API_TLS_SECRET, ""),
            relay: reader.safeguard("trilby.dev/relay"),
            relay_resources: resources(reader, "trilby.dev/relay"),
            resources: resources(reader, "dapr.io/sidecar"),
            liveness: liveness(reader),
            readiness: readiness(reader),
            seccomp_profile: reader.text("dapr.io/sidecar-seccomp-profile-type", ""),
            mounts: mounts(reader),
            socket_path: reader.text("dapr.io/unix-domain-socket-path", ""),
            native: reader.flag(NATIVE, native),
            start_before: reader
                .optional_text(START_BEFORE)
                .filter(|name| !name.is_empty()),
        }
    }
}

fn liveness(reader: &mut Reader<'_>) -> Probe {
    Probe {
        delay: reader.integer("dapr.io/sidecar-liveness-probe-delay-seconds", 180),
        timeout: reader.integer("dapr.io/sidecar-liveness-probe-timeout-seconds", 3),
        period: reader.integer("dapr.io/sidecar-liveness-probe-period-seconds", 10),
        threshold: reader.integer("dapr.io/sidecar-liveness-probe-threshold", 5),
    }
}

fn readiness(reader: &mut Reader<'_>) -> Probe {
    Probe {
        delay: reader.integer("dapr.io/sidecar-readiness-probe-delay-seconds", 1),
        timeout: reader.integer("dapr.io/sidecar-readiness-probe-timeout-seconds", 1),
        period: reader.integer("dapr.io/sidecar-readiness-probe-period-seconds", 1),
        threshold: reader.integer("dapr.io/sidecar-readiness-probe-threshold", 5),
    }
}

/// Reads the CPU and memory requests and limits. If any of these four values is invalid, all four
/// are ignored.
fn resources(reader: &mut Reader<'_>, prefix: &str) -> ResourceRequirements {
    let names = ["cpu-request", "memory-request", "cpu-limit", "memory-limit"];
    let amounts = names.map(|name| amount(reader, &format!("{prefix}-{name}")));
    let [
        Ok(cpu_request),
        Ok(memory_request),
        Ok(cpu_limit),
        Ok(memory_limit),
    ] = amounts
    else {
        return ResourceRequirements::default();
    };
    ResourceRequirements {
        requests: list(cpu_request, memory_request),
        limits: list(cpu_limit, memory_limit),
        claims: None,
    }
}

/// Reads a resource quantity. Returns `None` if the annotation is missing or empty. Records a
/// warning and returns an error if the value is invalid.
fn amount(reader: &mut Reader<'_>, key: &str) -> Result<Option<Amount>, ()> {
    let value = reader.raw(key).unwrap_or_default();
    match value.parse::<Quantity>() {
        _ if value.is_empty() => Ok(None),
        Ok(quantity) => Ok(Some(Amount(quantity.to_string()))),
        Err(_) => {
            let problem = "is not a valid quantity, so all resource annotations were ignored";
            reader.warn(
                key,
                value,
                problem,
                "use a value such as \"100m\" or \"128Mi\"",
            );
            Err(())
        }
    }
}

fn list(cpu: Option<Amount>, memory: Option<Amount>) -> Option<BTreeMap<String, Amount>> {
    let amounts = [("cpu", cpu), ("memory", memory)];
    let amounts: BTreeMap<_, _> = amounts
        .into_iter()
        .filter_map(|(name, amount)| Some((name.into(), amount?)))
        .collect();
    (!amounts.is_empty()).then_some(amounts)
}

/// Reads the volume mounts. Read-only mounts come first.
fn mounts(reader: &mut Reader<'_>) -> Vec<Mount> {
    let mut mounts = mount_list(reader, "dapr.io/volume-mounts", true);
    mounts.extend(mount_list(reader, "dapr.io/volume-mounts-rw", false));
    mounts
}

fn mount_list(reader: &mut Reader<'_>, key: &str, read_only: bool) -> Vec<Mount> {
    let mut mounts = Vec::new();
    let entries = reader
        .raw(key)
        .unwrap_or_default()
        .split(',')
        .map(str::trim);
    for entry in entries.filter(|entry| !entry.is_empty()) {
        match entry.split(':').collect::<Vec<_>>()[..] {
            [volume, path] => mounts.push(Mount {
                volume: volume.into(),
                path: path.into(),
                read_only,
            }),
            _ => reader.warn(
                key,
                entry,
                "was ignored",
                "use the form volume:path with exactly one colon",
            ),
        }
    }
    mounts
}

// === impl Components ===

impl Components {
    pub(super) fn read(reader: &mut Reader<'_>, default_folder: &str) -> Self {
        let declared = reader
            .raw("dapr.io/pluggable-components")
            .unwrap_or_default()
            .split(',');
        Self {
            inject: reader.flag("dapr.io/inject-pluggable-components", false),
            declared: declared
                .filter(|name| !name.is_empty())
                .map(str::to_owned)
                .collect(),
            folder: folder(reader, default_folder),
        }
    }
}

/// Returns the folder of the component sockets. Returns `default` if the annotation is missing or
/// empty, because a volume mount needs a path.
fn folder(reader: &mut Reader<'_>, default: &str) -> String {
    const KEY: &str = "dapr.io/pluggable-components-sockets-folder";
    let annotated = reader.raw(KEY).filter(|folder| !folder.is_empty());
    annotated.unwrap_or(default).to_owned()
}
