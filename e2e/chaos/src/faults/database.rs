//! The faults of a PostgreSQL server.

use std::time::Duration;

use anyhow::Result;
use tokio::{time::sleep, try_join};
use trilby_test_postgres::Postgres;
use trilby_testbed::{Databases, Node};

use super::host::{fill, isolate};

/// The time that a failover manager needs to notice that the primary is lost.
const DETECTION_TIME: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug)]
pub(super) enum DatabaseFault {
    Kill,
    Freeze,
    FillDisk,
    /// Kills the primary and promotes the standby.
    Failover,
    /// Isolates the primary and promotes the standby. In the second half of the fault, the
    /// schedulers can reach both servers, and each of them claims to be the primary.
    SplitBrain,
}

impl DatabaseFault {
    /// Injects the fault into the server of `node`, and removes it after `duration`.
    pub(super) async fn hold(
        self,
        node: Node,
        duration: Duration,
        databases: &Databases,
    ) -> Result<()> {
        match self {
            Self::Kill => {
                databases.with(node, kill).await?;
                sleep(duration).await;
                databases.with(node, Postgres::restart).await
            }
            Self::Freeze => {
                databases.with(node, |server| server.freeze()).await?;
                sleep(duration).await;
                databases.with(node, |server| server.thaw()).await
            }
            Self::FillDisk => {
                fill(&Databases::mount_point(node), duration).await?;
                databases.with(node, restart_if_down).await
            }
            Self::Failover => {
                databases.with(node, kill).await?;
                fail_over(duration, databases).await
            }
            Self::SplitBrain => {
                let failover = fail_over(duration, databases);
                try_join!(isolate(node, duration / 2), failover).map(drop)
            }
        }
    }
}

/// Promotes the standby, and replaces the old primary with a new standby after `duration`.
async fn fail_over(duration: Duration, databases: &Databases) -> Result<()> {
    sleep(DETECTION_TIME).await;
    databases.promote_standby().await?;
    sleep(duration.saturating_sub(DETECTION_TIME)).await;
    databases.rebuild_standby().await
}

#[expect(clippy::unnecessary_wraps, reason = "`Databases::with` needs a result")]
fn kill(server: &mut Postgres) -> Result<()> {
    server.kill();
    Ok(())
}

/// PostgreSQL exits if it has no space for its WAL.
fn restart_if_down(server: &mut Postgres) -> Result<()> {
    server.sql("SELECT").map(drop).or_else(|_| server.restart())
}
