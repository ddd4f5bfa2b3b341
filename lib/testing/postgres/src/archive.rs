//! Point-in-time recovery of a [`Postgres`] from a base backup and its archived WAL.

use std::{fs, path::Path, process::Command};

use anyhow::Result;
use trilby_packaging::command::output;

use crate::{Options, Postgres, server::TIMEOUT};
use trilby_test_process::until;

const BACKUP: &str = "backup";
const ARCHIVE: &str = "archive";

impl Postgres {
    /// Like [`Self::start_with`], but also takes a base backup and archives all WAL after it.
    pub fn start_archived(workspace: &Path, mut options: Options) -> Result<Self> {
        options.settings.extend([
            "archive_mode = on".into(),
            // The command runs in the data directory.
            format!("archive_command = 'install -D %p ../{ARCHIVE}/%f'"),
        ]);
        let postgres = Self::start_with(workspace, options)?;
        let mut backup = postgres.client("pg_basebackup");
        backup.args(["--checkpoint=fast", "--no-sync", "--pgdata"]);
        output(backup.arg(postgres.file(BACKUP)))?;
        fs::write(postgres.file(BACKUP).join("recovery.signal"), "")?;
        Ok(postgres)
    }

    /// Starts another server with the data that this server had at `time`, a `timestamptz`. This
    /// server must have committed a transaction since then. Returns when the new server is
    /// writable.
    pub fn restore_to(&self, time: &str, mut options: Options) -> Result<Self> {
        self.archive_current_segment()?;
        let archive = self.file(ARCHIVE);
        options.settings.extend([
            format!("restore_command = 'cp {}/%f %p'", archive.display()),
            format!("recovery_target_time = '{time}'"),
            "recovery_target_action = promote".into(),
        ]);
        let mut restored = Self::prepare(self.programs.clone(), options, Some(self))?;
        let mut copy = Command::new("cp");
        copy.arg("--archive").arg(self.file(BACKUP));
        output(copy.arg(restored.data_directory()))?;
        restored.restart()?;
        restored.await_true("the recovery has finished", "NOT pg_is_in_recovery()")?;
        Ok(restored)
    }

    fn archive_current_segment(&self) -> Result<()> {
        let segment = self.sql("SELECT pg_walfile_name(pg_switch_wal())")?;
        let is_archived = format!("last_archived_wal >= '{segment}' FROM pg_stat_archiver");
        self.await_true("the WAL is archived", &is_archived)
    }

    fn await_true(&self, description: &str, expression: &str) -> Result<()> {
        until(description, TIMEOUT, || {
            Ok((self.sql(&format!("SELECT {expression}"))? == "t").then_some(()))
        })
    }
}
