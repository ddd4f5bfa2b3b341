//! Builds the pages of the web console from cluster facts and findings, as HTML and as JSON.
//!
//! ```text
//! Facts, Report, Rights --> View --+
//! URL ---------------------------> Page --> Content --> HTML, JSON
//! pod responses -------------------+
//! ```
//!
//! Pages access cluster data only through a [`View`], which omits everything that the user has no
//! permission to see. A finding is a problem that `trilby check` detects.
//!
//! This crate performs no I/O and does not read the clock.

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
