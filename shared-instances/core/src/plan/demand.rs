//! What an app needs from its instance: its pods, its load and the limits of its daprd.

use std::collections::BTreeMap;

use trilby_config::Quantity;
use trilby_crds::api_key::BuildingBlock;
use trilby_model::shared::{Problem, key::Load};
use trilby_sidecar::shared::{AppLimits, Layout, ReplicaSize};

use super::Plan;
use super::usage::Usage;
use crate::app::App;
use crate::registry::item::CLUSTERED_WORKFLOWS;

/// The pod labels whose values differ between the old and the new pods of a rollout.
const REVISION_LABELS: [&str; 2] = ["pod-template-hash", "controller-revision-hash"];
const CPU_LIMIT: &str = "dapr.io/sidecar-cpu-limit";
const MEMORY_LIMIT: &str = "dapr.io/sidecar-memory-limit";
const MIB: u64 = 1 << 20;

/// The inputs for scaling an instance.
pub(super) struct Demand<'a> {
    /// The number of pods that the app has outside of rollouts.
    pub(super) pods: u32,
    /// The number of those pods that can take work now.
    pub(super) running: u32,
    pub(super) load: Load,
    /// The limits of the Components that the app loads.
    pub(super) limits: Vec<AppLimits<'a>>,
    /// The present size of the replicas.
    pub(super) size: ReplicaSize,
    /// daprd's CPU limit, in thousandths of a CPU.
    pub(super) cpu_limit: Option<u64>,
    /// daprd's memory limit from the settings for sidecars, in bytes.
    memory_limit: Option<u64>,
    /// The limits on workflows and activities in daprd's Configuration, by field.
    workflow_limits: &'a [(&'static str, u64)],
    /// True if every event passes a point at which the limit for its pod is enforced.
    enforces_limits: bool,
    /// True if a Gateway could send a worker's results to a replica that rejects them.
    has_scattered_workers: bool,
}

impl<'a> Demand<'a> {
    pub(super) fn new(app: &App<'a>, plan: &Plan) -> Self {
        let registry = app.registry;
        let namespace = &app.name.namespace;
        let usage = Usage::new(app, &plan.names);
        let has_streams = usage.problems().contains(&Problem::MessageStream);
        let has_events = plan.has_app() || has_streams;
        let declared = app.shared_workloads().map(|workload| workload.replicas);
        let live = largest_revision(app);
        let pods = declared.fold(0, u32::saturating_add).max(live);
        let ready = u32::try_from(plan.inputs.endpoints).unwrap_or(u32::MAX);
        let defaults = registry.defaults(namespace);
        let quantity = |key: &str| {
            let text = plan.settings.get(key).map(String::as_str);
            let text = text
                .or_else(|| defaults.get(key))
                .or_else(|| registry.settings.defaults.get(key));
            thousandths(text?)
        };
        let (cpu_limit, memory_limit) = match &plan.spec.resources {
            Some(own) => {
                let cpu = own.limits.as_ref().and_then(|limits| limits.get("cpu"));
                (cpu.and_then(|cpu| thousandths(&cpu.0)), None)
            }
            None => (quantity(CPU_LIMIT), quantity(MEMORY_LIMIT)),
        };
        let workload = registry.object(app.name, plan.workload_kind(), &plan.names.instance());
        let components = registry.components(namespace);
        let may_run_workflows = app.keys_in_use().any(|key| {
            let blocks = key.spec.building_blocks.as_ref();
            blocks.is_none_or(|blocks| blocks.contains(&BuildingBlock::Workflows))
        });
        let is_clustered = |name| registry.has_clustered_workflows(namespace, name);
        Self {
            has_scattered_workers: may_run_workflows
                && plan.keys.route().is_some()
                && !plan.configuration().is_some_and(is_clustered),
            pods,
            running: plan.app_port().map_or(live, |_| ready.min(pods)),
            load: usage.load(),
            limits: components
                .filter_map(|component| component.limits.as_ref()?.for_app(app.id(), has_events))
                .collect(),
            size: workload.map_or_default(|workload| workload.size),
            cpu_limit,
            memory_limit: memory_limit.map(|thousandths| thousandths / 1000),
            workflow_limits: plan
                .configuration()
                .map_or(&[], |name| registry.workflow_limits(namespace, name)),
            enforces_limits: plan.enforces_event_limits(),
        }
    }

    /// Returns true if larger replicas would have more capacity, and would not overload a pod.
    pub(super) fn is_scalable(&self) -> bool {
        self.enforces_limits && self.limits.iter().any(AppLimits::is_scaled)
    }

    /// Returns the reason why a second replica would cause wrong results, with its remedy.
    pub(super) fn needs_one_replica(&self, plan: &Plan) -> Option<String> {
        if self.has_scattered_workers {
            return Some(format!(
                "an API key can run workflows through the Gateway; enable the feature \
                 {CLUSTERED_WORKFLOWS} in the app's Configuration, or omit workflows from \
                 spec.buildingBlocks of the keys"
            ));
        }
        let exclusive = plan.exclusive_bindings();
        let limits = self.limits.iter();
        limits
            .filter(|limits| !exclusive.iter().any(|name| name == limits.name()))
            .find_map(AppLimits::needs_one_replica)
    }

    /// Returns a message with a remedy for each limit that gives the app less than sidecars would.
    pub(super) fn shortfalls(&self, plan: &Plan, layout: Layout) -> Vec<String> {
        let Layout { pods, replicas, .. } = layout;
        if replicas == 0 || replicas >= pods {
            return Vec::new();
        }
        // The size follows the running pods, so pods that cannot start are no shortfall.
        let running = Layout {
            pods: self.running,
            ..layout
        };
        let of_components = self.limits.iter();
        let of_components = of_components.flat_map(|limits| limits.shortfalls(running));
        let of_workflows = self.workflow_limits.iter().map(|(field, limit)| {
            format!(
                "Configuration {}: max{field} applies to each of {replicas} replicas instead of each \
                 of {pods} pods; replace it with globalMax{field}: {}",
                plan.configuration().unwrap_or_default(),
                limit.saturating_mul(pods.into()),
            )
        });
        let of_memory = self.memory_limit.map(|limit| {
            format!(
                "{MEMORY_LIMIT} applies to each of {replicas} replicas instead of each of {pods} \
                 pods; set spec.resources, with a memory limit of up to {}Mi",
                limit.saturating_mul(pods.div_ceil(replicas).into()) / MIB,
            )
        });
        of_components.chain(of_workflows).chain(of_memory).collect()
    }
}

/// Parses a limit. Zero is no limit.
fn thousandths(text: &str) -> Option<u64> {
    let amount = text.parse::<Quantity>().ok()?.thousandths()?;
    u64::try_from(amount).ok().filter(|amount| *amount > 0)
}

/// Counts the pods of the most common revision, which excludes the additional pods of a rollout.
fn largest_revision(app: &App<'_>) -> u32 {
    let mut revisions = BTreeMap::<_, u32>::new();
    for labels in app.registry.live_pod_labels(app.name) {
        let revision = REVISION_LABELS.map(|label| labels.get(label));
        *revisions.entry(revision).or_default() += 1;
    }
    revisions.into_values().max().unwrap_or(0)
}
