//! Builds the pages of the web console from cluster facts and findings, as HTML and as JSON.
//!
//! ```text
//! Facts, Report, History, Rights --> View --+
//! URL ------------------------------------> Page --> Content --> HTML, JSON
//! pod responses, result of a Lookup --------+
//! ```
//!
//! Pages access cluster data only through a [`View`], which omits everything that the user has no
//! permission to see. A finding is a problem that `trilby check` detects.
//!
//! This crate performs no I/O and does not read the clock.

mod app;
mod app_index;
mod content;
mod format;
mod graph;
mod health;
mod html;
mod listing;
mod lookup;
mod mask;
mod page;
mod pages;
mod query;
mod rights;
mod view;
pub mod workflow;

pub use app_index::AppIndex;
pub use content::Content;
pub use html::{Frame, User, document, fragment, login};
pub use lookup::{Features, Found, LocalSidecar, Lookup, LoopbackAccess};
pub use page::Page;
pub use query::Query;
pub use rights::{Permission, Rights};
pub use trilby_check_core::{LogRequest, LoopbackPort, PodEndpoint, PodRequest, PodResponse};
pub use view::{SCRAPES_PER_SECOND, View};
