//! Describes the replicas and the plan of a recovery.

use std::slice;

use anyhow::Result;
use indicatif::{HumanBytes, HumanCount};
use serde_json::{Value, json};
use trilby_proto::backup::v1::{
    ArchivedBackup, DatabaseSummary, RecoveryPlan, ReplicaReport, replica_report::State,
};
use trilby_scheduler_core::etcd::recovery::MAX_COUNTED_DELIVERIES;

use crate::{
    archive,
    report::{Report, as_of, jobs, time},
};

const COLUMNS: [&str; 7] = [
    "REPLICA",
    "STATE",
    "ROLE",
    "REVISION",
    "LAST QUORUM",
    "JOBS",
    "FREE SPACE",
];

/// Describes the replicas, and the data from which the administrator can choose. `backup` is the
/// newest scheduled backup, or the reason why none was found.
pub(super) fn situation(plan: &RecoveryPlan, backup: &Result<ArchivedBackup>) -> Vec<String> {
    let mut lines = table(&plan.replicas);
    lines.push(String::new());
    let failed = plan.replicas.iter().filter(|row| !row.error.is_empty());
    lines.extend(failed.map(|replica| format!("{}: {}", replica.id, replica.error)));
    lines.extend(survivor(plan).into_iter().flat_map(consequences));
    lines.push(format!("Newest scheduled backup: {}", newest(backup)));
    lines
}

/// Describes the result of a plan that has no refusal.
pub(super) fn outcome(
    plan: &RecoveryPlan,
    backup: &Result<ArchivedBackup>,
    dry_run: bool,
) -> Report {
    let survivor = survivor(plan);
    let mut lines = vec![match survivor {
        None => "The scheduler has a quorum and needs no recovery.".to_owned(),
        Some(ReplicaReport { id, .. }) => {
            let verb = if dry_run { "Would rebuild" } else { "Rebuilt" };
            let members = [slice::from_ref(id), &plan.joining].concat().join(", ");
            format!("{verb} the scheduler from the data of {id}.\nReplicas: {members}")
        }
    }];
    let remedy =
        |id| format!("{id} cannot take part. Once the others are ready, replace its volume.");
    lines.extend(plan.damaged.iter().map(remedy));
    Report {
        text: lines.join("\n") + "\n",
        json: json!({
            "replicas": plan.replicas.iter().map(to_json).collect::<Value>(),
            "hadQuorum": survivor.is_none(),
            "survivor": survivor.map(|survivor| &survivor.id),
            "newestBackup": backup.as_ref().ok().map(archive::to_json),
            "joining": plan.joining,
            "damaged": plan.damaged,
            "dryRun": dry_run,
        }),
    }
}

fn survivor(plan: &RecoveryPlan) -> Option<&ReplicaReport> {
    plan.replicas.iter().find(|row| row.id == plan.survivor)
}

fn table(replicas: &[ReplicaReport]) -> Vec<String> {
    let mut rows = vec![COLUMNS.map(str::to_owned)];
    rows.extend(replicas.iter().map(row));
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max();
    let lines = rows.iter().map(|row| {
        let cells = row.iter().enumerate();
        let cells = cells.map(|(column, cell)| format!("{cell:0$}", width(column).unwrap_or(0)));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    });
    lines.collect()
}

fn row(replica: &ReplicaReport) -> [String; COLUMNS.len()] {
    let database = read_data(replica);
    let cells = [
        Some(replica.id.clone()),
        Some(state(replica).to_owned()),
        role(replica).map(str::to_owned),
        database.map(|database| database.revision.to_string()),
        replica.last_quorum.map(|last| time(last).to_string()),
        database.map(|database| HumanCount(database.jobs).to_string()),
        free_bytes(replica).map(|bytes| HumanBytes(bytes).to_string()),
    ];
    cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned()))
}

fn to_json(replica: &ReplicaReport) -> Value {
    let database = read_data(replica);
    json!({
        "id": replica.id,
        "state": state(replica),
        "role": role(replica),
        "revision": database.map(|database| database.revision),
        "lastQuorum": replica.last_quorum.map(|last| time(last).to_string()),
        "jobs": database.map(|database| database.jobs),
        "dueDeliveries": database.map(|database| database.due_deliveries),
        "freeBytes": free_bytes(replica),
        "error": (!replica.error.is_empty()).then_some(&replica.error),
    })
}

fn state(replica: &ReplicaReport) -> &'static str {
    match replica.state() {
        State::Unreachable => "unreachable",
        State::HasQuorum => "has quorum",
        State::NoQuorum => "no quorum",
        State::EtcdFails => "etcd fails",
        State::Corrupt => "corrupt",
        State::Changing => "changing",
        State::Empty => "empty",
        State::Recovering => "recovering",
    }
}

fn role(replica: &ReplicaReport) -> Option<&'static str> {
    let is_learner = replica.database.as_ref()?.is_learner;
    Some(if is_learner { "learner" } else { "voter" })
}

fn free_bytes(replica: &ReplicaReport) -> Option<u64> {
    let is_measured = !matches!(replica.state(), State::Unreachable | State::Recovering);
    is_measured.then_some(replica.free_bytes)
}

/// Describes what a rebuild from this replica means for the apps.
fn consequences(survivor: &ReplicaReport) -> [String; 2] {
    let DatabaseSummary {
        jobs: count,
        due_deliveries,
        ..
    } = survivor.database.clone().unwrap_or_default();
    let age = as_of(survivor.last_quorum.map_or_default(time));
    let due = HumanCount(due_deliveries);
    let more = (due_deliveries >= MAX_COUNTED_DELIVERIES).then_some(" or more");
    let more = more.unwrap_or_default();
    [
        format!("Data to keep: {} of {}, {age}", jobs(count), survivor.id),
        format!("Deliveries due at once after the rebuild: {due}{more}"),
    ]
}

fn newest(backup: &Result<ArchivedBackup>) -> String {
    match backup {
        Ok(backup) => {
            let age = as_of(time(backup.time));
            format!("{} in {}, {age}", jobs(backup.jobs), backup.name)
        }
        Err(error) => format!("none found ({error})"),
    }
}

/// Returns the summary of a replica's data. A replica that has a quorum reports only its voters.
fn read_data(replica: &ReplicaReport) -> Option<&DatabaseSummary> {
    if replica.state() == State::HasQuorum {
        return None;
    }
    replica.database.as_ref()
}
