//! Reads labels and settings of a `SharedInstance`.

use k8s_openapi::jiff::SignedDuration;
use kube_core::ResourceExt as _;
use trilby_crds::shared_instance::SharedInstance;

use crate::manager::{MANAGED_BY, MANAGER};

/// How long an idle instance is kept by default. Applies to instances that were created from
/// workload annotations.
const DEFAULT_IDLE_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);

/// Annotation with a copy of `status.workloadConfiguration`, because a restore drops the status.
/// Tenants cannot write it, unlike the annotations of an `ApiKey`.
pub(crate) const WORKLOAD_CONFIGURATION: &str = "trilby.dev/workload-configuration";
/// The annotation in which a workload names its Configuration.
pub(crate) const CONFIGURATION: &str = "dapr.io/config";

/// Returns true if Trilby created the `SharedInstance` from workload annotations.
pub(crate) fn is_managed(instance: &SharedInstance) -> bool {
    let labels = instance.metadata.labels.as_ref();
    labels
        .and_then(|labels| labels.get(MANAGED_BY))
        .is_some_and(|value| value == MANAGER)
}

/// Returns the Configuration that the app's workloads last used, if the app has ever had a key.
pub(crate) fn workload_configuration(instance: &SharedInstance) -> Option<&String> {
    let status = instance.status.as_ref();
    status
        .and_then(|status| status.workload_configuration.as_ref())
        .or_else(|| instance.annotations().get(WORKLOAD_CONFIGURATION))
}

/// Returns true if the instance holds settings for daprd that no workload would restore.
pub(crate) fn has_own_settings(instance: &SharedInstance) -> bool {
    let spec = instance.spec.as_ref();
    workload_configuration(instance).is_some()
        || spec.is_some_and(|spec| spec.annotations.is_some() || spec.resources.is_some())
}

/// Returns how long the instance is kept after it becomes idle.
pub(crate) fn idle_after(instance: &SharedInstance) -> SignedDuration {
    let idle = instance.spec.as_ref().and_then(|spec| spec.idle.as_ref());
    duration(idle.and_then(|idle| idle.after.as_deref())).unwrap_or(DEFAULT_IDLE_TIMEOUT)
}

/// Parses a Go duration such as `10m`. Returns `None` if it is missing or invalid. The API server
/// normally rejects invalid durations.
pub(crate) fn duration(text: Option<&str>) -> Option<SignedDuration> {
    let parsed: trilby_config::GoDuration = text?.parse().ok()?;
    SignedDuration::try_from(parsed.as_std()?).ok()
}
