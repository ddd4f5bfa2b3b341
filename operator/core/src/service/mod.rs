//! The Service `<app-id>-dapr` that must exist for each annotated workload.

mod desired;
mod index;
mod managed_fields;
mod workload;

pub use index::{Conflict, ServiceIndex, ServicePlan, is_ours};
pub use managed_fields::{FIELD_MANAGER, adopted};
pub use workload::{ServiceKey, Workload, WorkloadKind};
