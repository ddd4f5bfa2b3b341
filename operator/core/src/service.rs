//! Plans the `<app-id>-dapr` Service that the workloads with one app ID share.

mod desired;
mod index;
mod managed_fields;
mod workload;

pub use index::{ServiceIndex, ServicePlan, ServiceWarning, is_operator_managed};
pub use managed_fields::{FIELD_MANAGER, adopted_fields};
pub use workload::{ServiceWorkload, WorkloadKind};
