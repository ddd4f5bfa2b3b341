//! The attacks of the hostile tenant. Each attack runs against every scheduler replica.

use std::{path::Path, time::Duration};

use anyhow::Result;
use futures::future::join_all;
use tokio::time::sleep;
use trilby_proto::scheduler::v1::Job;
use trilby_testbed::Node;

use super::client::{Client, Consumer, Tally};
use crate::catalog::Attack;

// Payload sizes, in bytes.
const LARGE: usize = 3 << 20;
const MEDIUM: usize = 200 << 10;
const SMALL: usize = 100;
const NOW: &str = "0s";
const TOMORROW: &str = "24h";
/// Number of concurrent list requests per scheduler replica in the `UnreadLists` attack. That
/// attack never reads the responses.
const UNREAD_LISTS: usize = 4;
/// Number of streams per scheduler replica that the `NeverAck` attack never reads.
const UNREAD_STREAMS: usize = 100;
const FLOOD_WRITERS: usize = 16;
const BULK_WRITERS: usize = 4;
const BULK_DELETE_INTERVAL: Duration = Duration::from_secs(15);

/// Job schedules that are expensive to evaluate, each with an optional due time. For these
/// schedules, a naive search for the next run would loop forever or take seconds.
const SCHEDULES: [(&str, Option<&str>); 7] = [
    // In this time zone, a daylight saving change set the clocks back across midnight.
    (
        "TZ=America/St_Johns 0 30 0 * * 0",
        Some("2010-11-06T12:00:00Z"),
    ),
    ("TZ=America/St_Johns @weekly", Some("2010-11-06T12:00:00Z")),
    // These schedules never match.
    (", * * * * *", None),
    ("TZ=Europe/Berlin 0 , * * * *", None),
    ("TZ=Australia/Lord_Howe 59 59 23 30 2 *", None),
    // These schedules have decades of ticks to catch up on.
    (
        "TZ=America/New_York * * * * * *",
        Some("1980-01-01T00:00:00Z"),
    ),
    ("@every 1s", Some("1980-01-01T00:00:00Z")),
];

/// Connects all attackers to the scheduler, then runs the attacks forever. Returns only if an
/// attacker cannot connect.
pub(super) async fn run(attacks: &[Attack], anchors: &Path, tally: &Tally) -> Result<()> {
    let mut attackers = Vec::new();
    for &attack in attacks {
        for replica in Node::SCHEDULERS {
            // An unread stream must not use up the flow-control window of the other calls.
            let calls = Client::connect(attack, replica, anchors, tally).await?;
            let streams = Client::connect(attack, replica, anchors, tally).await?;
            attackers
                .push(async move { tokio::join!(attack.call(&calls), attack.consume(&streams)) });
        }
    }
    join_all(attackers).await;
    Ok(())
}

impl Attack {
    async fn call(self, client: &Client) {
        let unique = |size, due| {
            async move |caller, round| {
                let name = format!("{}-{caller}-{round}", client.replica);
                client.schedule(name, job(size, due)).await;
            }
        };
        let same = |due| async move |_, _| client.schedule("same".into(), job(LARGE, due)).await;
        match self {
            Self::Schedules => repeat(1, async |_, round| schedule(client, round).await).await,
            Self::Overwrite => repeat(1, same(TOMORROW)).await,
            Self::NeverAck => repeat(1, same(NOW)).await,
            Self::FillQuota => repeat(1, unique(LARGE, TOMORROW)).await,
            Self::UnreadLists => {
                repeat(UNREAD_LISTS, async |_, _| {
                    client.list_without_reading().await;
                })
                .await;
            }
            Self::BulkDelete => {
                let medium = unique(MEDIUM, TOMORROW);
                tokio::join!(
                    repeat(BULK_WRITERS, unique(SMALL, TOMORROW)),
                    repeat(1, async |_, round| medium(BULK_WRITERS, round).await),
                    repeat(1, async |_, round| bulk_delete(client, round).await),
                );
            }
            Self::Flood => repeat(FLOOD_WRITERS, unique(SMALL, NOW)).await,
        }
    }

    async fn consume(self, client: &Client) {
        let consumers = match self {
            Self::Schedules | Self::Flood => vec![Consumer::Acknowledges],
            Self::NeverAck => [
                &[Consumer::OnlyReads][..],
                &[Consumer::NeverReads; UNREAD_STREAMS],
            ]
            .concat(),
            _ => Vec::new(),
        };
        let consume = async |index: usize, _| client.consume(consumers[index]).await;
        repeat(consumers.len(), consume).await;
    }
}

/// Runs `callers` concurrent loops that each call `action` forever. `action` receives the index of
/// the loop and the iteration number.
async fn repeat(callers: usize, action: impl AsyncFn(usize, usize)) {
    let caller = async |caller| {
        for round in 0..usize::MAX {
            action(caller, round).await;
        }
    };
    join_all((0..callers).map(caller)).await;
}

/// Creates or overwrites one job with a schedule from [`SCHEDULES`]. Successive calls create ten
/// jobs for each schedule, so that every scheduler replica has to evaluate every schedule.
async fn schedule(client: &Client, round: usize) {
    let (schedule, due_time) = SCHEDULES[round % SCHEDULES.len()];
    let job = Job {
        schedule: Some(schedule.into()),
        due_time: due_time.map(Into::into),
        ..job(SMALL, NOW)
    };
    let name = format!("job-{}", round % (10 * SCHEDULES.len()));
    client.schedule(name, job).await;
}

async fn bulk_delete(client: &Client, round: usize) {
    sleep(BULK_DELETE_INTERVAL).await;
    if round.is_multiple_of(2) {
        client.delete_by_prefix(client.replica.to_string()).await;
    } else {
        client.delete_all().await;
    }
}

fn job(size: usize, due_time: &str) -> Job {
    let data = prost_types::Any {
        type_url: "type.googleapis.com/google.protobuf.BytesValue".into(),
        value: vec![b'x'; size],
    };
    Job {
        due_time: Some(due_time.into()),
        data: Some(data),
        ..Job::default()
    }
}
