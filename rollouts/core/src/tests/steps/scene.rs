//! The inputs of a single round.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Value, json};
use trilby_crds::sidecar_rollout::{
    Baseline, Cause, Restart, SidecarRolloutSpec, Step, WorkloadRef,
};
use trilby_model::rollout::{CHOSEN_IMAGE, Images, REVISION, revision};

use crate::{
    Cluster, Feedback, Item, Settings, Source,
    round::Round,
    sample::SampleRequest,
    tests::{
        app::namespace_of,
        simulation::{NEW, OLD, Simulation},
    },
};

/// A cluster in which the new image is published, and all workloads run the old image.
pub(super) struct Scene {
    simulation: Simulation,
    pub(super) cluster: Cluster,
    pub(super) settings: Settings,
    pub(super) spec: SidecarRolloutSpec,
    pub(super) now: Timestamp,
}

impl Scene {
    pub(super) fn new(names: &[&str]) -> Self {
        let mut simulation = Simulation::new(names);
        simulation.settings.image = Some(NEW.into());
        simulation.images = Images::only(OLD).with(NEW);
        Self {
            cluster: simulation.cluster(),
            settings: simulation.settings.clone(),
            spec: SidecarRolloutSpec::default(),
            now: simulation.now,
            simulation,
        }
    }

    pub(super) fn round(&self) -> Round<'_> {
        Round {
            cluster: &self.cluster,
            settings: &self.settings,
            spec: &self.spec,
            images: &self.simulation.images,
            now: self.now,
        }
    }

    pub(super) fn wait(&mut self, seconds: i64) {
        self.now += SignedDuration::from_secs(seconds);
    }

    pub(super) fn put(&mut self, source: Source, object: &Value) {
        self.cluster.apply(Item::read(source, object));
    }

    /// Gives a workload the new annotation, and gives its pods that annotation and `image`.
    pub(super) fn update(&mut self, name: &str, image: &str) {
        let metadata = json!({"metadata": {"annotations": {REVISION: self.annotation()}}});
        let app = self.simulation.apps.get_mut(name).unwrap();
        json_patch::merge(&mut app.object["spec"]["template"], &metadata);
        for pod in &mut app.pods {
            json_patch::merge(pod, &metadata);
            pod["metadata"]["annotations"][CHOSEN_IMAGE] = image.into();
        }
        self.cluster = self.simulation.cluster();
    }

    /// Changes the size of a workload at rest, but not its list of pods.
    pub(super) fn scale(&mut self, name: &str, replicas: u32) {
        let status = json!({"replicas": replicas, "updatedReplicas": replicas, "availableReplicas": replicas});
        self.simulation.edit(
            name,
            &json!({"spec": {"replicas": replicas}, "status": status}),
        );
        self.cluster = self.simulation.cluster();
    }

    /// Lets daprd exit once in the first pods of a workload.
    pub(super) fn crash(&mut self, name: &str, pods: usize) {
        let status = json!({"name": "daprd", "lastState": {"terminated": {"reason": "OOMKilled"}}});
        for pod in &mut self.simulation.apps.get_mut(name).unwrap().pods[..pods] {
            pod["status"]["containerStatuses"] = json!([status]);
        }
        self.cluster = self.simulation.cluster();
    }

    fn annotation(&self) -> String {
        format!("{}.{}", revision(NEW), self.cluster.anchors().unwrap())
    }

    /// Returns a restart of a Deployment for the new image, which enters `step` now.
    pub(super) fn restart(&self, name: &str, step: Step) -> Restart {
        Restart {
            workload: deployment(name),
            cause: Cause::Image,
            rescue: false,
            step,
            since: Time(self.now),
            annotation: self.annotation(),
            previous_annotation: None,
            baseline: None,
        }
    }

    /// Returns feedback with a sample of the first pod of each of these Deployments.
    pub(super) fn sampled(&self, names: &[&str], sample: &Baseline) -> Feedback {
        let samples = names.iter().map(|name| {
            let workload = deployment(name);
            let pod = self.cluster.pods_of(&workload).next().unwrap();
            let request = SampleRequest::new(&workload, pod).unwrap();
            (request, Some(sample.clone()))
        });
        Feedback {
            samples: samples.collect(),
            ..Feedback::default()
        }
    }
}

pub(super) fn deployment(name: &str) -> WorkloadRef {
    WorkloadRef {
        namespace: namespace_of(name).into(),
        name: name.into(),
        kind: "Deployment".into(),
    }
}
