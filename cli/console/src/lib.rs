//! The web console that `trilby console` serves.
//!
//! ```text
//! API server --watches--> Cluster: Facts, Report --> pages: HTML, JSON, server-sent events
//! pods <--requests, for checks, rates and pages ----+       ^
//! Prometheus, loopback ports <--lookups, for pages -+      routes: authentication
//! ```
//!
//! The console never modifies Kubernetes objects. Its only changes are the workflow actions of the
//! user who started it. This crate performs the I/O, `trilby-console-core` builds the content of
//! the pages, and `trilby-traffic` computes the rates.

mod access;
mod actions;
mod assets;
mod cluster;
mod command;
mod console;
mod cookies;
mod error;
mod flags;
mod limits;
mod login;
mod lookups;
mod pages;
mod request;
mod reviews;
mod routes;
mod scraper;
mod server;
mod sessions;
mod tenant;
mod unread;
mod updates;

#[cfg(test)]
mod tests;

pub use command::run;
pub use flags::Flags;
pub use lookups::Prometheus;
pub use server::{LocalListener, LoginListener, Settings, start};
pub use trilby_console_core::LoopbackAccess;
