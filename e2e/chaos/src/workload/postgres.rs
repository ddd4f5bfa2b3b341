//! Observes the schedulers' PostgreSQL database.
//!
//! Polling the jobs would miss a counter that is set back and advanced again. A trigger therefore
//! copies every write of a counter, with its time, into a table of the test. The copy is committed
//! and replicated together with the write.

use std::{collections::HashSet, time::Duration};

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use tokio::time::sleep;
use trilby_testbed::{
    Databases, JOB_PREFIX,
    workload::{Event, History},
};

use super::{stored_count, unreadable};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

const CREATE_TRIGGER: &str = "
    CREATE TABLE counter_writes (time timestamptz, name bytea, counter bytea);
    CREATE FUNCTION copy_counter() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$
    BEGIN
        INSERT INTO public.counter_writes VALUES (clock_timestamp(), NEW.name, NEW.counter);
        RETURN NULL;
    END $$;
    CREATE TRIGGER copy_counter AFTER UPDATE ON trilby.jobs
        FOR EACH ROW EXECUTE FUNCTION copy_counter()";

/// Returns the recent writes. A write becomes visible only when the standby has confirmed it, so
/// the window is longer than a fault and the recovery from it.
const SELECT_WRITES: &str = "
    SELECT (extract(epoch FROM time) * 1000000)::bigint, encode(counter, 'hex'),
        convert_from(name, 'UTF8')
    FROM counter_writes WHERE time > now() - interval '5 minutes'";

/// Installs the trigger, and checks that its copies can be read. A scheduler must have created its
/// schema.
pub(super) async fn audit_counters(databases: &Databases) -> Result<()> {
    databases.query(CREATE_TRIGGER).await?;
    databases.query(SELECT_WRITES).await.map(drop)
}

/// Records every write to a job's counter, at the time of the write.
pub(super) async fn watch_counters(databases: Databases, history: History) {
    let mut seen = HashSet::new();
    loop {
        // Faults interrupt the queries. The next successful query returns the writes in between.
        match databases.query(SELECT_WRITES).await {
            Ok(rows) => {
                for row in rows.lines().filter(|row| seen.insert((*row).to_owned())) {
                    if let Err(error) = record(row, &history) {
                        history
                            .announce(unreadable(&error.context(format!("failed to parse {row}"))));
                    }
                }
            }
            Err(error) => history.record(unreadable(&error)),
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Records a row of [`SELECT_WRITES`], unless the row belongs to a reminder.
fn record(row: &str, history: &History) -> Result<()> {
    let (microseconds, row) = row.split_once('|').context("the counter is missing")?;
    let (counter, name) = row.split_once('|').context("the name is missing")?;
    let Some(job) = name.strip_prefix(JOB_PREFIX) else {
        return Ok(());
    };
    let revision = microseconds.parse()?;
    let event = Event::Counted {
        job: job.to_owned(),
        revision,
        count: stored_count(&from_hex(counter).context("the counter is not hexadecimal")?)?,
    };
    history.record_at(Timestamp::from_microsecond(revision)?, event);
    Ok(())
}

fn from_hex(text: &str) -> Option<Vec<u8>> {
    let byte = |start| u8::from_str_radix(text.get(start..start + 2)?, 16).ok();
    (0..text.len()).step_by(2).map(byte).collect()
}

/// Records the current term of the leader.
pub(crate) async fn record_term(databases: &Databases, history: &History) -> Result<()> {
    let epoch = databases.query("SELECT epoch FROM trilby.lease").await?;
    let epoch = epoch.parse().context("failed to parse the lease's epoch")?;
    history.record(Event::Term { epoch });
    Ok(())
}

/// Fails unless the primary has a synchronous standby.
pub(crate) async fn check_standby(databases: &Databases) -> Result<()> {
    let states = databases.query("SELECT sync_state FROM pg_stat_replication");
    ensure!(states.await? == "sync", "the standby is not synchronous");
    Ok(())
}
