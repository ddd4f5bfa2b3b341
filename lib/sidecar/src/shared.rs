//! Pod patches and pod templates for shared instances.

mod binding;
mod choice;
mod direct;
mod limits;
mod obstacles;
mod proxy_container;
mod quota;
mod relay;
mod takeover;
mod template;

pub use binding::Binding;
pub(crate) use choice::requested_mode;
pub use choice::{Choice, Unfit, choose};
pub use limits::{AppLimits, ComponentLimits, Layout, ReplicaSize, replicas_for, scale_component};
pub use obstacles::{ComponentProfile, Obstacle, PodProfile, obstacles};
pub use quota::ResourceRules;
pub use takeover::take_over;
pub use template::{App, AppVolume, Instance, Template, TemplateError};

/// Default memory request of the proxy in a replica whose daprd has resources, in MiB.
pub const PROXY_MEMORY_REQUEST_MIB: i64 = 32;
