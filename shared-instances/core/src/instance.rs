//! What a `SharedInstance` says of itself.

use k8s_openapi::jiff::SignedDuration;
use trilby_crds::shared_instance::SharedInstance;

use super::{MANAGED_BY, MANAGER};

/// How long an instance that was made for annotations outlives the last of its workloads, if
/// nobody says.
const IDLE: SignedDuration = SignedDuration::from_mins(10);

/// Whether it was made for annotations.
pub(super) fn is_managed(instance: &SharedInstance) -> bool {
    let labels = instance.metadata.labels.as_ref();
    labels
        .and_then(|labels| labels.get(MANAGED_BY))
        .is_some_and(|value| value == MANAGER)
}

/// How long it stays when nothing uses it.
pub(super) fn idle_after(instance: &SharedInstance) -> SignedDuration {
    let idle = instance.spec.as_ref().and_then(|spec| spec.idle.as_ref());
    duration(idle.and_then(|idle| idle.after.as_deref())).unwrap_or(IDLE)
}

/// A Go duration; none if it cannot be read, which the API server sees to.
pub(super) fn duration(text: Option<&str>) -> Option<SignedDuration> {
    let parsed: trilby_config::GoDuration = text?.parse().ok()?;
    SignedDuration::try_from(parsed.as_std()?).ok()
}
