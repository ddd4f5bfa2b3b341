//! Checks a resource and plans its status conditions and Events.
//!
//! ```text
//! resource -------------+
//! secrets (Presence) ---+-> plan -> conditions, Events
//! components -----------+
//! pods -> Apps ---------+
//! ```

mod actor_store;
mod apps;
mod assessment;
mod conditions;
mod ready;
mod references;
mod secrets;

pub(crate) use actor_store::{changed_store, removed_store, second_store};
pub use actor_store::{is_actor_store, other_actor_stores};
pub use apps::{AppPod, Apps};
pub use assessment::{Assessment, is_fault};
pub use conditions::{
    REFERENCES, StatusInputs, StatusPlan, conditions, matched_apps, next_check, plan,
};
pub use ready::{READY, Readiness};
pub use references::missing_components;
pub(crate) use references::skipped_handlers;
pub(crate) use secrets::has_secret_store;
pub use secrets::{Presence, had_secrets, has_secrets, reports_secrets};
