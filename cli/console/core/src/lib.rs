//! The pages of the console: what somebody may see of facts and findings, as HTML and as JSON.
//!
//! ```text
//! Facts, Report, Rights --> View --+
//! address -----------------------> Page --> Content --> HTML, JSON
//! answers of pods -----------------+
//! ```
//!
//! A page gets at nothing but through a [`View`], which leaves out what its reader has no right to.
//! Nothing here reads a cluster or the clock.

mod app;
mod app_index;
mod cluster_report;
mod content;
mod html;
mod id_token;
mod listing;
mod mask;
mod page;
mod pages;
mod query;
mod rights;
mod view;

pub use app_index::AppIndex;
pub use cluster_report::{ClusterReport, ClusterReports};
pub use content::Content;
pub use html::{Frame, document, fragment, login};
pub use id_token::ClaimRules;
pub use page::Page;
pub use query::Query;
pub use rights::{Permission, Rights};
pub use trilby_check_core::{PodEndpoint, PodRequest, PodResponse};
pub use view::View;
