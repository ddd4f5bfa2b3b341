//! Makes sure that every connection leads to the database that has all acknowledged jobs.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use jiff::SignedDuration;
use parking_lot::Mutex;
use trilby_runtime::chain;
use trilby_scheduler_core::election::{Lease, Loss, Watermark};

use super::{
    connection::{Connection, Connector},
    fault::{Cause, Fault},
    lease::{self, Record},
    schema,
    storage::WatermarkStorage,
};

/// Timeout for the first read of the stored watermark, without which no database is used.
const FIRST_LOAD_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for each later request to the storage. An election continues without it.
const STORAGE_TIMEOUT: Duration = Duration::from_secs(1);

/// The settings of the store.
#[derive(Debug)]
pub(super) struct Settings {
    pub(super) connector: Connector,
    pub(super) storage: WatermarkStorage,
    /// The [`Watermark::last_write`] up to which an operator has accepted the loss of writes.
    pub(super) accepted_loss: i64,
}

/// The database that this replica uses. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct Database(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    settings: Settings,
    watermark: Mutex<Watermark>,
    /// The watermark that the storage is known to have, or `None` before its first read. The lock
    /// keeps two tasks from writing at once.
    saved: tokio::sync::Mutex<Option<Watermark>>,
    /// The lease that the session has last read.
    in_use: Mutex<Lease>,
    /// True if a new connection has led to another database than the session's.
    has_moved: AtomicBool,
}

/// The result of [`Database::synchronize`].
#[derive(Debug)]
pub(super) struct Synchronized {
    /// The replica that had last tried to take the lease.
    pub(super) previous_leader: Option<String>,
    /// True if another replica has written to the storage at the same time.
    pub(super) has_conflicted: bool,
}

impl Database {
    pub(super) fn new(settings: Settings) -> Self {
        Self(Arc::new(Shared {
            settings,
            watermark: Mutex::default(),
            saved: tokio::sync::Mutex::default(),
            in_use: Mutex::default(),
            has_moved: AtomicBool::default(),
        }))
    }

    pub(super) fn watermark(&self) -> Watermark {
        self.0.watermark.lock().clone()
    }

    pub(super) fn raise(&self, watermark: Watermark) {
        self.0.watermark.lock().raise(watermark);
    }

    /// Returns the renewal that a database must count as newer than, once its lease is taken.
    pub(super) fn floor(&self) -> i64 {
        self.watermark()
            .last_write
            .max(self.0.settings.accepted_loss)
    }

    /// Opens the session's connection, and creates or migrates the schema. An empty database that is
    /// refused stays empty, so that a dump can still be restored into it.
    pub(super) async fn open(&self) -> Result<Connection, Fault> {
        self.load_once().await?;
        let connection = self.0.settings.connector.connect().await?;
        let known = self.watermark();
        schema::prepare(&connection, || self.check(&known, None)).await?;
        self.0.has_moved.store(false, Ordering::Relaxed);
        Ok(connection)
    }

    /// Opens another connection to the session's database.
    pub(super) async fn connect_again(&self) -> Result<Connection, Fault> {
        let in_use = self.0.in_use.lock().clone();
        let connection = self.0.settings.connector.connect().await?;
        match lease::read(&connection).await {
            Ok(Record { lease, .. })
                if lease.installation == in_use.installation
                    && lease.location == in_use.location
                    && lease.renewals >= in_use.renewals =>
            {
                Ok(connection)
            }
            Err(fault) if fault.cause != Cause::Other || fault.is_rejection() => Err(fault),
            // The database is a copy, or has no schema.
            _ => {
                self.0.has_moved.store(true, Ordering::Relaxed);
                Err(Fault::new(Cause::Moved, connection.target))
            }
        }
    }

    /// Fails if a new connection would not lead to the database of the session's `connection`.
    pub(super) async fn check_url(&self, connection: &Connection) -> Result<(), Fault> {
        // An invalid URL is reported when the next connection is needed.
        let url = self.0.settings.connector.url().await;
        let target = url.map_or_else(|_| connection.target.clone(), |url| url.target());
        if target != connection.target || self.0.has_moved.load(Ordering::Relaxed) {
            return Err(Fault::new(Cause::Moved, target));
        }
        Ok(())
    }

    /// Reads the lease on the session's connection. Fails if the database lacks acknowledged writes.
    pub(super) async fn read_lease(&self, connection: &Connection) -> Result<Lease, Fault> {
        let known = self.watermark();
        let lease = lease::read(connection).await?.lease;
        self.observe(&known, &lease)?;
        Ok(lease)
    }

    /// Checks and records a lease that the session has received after the watermark was `known`.
    pub(super) fn observe(&self, known: &Watermark, lease: &Lease) -> Result<(), Fault> {
        self.check(known, Some(lease))?;
        self.raise(Watermark::of(lease));
        self.0.in_use.lock().clone_from(lease);
        Ok(())
    }

    /// Describes the writes that a usable database lacks, if it lacks any.
    pub(super) fn lost_writes(&self, lease: &Lease) -> Option<String> {
        let known = self.watermark();
        let loss = known.loss(Some(lease), 0)?;
        let lacking = describe(&known, Some(lease), loss);
        Some(match loss {
            Loss::Failover(_) => format!(
                "{lacking}, probably because an asynchronous standby was promoted; add the \
                 standbys to synchronous_standby_names"
            ),
            _ => format!("{lacking}, which --postgres-accept-data-loss accepts"),
        })
    }

    /// Returns true if this replica knows a later write than the storage.
    pub(super) async fn is_unsaved(&self) -> bool {
        let saved = self.0.saved.lock().await;
        let last_write = self.watermark().last_write;
        saved
            .as_ref()
            .is_some_and(|saved| saved.last_write < last_write)
    }

    /// Returns true if the session has ever read a lease.
    pub(super) fn was_used(&self) -> bool {
        *self.0.in_use.lock() != Lease::default()
    }

    /// Merges the stored watermark with this replica's, and stores `leader` if it is set. Returns
    /// `None` if the storage is unavailable.
    pub(super) async fn synchronize(&self, leader: Option<&str>) -> Option<Synchronized> {
        let result = self.try_synchronize(leader).await;
        let result = result.map_err(|error| chain(&*error));
        result
            .inspect_err(|error| tracing::warn!(error, "failed to store the watermark"))
            .ok()
    }

    async fn try_synchronize(&self, leader: Option<&str>) -> anyhow::Result<Synchronized> {
        let storage = &self.0.settings.storage;
        let mut saved = self.0.saved.lock().await;
        let previous = storage.load(STORAGE_TIMEOUT).await?;
        self.raise(previous.watermark.clone());
        let mut next = previous.clone();
        next.watermark = self.watermark();
        next.leader = leader.map(str::to_owned).or(next.leader);
        let is_saved = next == previous || storage.save(&next, STORAGE_TIMEOUT).await?;
        if is_saved {
            *saved = Some(next.watermark);
        }
        Ok(Synchronized {
            previous_leader: previous.leader,
            has_conflicted: !is_saved,
        })
    }

    async fn load_once(&self) -> Result<(), Fault> {
        let mut saved = self.0.saved.lock().await;
        if saved.is_none() {
            let stored = self.0.settings.storage.load(FIRST_LOAD_TIMEOUT).await;
            let stored = stored.map_err(|error| Fault::new(Cause::Watermark, chain(&*error)))?;
            self.raise(stored.watermark.clone());
            *saved = Some(stored.watermark);
        }
        Ok(())
    }

    fn check(&self, known: &Watermark, lease: Option<&Lease>) -> Result<(), Fault> {
        match known.loss(lease, self.0.settings.accepted_loss) {
            None => Ok(()),
            // Replicas keep running during a failover, but are stopped for a restore of the server.
            Some(Loss::Failover(_)) if self.was_used() => Ok(()),
            Some(loss) => Err(Fault::new(
                Cause::Outdated(known.last_write),
                describe(known, lease, loss),
            )),
        }
    }
}

fn describe(known: &Watermark, lease: Option<&Lease>, loss: Loss) -> String {
    let previous = known.location.rsplit_once('#').unwrap_or_default().0;
    match loss {
        Loss::Everything if lease.is_none() => format!("it is empty, but {previous} had jobs"),
        Loss::Everything => format!("it is not a copy of {previous}"),
        Loss::Outdated(Duration::ZERO) => format!("it lacks the last writes to {previous}"),
        Loss::Outdated(time) | Loss::Failover(time) => {
            let time = SignedDuration::try_from(time).unwrap_or(SignedDuration::MAX);
            format!("it lacks about {time:#} of the writes to {previous}")
        }
    }
}
