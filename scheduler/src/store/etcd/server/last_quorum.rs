//! Records on the volume until when the member has received all changes.
//!
//! After the other volumes are lost, nothing else shows how old the data of this member is. The
//! record is a file, because a key would cause writes and revisions in an idle cluster.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::Path,
    time::Duration,
};

use jiff::Timestamp;
use tokio::{
    task::spawn_blocking,
    time::{sleep, timeout},
};
use trilby_runtime::now;

use super::data_dir;
use crate::store::etcd::client::Client;

/// The pause between two records, and the timeout for confirming the quorum.
const INTERVAL: Duration = Duration::from_secs(4);
/// The time that etcd gets to write the changes that it has applied to its database file.
const COMMIT_TIME: Duration = Duration::from_secs(1);

/// Updates the record every few seconds while `etcd` has a quorum.
pub(crate) async fn record(etcd: &Client, data: &Path) -> ! {
    loop {
        let time = now();
        // etcd responds only after it has applied every change that was committed before the
        // request.
        match timeout(INTERVAL, etcd.revision()).await {
            Ok(Ok(_)) => sleep(COMMIT_TIME).await,
            Ok(Err(status)) => {
                tracing::debug!(%status, "failed to confirm the etcd quorum");
                sleep(INTERVAL).await;
                continue;
            }
            Err(_) => {
                tracing::debug!("timed out confirming the etcd quorum");
                continue;
            }
        }
        let path = data_dir::last_quorum(data);
        if let Ok(Err(error)) = spawn_blocking(move || write(&path, time)).await {
            tracing::warn!(%error, "failed to record the time of the last quorum");
        }
        sleep(INTERVAL).await;
    }
}

/// Returns the recorded time, or `None` if there is no valid record. Dapr's scheduler writes none.
pub(crate) fn read(data: &Path) -> Option<Timestamp> {
    let text = fs::read_to_string(data_dir::last_quorum(data)).ok()?;
    text.trim().parse().ok()
}

/// Overwrites the record in place, which also works on a full volume. All records have the same
/// length. A write that is lost in a power failure only makes the data appear older.
fn write(path: &Path, time: Timestamp) -> io::Result<()> {
    let mut options = File::options();
    let mut file = options
        .create(true)
        .truncate(false)
        .write(true)
        .open(path)?;
    file.write_all(format!("{time:.0}\n").as_bytes())
}
