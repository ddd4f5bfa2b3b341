//! The workflow pages: the list of apps, the instances of one app, and the timeline of one
//! instance.

mod apps;
mod instance;
mod instances;
mod runs;
mod source;

pub(crate) use apps::apps;
pub(crate) use instance::instance;
pub(crate) use instances::{fields, instances};
pub(crate) use runs::runs;
pub(crate) use source::sidecar;
