//! The timers that revive a workflow after one of its steps was interrupted (docs/adr/0027).
//!
//! daprd can take the response to a canceled step for that of a later one, and then schedules nothing.
//! No scheduler can prevent that. Any further step ends the stall, because the app replays the whole
//! history. The SDKs ignore a timer that the workflow has not created.

use jiff::{SignedDuration, Timestamp};
use prost::Message;
use prost_types::Any;

use crate::{
    engine::Trigger,
    job::Ticks,
    name,
    partition::partition_id,
    record::{Constant, Counter, FailurePolicy, Job, JobMetadata, Policy, Spec},
};

/// The plain name and the delay of each timer. The second one covers a workflow that is still busy when
/// the first one fires. daprd recognizes timers by the prefix.
const TIMERS: [(&str, SignedDuration); 2] = [
    ("timer-trilby-wake-1", SignedDuration::from_secs(30)),
    ("timer-trilby-wake-2", SignedDuration::from_mins(5)),
];
/// No workflow creates so many timers.
const MIN_TIMER_ID: i32 = 1 << 30;

/// A workflow that may stall.
#[derive(Clone, Debug)]
pub struct WakeUp {
    metadata: JobMetadata,
}

/// Matches `durabletask.protos.backend.v1.DurableTimer`.
#[derive(Message)]
struct DurableTimer {
    #[prost(message, optional, tag = "1")]
    event: Option<HistoryEvent>,
    #[prost(uint64, tag = "2")]
    generation: u64,
}

#[derive(Message)]
struct HistoryEvent {
    #[prost(int32, tag = "1")]
    event_id: i32,
    #[prost(message, optional, tag = "13")]
    timer_fired: Option<TimerFired>,
}

#[derive(Message)]
struct TimerFired {
    #[prost(int32, tag = "2")]
    timer_id: i32,
}

impl WakeUp {
    /// Returns the wake-up for the workflow of a step, or `None` if the step is obsolete.
    pub(crate) fn after(step: &Trigger) -> Option<Self> {
        let mut metadata = step.metadata()?;
        // Another app can have stored the step, but may not create timers.
        metadata.app_id = name::executor(&metadata).name.to_string();
        Some(Self { metadata })
    }

    /// Returns the timers by their composed names. Omits those whose names would be too long.
    pub fn jobs(&self, now: Timestamp, mut random: impl FnMut() -> u64) -> Vec<(String, Job)> {
        let job = |(plain_name, delay): (&str, SignedDuration)| {
            let name = name::compose(&self.metadata, plain_name).ok()?;
            // daprd drops a timer whose ID is already in the history.
            let timer_id = MIN_TIMER_ID + i32::try_from(random() >> 34).ok()?;
            let retries = Constant {
                interval: Some(prost_types::Duration {
                    seconds: 1,
                    nanos: 0,
                }),
                max_retries: None,
            };
            let spec = Spec {
                due_time: Some(format!("{}s", delay.as_secs())),
                metadata: Any::from_msg(&self.metadata).ok(),
                payload: Some(timer(timer_id)),
                failure_policy: Some(FailurePolicy {
                    policy: Some(Policy::Constant(retries)),
                }),
                ..Spec::default()
            };
            let job = Job::new(spec, now, partition_id(&name, random())).ok()?;
            Some((name, job))
        };
        TIMERS.into_iter().filter_map(job).collect()
    }
}

/// Returns the composed names of the timers that must be deleted before the job `name` is stored.
///
/// A timer of an earlier run with the same instance ID would start a scheduled run ahead of its time.
pub fn canceled_by(name: &str, job: &Job, now: Timestamp) -> Vec<String> {
    let is_later = || {
        let due = Ticks::new(job).map(|ticks| ticks.next(&Counter::default()));
        due.is_ok_and(|due| due > Some(now))
    };
    match name::workflow_instance(name) {
        Some(instance) if name::is_workflow_start(name) && is_later() => {
            let names = TIMERS
                .iter()
                .map(|(timer, _)| format!("{instance}||{timer}"));
            names.collect()
        }
        _ => Vec::new(),
    }
}

fn timer(timer_id: i32) -> Any {
    let timer = DurableTimer {
        event: Some(HistoryEvent {
            event_id: -1,
            timer_fired: Some(TimerFired { timer_id }),
        }),
        // daprd ignores the timers of earlier generations, and only it knows the current one.
        generation: u64::MAX,
    };
    Any {
        type_url: "type.googleapis.com/durabletask.protos.backend.v1.DurableTimer".to_owned(),
        value: timer.encode_to_vec(),
    }
}
