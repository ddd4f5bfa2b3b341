//! Chooses the number and the size of an instance's replicas.

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use trilby_crds::shared_instance::{SharedInstance, Strategy};
use trilby_diagnostics::Reason;
use trilby_model::shared::key::Load;
use trilby_sidecar::shared::{AppLimits, Layout, ReplicaSize, replicas_for};

use super::Plan;
use super::demand::Demand;
use crate::app::App;
use crate::condition::ConditionValue;
use crate::derived::has_derived_replicas;

/// How long an instance keeps capacity that it no longer needs. A `HorizontalPodAutoscaler` waits
/// equally long.
const SHRINK_DELAY: SignedDuration = SignedDuration::from_mins(5);
/// The calls per second for which a replica with a whole CPU is enough, with room for bursts.
const CALLS_PER_CPU: u64 = 2_000;
/// The concurrent calls to the app for which one replica is enough. daprd opens at most twice as many
/// connections to an HTTP app (Dapr: `pkg/runtime/channels`).
const CALLS_IN_FLIGHT: u32 = 512;

/// The number and the size of the replicas.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scaling {
    /// The number of replicas of the Deployment.
    pub(crate) replicas: i32,
    /// The new value for `spec.replicas`, if the controller must change that field.
    pub(crate) change: Option<i32>,
    pub(crate) size: ReplicaSize,
    /// The time since which the instance has had more or larger replicas than it needs.
    pub(crate) surplus_since: Option<Timestamp>,
    /// The settings that give the app less capacity or availability than sidecars, with their remedies.
    pub(crate) limitations: Vec<String>,
}

// === impl Plan ===

impl Plan {
    /// Returns true if each event passes a point at which the limit for its pod is enforced. An address
    /// can hide any number of pods.
    pub(crate) fn enforces_event_limits(&self) -> bool {
        self.app_port().is_some() || !self.has_app()
    }

    /// Returns the condition that lists the app's limitations, if it has any.
    pub(crate) fn limited(&self) -> Option<ConditionValue> {
        let message = self.scaling.limitations.join("\n");
        (!message.is_empty())
            .then(|| ConditionValue::new("Limited", "True", Reason::CapacityLimited, message))
    }
}

// === impl Scaling ===

impl Scaling {
    pub(super) fn new(app: &App<'_>, instance: &SharedInstance, plan: &Plan) -> Self {
        let demand = Demand::new(app, plan);
        let since = plan.inputs.previous.surplus_since.as_ref();
        let since = since.map_or(app.now, |time| time.0);
        // With a concurrency of 1, a single sidecar keeps the order of the events.
        let is_ordered = |limits: &AppLimits<'_>| limits.concurrent_events() == Some(1);
        let may_shrink = app.now.duration_since(since) >= SHRINK_DELAY
            || (demand.pods == 1 && demand.limits.iter().any(is_ordered));

        let stored = plan.spec.replicas.map(i32::unsigned_abs);
        let is_derived = has_derived_replicas(instance);
        let is_deployment = plan.strategy() == Strategy::Deployment;
        let is_automatic = is_derived && is_deployment && plan.spec.autoscaling.is_none();
        let single = demand.needs_one_replica(plan);
        let needed = match stored {
            _ if is_automatic && single.is_none() => needed_replicas(&demand),
            Some(stored) if !is_derived || plan.spec.autoscaling.is_some() => stored,
            _ => 1,
        };
        let is_delayed = is_automatic && single.is_none() && !may_shrink;
        let count = needed.max(stored.filter(|_| is_delayed).unwrap_or(0));

        let on_nodes = plan.inputs.counts.filter(|_| !is_deployment);
        let replicas = on_nodes.map_or(count, |counts| counts.desired.unsigned_abs());
        let (size, is_oversized) = size(&demand, replicas, may_shrink);
        let layout = Layout {
            pods: demand.pods,
            replicas,
            size,
        };
        let single = single.and_then(|cause| {
            if replicas > 1 {
                Some(format!(
                    "the instance must have one replica instead of {replicas}, because {cause}"
                ))
            } else {
                (is_automatic && demand.pods > 1)
                    .then(|| format!("the instance keeps one replica, because {cause}"))
            }
        });
        let signed = |count| i32::try_from(count).unwrap_or(i32::MAX);
        Self {
            // A new number takes effect through the field, so that a user's concurrent change wins.
            replicas: signed(stored.unwrap_or(count)),
            change: (stored != Some(count)).then(|| signed(count)),
            size,
            surplus_since: (count > needed || is_oversized).then_some(since),
            limitations: single.map_or_else(|| demand.shortfalls(plan, layout), |text| vec![text]),
        }
    }

    /// Returns the time until the instance may shrink.
    pub(crate) fn remaining_delay(&self, now: Timestamp) -> Option<SignedDuration> {
        Some(SHRINK_DELAY - now.duration_since(self.surplus_since?))
    }
}

/// Returns the replicas for the app's pods and load. The app never needs more than its sidecars.
fn needed_replicas(demand: &Demand<'_>) -> u32 {
    let Load {
        calls_per_second,
        in_flight,
    } = demand.load;
    let per_replica = CALLS_PER_CPU * demand.cpu_limit.unwrap_or(1000).clamp(1, 1000) / 1000;
    let for_rate = u64::from(calls_per_second).div_ceil(per_replica);
    let for_rate = u32::try_from(for_rate).unwrap_or(u32::MAX);
    let for_load = for_rate.max(in_flight.div_ceil(CALLS_IN_FLIGHT));
    replicas_for(demand.pods).max(for_load.min(demand.pods))
}

/// Returns the size of the replicas, and true if they are larger than necessary.
fn size(demand: &Demand<'_>, replicas: u32, may_shrink: bool) -> (ReplicaSize, bool) {
    if !demand.is_scalable() {
        return (ReplicaSize::ONE, false);
    }
    let covering = |pods: u32| ReplicaSize::covering(pods.div_ceil(replicas.max(1)));
    let needed = covering(demand.running);
    // Room for pods that are still starting saves updates of the instance. With more room, an event
    // would wait for too many others at its pod.
    let largest = ReplicaSize::covering(needed.sidecars() * 2);
    let planned = covering(demand.pods).min(largest);
    let current = demand.size;
    let size = if needed > current {
        planned
    } else if may_shrink {
        needed
    } else if current > largest && demand.running > 0 {
        planned
    } else {
        current
    };
    (size, size > needed)
}

#[cfg(test)]
mod tests;
