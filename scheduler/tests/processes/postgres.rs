//! Tests of schedulers that store their jobs in a real PostgreSQL server.

mod backlog;
mod backups;
mod connections;
mod copies;
mod failover;
mod installation;
mod maintenance;
mod outages;
