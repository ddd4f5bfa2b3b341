//! Converts between the messages of a recovery and the types with which the core decides.

use jiff::Timestamp;
use tonic::Status;
use trilby_proto::backup::v1::{
    RecoverRequest, RecoveryPlan, ReplicaReport, replica_report::State,
};
use trilby_scheduler_core::etcd::recovery::{self, Choices, Condition, Inspection};

/// Returns the plan for the replicas that have sent `reports`. `own` is the ID of this replica.
///
/// # Errors
/// Fails with `INVALID_ARGUMENT` if a time is out of range.
pub(super) fn decide(
    reports: Vec<ReplicaReport>,
    request: &RecoverRequest,
    own: &str,
) -> Result<RecoveryPlan, Status> {
    let replicas: Vec<_> = reports.iter().map(inspection).collect::<Result<_, _>>()?;
    let choices = Choices {
        lost: &request.lost,
        survivor: (!request.survivor.is_empty()).then_some(&*request.survivor),
        accepted_time: time(request.accepted_time)?,
    };
    let plan = recovery::plan(&replicas, time(request.backup_time)?, &choices);
    let owned = |ids: &[&str]| ids.iter().map(|id| (*id).to_owned()).collect();
    Ok(RecoveryPlan {
        survivor: plan.survivor.unwrap_or_default().to_owned(),
        is_survivor: plan.survivor == Some(own),
        joining: owned(&plan.joining),
        damaged: owned(&plan.damaged),
        refusal: plan.refusal.map_or_default(|why| why.to_string()),
        replicas: reports,
    })
}

fn inspection(report: &ReplicaReport) -> Result<Inspection<'_>, Status> {
    let database = report.database.as_ref();
    Ok(Inspection {
        id: &report.id,
        condition: match report.state() {
            State::Unreachable => Condition::Unreachable,
            State::HasQuorum => Condition::HasQuorum,
            State::NoQuorum if database.is_some_and(|data| data.is_learner) => Condition::Learner,
            State::NoQuorum => Condition::Voter,
            State::EtcdFails => Condition::EtcdFails,
            State::Corrupt => Condition::Corrupt,
            State::Changing => Condition::Changing,
            State::Empty => Condition::Empty,
            State::Recovering => Condition::Recovering,
        },
        revision: database.map_or(0, |data| data.revision),
        voters: database.map_or(&[], |data| &data.voters),
        last_quorum: time(report.last_quorum)?,
        free_bytes: report.free_bytes,
        needed_bytes: report.needed_bytes,
    })
}

fn time(seconds: Option<i64>) -> Result<Option<Timestamp>, Status> {
    let time = seconds.map(Timestamp::from_second).transpose();
    time.map_err(|error| Status::invalid_argument(error.to_string()))
}
