//! A simulated cluster, whose workload controllers replace all pods in one step.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use trilby_crds::sidecar_rollout::{Baseline, Phase, SidecarRollout, SidecarRolloutStatus, Step};
use trilby_diagnostics::Reason;
use trilby_model::rollout::{Images, REVISION, Scope};

use super::app::{App, namespace_of};
use crate::{
    Action, Cluster, Feedback, Item, Planner, Rejection, SampleRequest, Settings, Source,
    sample_requests,
};

pub(super) const OLD: &str = "daprd:old";
pub(super) const NEW: &str = "daprd:new";
const ROUND: SignedDuration = SignedDuration::from_secs(2);

pub(super) struct Simulation {
    pub(super) settings: Settings,
    pub(super) planner: Planner,
    pub(super) rollout: SidecarRollout,
    pub(super) feedback: Feedback,
    pub(super) now: Timestamp,
    pub(super) apps: BTreeMap<String, App>,
    pub(super) images: Images,
    pub(super) anchors: &'static str,
    /// Further objects of the cluster.
    pub(super) others: Vec<(Source, Value)>,
    pub(super) namespace: Value,
    pub(super) reasons: Vec<Reason>,
    pub(super) deleted_pods: Vec<String>,
    /// If true, the actions of a round are lost.
    pub(super) drops_actions: bool,
}

impl Simulation {
    /// Returns a cluster in which these Deployments run the old image, and the rollout is complete.
    pub(super) fn new(names: &[impl AsRef<str>]) -> Self {
        let settings = Settings {
            namespace: "dapr-system".into(),
            control_plane_revision: None,
            image: Some(OLD.into()),
            previous_image: None,
            default_window: "always".parse().unwrap(),
            max_concurrent_restarts: Some(8),
            soak_time: SignedDuration::from_mins(1),
            progress_deadline: SignedDuration::from_mins(5),
        };
        let mut simulation = Self {
            planner: Planner::new(settings.clone()),
            settings,
            rollout: SidecarRollout::default(),
            feedback: Feedback::default(),
            now: "2026-01-01T12:00:00Z".parse().unwrap(),
            apps: names
                .iter()
                .map(|name| (name.as_ref().to_owned(), App::new(name.as_ref())))
                .collect(),
            images: Images::default(),
            anchors: "roots",
            others: Vec::new(),
            namespace: json!({"metadata": {"name": "shop"}}),
            reasons: Vec::new(),
            deleted_pods: Vec::new(),
            drops_actions: false,
        };
        simulation.run_until(Phase::Complete);
        simulation
    }

    /// Simulates `helm upgrade`, which restarts the controller.
    pub(super) fn upgrade(&mut self, image: &str) {
        self.settings.image = Some(image.into());
        self.restart_controller();
        self.round();
    }

    pub(super) fn restart_controller(&mut self) {
        self.planner = Planner::new(self.settings.clone());
        self.feedback = Feedback::default();
    }

    /// Runs a restored control plane for five minutes. Returns the apps, which are not back yet.
    pub(super) fn lose_status_and_apps(&mut self) -> BTreeMap<String, App> {
        let apps = std::mem::take(&mut self.apps);
        self.rollout.status = None;
        self.restart_controller();
        self.run_for(5);
        apps
    }

    pub(super) fn status(&self) -> SidecarRolloutStatus {
        self.rollout.status.clone().unwrap_or_default()
    }

    pub(super) fn steps(&self) -> Vec<Step> {
        self.status()
            .restarts
            .iter()
            .map(|restart| restart.step)
            .collect()
    }

    /// Merges a patch into a workload.
    pub(super) fn edit(&mut self, name: &str, patch: &Value) {
        json_patch::merge(&mut self.apps.get_mut(name).unwrap().object, patch);
    }

    /// Returns the image of each workload's last pod, without the prefix `daprd:`.
    pub(super) fn tags(&self) -> Vec<&str> {
        let images = self
            .apps
            .values()
            .map(|app| &app.pods.last().unwrap()["spec"]["containers"][0]["image"]);
        images
            .map(|image| image.as_str().unwrap().trim_start_matches("daprd:"))
            .collect()
    }

    /// Returns the image that a new pod of a workload would get, unless its template selects one.
    pub(super) fn image_of(&self, name: &str) -> &str {
        let app = Scope::app(namespace_of(name), Some(name));
        self.images.select(app, None).unwrap()
    }

    /// Makes the trust anchors of all pods expire soon.
    pub(super) fn expire_anchors(&mut self) {
        for pod in self.apps.values_mut().flat_map(|app| &mut app.pods) {
            let conditions = pod["status"]["conditions"].as_array_mut().unwrap();
            conditions.push(json!({"type": "trilby.dev/TrustAnchorsExpiring", "status": "True"}));
        }
    }

    pub(super) fn patches(&self) -> Vec<usize> {
        self.apps.values().map(|app| app.patches).collect()
    }

    pub(super) fn held(&self) -> Vec<String> {
        self.status()
            .held
            .into_iter()
            .map(|note| note.reason)
            .collect()
    }

    pub(super) fn run_for(&mut self, minutes: usize) {
        (0..minutes * 30).for_each(|_| self.round());
    }

    /// Runs until the rollout has this phase and no restart is in progress.
    pub(super) fn run_until(&mut self, phase: Phase) {
        self.run_while(|simulation| {
            simulation.status().phase != phase || !simulation.steps().is_empty()
        });
    }

    pub(super) fn run_while(&mut self, mut condition: impl FnMut(&Self) -> bool) {
        for _ in 0..2000 {
            self.round();
            if !condition(self) {
                return;
            }
        }
        unreachable!("the rollout is stuck: {:#?}", self.status());
    }

    pub(super) fn round(&mut self) {
        self.now += ROUND;
        let configured = self.settings.image.as_deref().unwrap_or(OLD);
        for app in self.apps.values_mut() {
            app.reconcile(&self.images, configured, self.anchors, self.now);
        }
        let cluster = self.cluster();
        let requests = sample_requests(&cluster, &self.status());
        self.feedback.samples = requests
            .into_iter()
            .map(|request| (request.clone(), self.sample(&request)))
            .collect();
        let decision = self
            .planner
            .decide(&cluster, &self.rollout, &self.feedback, self.now);
        // The status passes through the API server.
        self.rollout.status = serde_json::from_value(json!(decision.status)).unwrap();
        self.reasons
            .extend(decision.notices.iter().map(|notice| notice.reason));
        self.feedback = Feedback {
            has_acted: true,
            ..Feedback::default()
        };
        if !self.drops_actions {
            decision
                .actions
                .into_iter()
                .for_each(|action| self.run(action));
        }
    }

    pub(super) fn cluster(&self) -> Cluster {
        let mut cluster = Cluster::default();
        let mut add = |source: Source, object: &Value| cluster.apply(Item::read(source, object));
        add(Source::Namespaces, &self.namespace);
        add(Source::Images, &json!({"data": self.images.0}));
        add(
            Source::TrustBundle,
            &json!({"data": {"ca.crt": self.anchors}}),
        );
        for app in self.apps.values() {
            if app.namespace() != "shop" {
                add(
                    Source::Namespaces,
                    &json!({"metadata": {"name": app.namespace()}}),
                );
            }
            add(app.source, &app.object);
            for pod in &app.pods {
                add(Source::Pods, pod);
            }
        }
        for (source, object) in &self.others {
            add(*source, object);
        }
        cluster
    }

    fn sample(&self, request: &SampleRequest) -> Option<Baseline> {
        let name = &request.workload.name;
        let pod = self.apps[name]
            .pods
            .iter()
            .find(|pod| pod["metadata"]["name"] == request.pod)?;
        let image = pod["spec"]["containers"][0]["image"].as_str()?;
        (!name.starts_with("firewalled") && image != "daprd:mute").then(|| Baseline {
            connections: Vec::new(),
            features: if image == "daprd:lossy" {
                Vec::new()
            } else {
                vec!["Component store".into()]
            },
            hosts_actors: name.starts_with("actors"),
            calls: 100,
            failed_calls: if image == "daprd:errors" { 30 } else { 10 },
        })
    }

    fn run(&mut self, action: Action) {
        match action {
            Action::WriteImages(images) => self.images = images,
            Action::DeletePod(pod) => self.deleted_pods.push(pod.name.into()),
            Action::Patch { workload, .. } if workload.name.starts_with("failing") => {}
            Action::Patch { workload, .. } if workload.name.contains("locked") => {
                self.feedback
                    .annotations
                    .insert(workload, Err(Rejection::new("denied by policy")));
            }
            Action::Patch {
                workload, patch, ..
            } => {
                let of_instance = patch["spec"].get("podAnnotations");
                let annotations =
                    of_instance.unwrap_or(&patch["spec"]["template"]["metadata"]["annotations"]);
                let app = self.apps.get_mut(&workload.name).unwrap();
                app.patches += usize::from(app.annotation() != &annotations[REVISION]);
                json_patch::merge(
                    &mut app.object["spec"]["template"]["metadata"]["annotations"],
                    annotations,
                );
                self.feedback.annotations.insert(workload, Ok(()));
            }
        }
    }
}
