//! Plans the `<app-id>-dapr` Service that each Dapr-enabled workload needs.

mod desired;
mod index;
mod managed_fields;
mod workload;

pub use index::{Conflict, ServiceIndex, ServicePlan, is_operator_managed};
pub use managed_fields::{FIELD_MANAGER, adopted_fields};
pub use workload::{ServiceKey, Workload, WorkloadKind};
