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
mod conditions;
mod references;

pub use actor_store::{is_actor_store, other_actor_stores};
pub(crate) use actor_store::{kept_store, second_store};
pub use apps::{AppPod, Apps};
pub use conditions::{
    Assessment, Presence, REFERENCES, StatusInputs, StatusPlan, conditions, had_secrets,
    has_secrets, is_fault, is_secret_store, next_check, plan,
};
pub use references::missing_components;
