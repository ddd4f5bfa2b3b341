//! Decision logic of the watchdog, which reports pods that should have a sidecar but run without
//! one. If eviction is enabled, the watchdog also evicts these pods so that their replacements get
//! a sidecar.

mod backoff;
mod pod;
mod schedule;

pub use backoff::{Eviction, EvictionBackoff};
pub use pod::{PodPlan, plan};
pub(crate) use pod::{has_sidecar, may_lack_sidecar};
pub use schedule::Schedule;
