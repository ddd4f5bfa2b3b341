//! Synchronous replication between two [`Postgres`] servers.

use std::fs;

use anyhow::{Result, ensure};
use trilby_packaging::command::output;

use crate::{Options, PASSWORD, Postgres, REPLICATION_ROLE, server::TIMEOUT};
use trilby_test_process::until;

/// The name under which the primary knows its standby.
const STANDBY_NAME: &str = "standby";

impl Postgres {
    /// Starts a synchronous standby of this server, with a certificate from the same CA. From then
    /// on, commits on this server wait while the standby is down.
    pub fn start_standby(&self, options: Options) -> Result<Self> {
        let mut standby = Self::prepare(self.programs.clone(), options, Some(self))?;
        standby.follow(self)?;
        Ok(standby)
    }

    /// Kills this server, discards its data, and starts it as the synchronous standby of `primary`.
    /// Returns when this server has every commit that `primary` has acknowledged.
    pub fn follow(&mut self, primary: &Self) -> Result<()> {
        self.kill();
        let data = self.data_directory();
        if data.exists() {
            fs::remove_dir_all(&data)?;
        }
        let source = format!(
            "host={} port={} user={REPLICATION_ROLE} password={PASSWORD} \
             application_name={STANDBY_NAME}",
            primary.options.address, primary.port
        );
        let mut backup = self.command("pg_basebackup");
        backup.args(["--checkpoint=fast", "--no-sync", "--write-recovery-conf"]);
        output(backup.args(["--dbname", &source, "--pgdata"]).arg(data))?;
        self.restart()?;
        primary.set("synchronous_standby_names", STANDBY_NAME)?;
        primary.await_standby("sync_state = 'sync' AND state = 'streaming'")?;
        let position = primary.sql("SELECT pg_current_wal_flush_lsn()")?;
        primary.await_standby(&format!("flush_lsn >= '{position}'"))
    }

    /// Promotes this standby. It accepts writes without a standby until a server follows it. The
    /// old primary is not stopped.
    pub fn promote(&self) -> Result<()> {
        self.set("synchronous_standby_names", "")?;
        let is_promoted = self.sql("SELECT pg_promote()")? == "t";
        ensure!(is_promoted, "failed to promote the standby");
        Ok(())
    }

    fn await_standby(&self, condition: &str) -> Result<()> {
        let query = format!("SELECT FROM pg_stat_replication WHERE {condition}");
        until(&format!("a standby with {condition}"), TIMEOUT, || {
            Ok((self.sql(&format!("SELECT EXISTS ({query})"))? == "t").then_some(()))
        })
    }
}
