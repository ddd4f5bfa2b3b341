//! Rolls out an image to a model of 5,000 workloads, with the default settings.
//!
//! To see the figures in `docs/reference/sidecar-rollouts.md`, run
//! `cargo test -p trilby-rollouts-core large_cluster -- --nocapture`.

mod model;

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde_json::json;
use trilby_crds::sidecar_rollout::{Baseline, Phase, SidecarRollout, WorkloadRef};
use trilby_model::rollout::{Images, REVISION};

use super::simulation::{NEW, OLD};
use crate::{Action, Cluster, Feedback, Item, Planner, Settings, Source, sample_requests};
use model::{Fault, Model};

const WORKLOADS: usize = 5000;
const NAMESPACES: usize = 250;
/// The controller needs about 2 seconds for a round. Longer rounds make the test faster, and the
/// simulated rollout slower.
const ROUND: SignedDuration = SignedDuration::from_secs(10);
const GOAL: SignedDuration = SignedDuration::from_hours(3);

struct World {
    cluster: Cluster,
    images: Images,
    models: BTreeMap<WorkloadRef, Model>,
    planner: Planner,
    rollout: SidecarRollout,
    now: Timestamp,
}

#[test]
fn rollout_finishes_within_three_hours() {
    let mut world = World::new();
    let start = world.now;
    let mut peak = 0;
    let status = loop {
        world.round();
        let status = world.rollout.status.as_ref().unwrap();
        peak = peak.max(status.restarts.len());
        let is_late = world.now.duration_since(start) > GOAL;
        if is_late || matches!(status.phase, Phase::Complete | Phase::Halted) {
            break status;
        }
    };
    let elapsed = world.now.duration_since(start);
    println!("{elapsed:#}, up to {peak} restarts: {:?}", status.workloads);
    assert_eq!(status.phase, Phase::Complete, "{}", status.message);
    let mut faults = BTreeMap::<_, usize>::new();
    for (owner, model) in &world.models {
        *faults.entry(model.fault).or_default() += 1;
        let (patches, image) = match model.fault {
            None => (1, NEW),
            Some(Fault::Crashes | Fault::Hangs) => (2, OLD),
            Some(Fault::Unhealthy | Fault::StrictBudget) => (0, NEW),
        };
        assert_eq!(model.patches, patches, "{owner}");
        assert_eq!(model.next_image(&world.images), image, "{owner}");
    }
    let kinds = world.models.keys().map(|owner| &owner.kind);
    let stateful_sets = kinds.filter(|kind| *kind == "StatefulSet").count();
    println!("{stateful_sets} StatefulSets, {faults:?}");
    assert_eq!(usize::try_from(status.verified), Ok(faults[&None]));
}

impl World {
    fn new() -> Self {
        let now = "2026-01-01T12:00:00Z".parse().unwrap();
        let mut cluster = Cluster::default();
        let models = (1..WORKLOADS).map(|number| Model::app(number, number % NAMESPACES));
        let mut models: BTreeMap<_, _> = models
            .chain([Model::node_agent()])
            .map(|model| (model.owner.clone(), model))
            .collect();
        for model in models.values_mut() {
            model.create(&mut cluster, now);
        }
        let settings = Settings {
            namespace: "dapr-system".into(),
            control_plane_revision: None,
            image: Some(NEW.into()),
            previous_image: Some(OLD.into()),
            default_window: "always".parse().unwrap(),
            max_concurrent_restarts: None,
            soak_time: SignedDuration::from_mins(1),
            progress_deadline: SignedDuration::from_mins(5),
        };
        let mut world = Self {
            cluster,
            images: Images::default(),
            models,
            planner: Planner::new(settings),
            rollout: SidecarRollout::default(),
            now,
        };
        world.run(Action::WriteImages(Images::only(OLD)));
        world
    }

    fn round(&mut self) {
        self.now += ROUND;
        for model in self.models.values_mut() {
            model.reconcile(&mut self.cluster, &self.images, self.now);
        }
        let status = self.rollout.status.iter();
        let requests = status.flat_map(|status| sample_requests(&self.cluster, status));
        let samples = requests.map(|request| {
            let sample = Baseline {
                hosts_actors: self.models[&request.workload].hosts_actors,
                ..Baseline::default()
            };
            (request, Some(sample))
        });
        let feedback = Feedback {
            samples: samples.collect(),
            has_acted: true,
            ..Feedback::default()
        };
        let decision = self
            .planner
            .decide(&self.cluster, &self.rollout, &feedback, self.now);
        self.rollout.status = Some(decision.status);
        for action in decision.actions {
            self.run(action);
        }
    }

    fn run(&mut self, action: Action) {
        match action {
            Action::WriteImages(images) => {
                let config_map = json!({"data": images.0});
                self.cluster.apply(Item::read(Source::Images, &config_map));
                self.images = images;
            }
            Action::Patch {
                workload, patch, ..
            } => {
                let annotation = &patch["spec"]["template"]["metadata"]["annotations"][REVISION];
                let model = self.models.get_mut(&workload).unwrap();
                model.annotate(annotation.as_str());
            }
            Action::DeletePod(pod) => {
                let (name, _) = pod.name.rsplit_once('-').unwrap();
                let owner = WorkloadRef {
                    namespace: pod.namespace.to_string(),
                    name: name.to_owned(),
                    kind: "StatefulSet".into(),
                };
                self.models.get_mut(&owner).unwrap().delete_pod(&pod.name);
            }
        }
    }
}
