//! Tests of schedulers that store their jobs in a real PostgreSQL server.

mod backlog;
mod backups;
mod connections;
mod failover;
mod installation;
mod outages;
