//! Tests of schedulers that store their jobs in a real PostgreSQL server.

mod backlog;
pub(crate) mod backups;
mod clocks;
mod connections;
mod copies;
mod failover;
mod formats;
mod installation;
mod maintenance;
mod outages;
