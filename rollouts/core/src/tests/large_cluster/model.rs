//! A workload whose controller replaces pods in batches, as its update strategy allows.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use trilby_crds::sidecar_rollout::WorkloadRef;
use trilby_model::rollout::{Images, REVISION, Scope, revision};

use crate::{
    Cluster, Item, Source,
    tests::simulation::{NEW, OLD},
};

/// Time from the creation of a pod until it is ready, and the next batch can begin.
const POD_TIME: SignedDuration = SignedDuration::from_secs(30);
/// Time that a deleted pod needs to exit: the recommended shutdown delay, and five more seconds.
const TERMINATION_TIME: SignedDuration = SignedDuration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    /// The new sidecar exits.
    Crashes,
    /// Pods with the new sidecar never become ready.
    Hangs,
    /// No pod is ready with any sidecar.
    Unhealthy,
    /// The workload's budget allows no disruption.
    StrictBudget,
}

pub(super) struct Model {
    pub(super) owner: WorkloadRef,
    pub(super) fault: Option<Fault>,
    pub(super) hosts_actors: bool,
    pub(super) patches: usize,
    source: Source,
    replicas: usize,
    rolling_update: Value,
    /// Number of pods that the update strategy replaces at the same time.
    pace: usize,
    /// Number of pods on nodes that are down. These pods are neither ready nor replaced.
    lost: usize,
    /// Value of `maxUnavailable` in the workload's `PodDisruptionBudget`.
    budget: Option<usize>,
    annotation: Option<String>,
    /// The pods, beginning with the lost ones.
    pods: Vec<Pod>,
    is_at_rest: bool,
}

struct Pod {
    name: String,
    annotation: Option<String>,
    image: String,
    /// In the future while the pod waits for its predecessor to exit.
    created: Timestamp,
    is_ready: bool,
    /// True if the rollout controller has deleted the pod.
    is_deleted: bool,
}

impl Model {
    /// Returns a workload with the default strategy, and with properties that look random.
    pub(super) fn app(number: usize, namespace: usize) -> Self {
        let roll = |property: &str, sides: usize| {
            let hash = revision(&revision(&format!("{property} {number}")));
            usize::from_str_radix(&hash, 16).unwrap() % sides
        };
        let replicas: usize = match roll("size", 100) {
            0..30 => 1,
            30..70 => 2,
            70..90 => 3,
            90..99 => 8,
            _ => 30,
        };
        let fault = match roll("fault", 200) {
            0 => Some(Fault::Crashes),
            1 => Some(Fault::Hangs),
            2 => Some(Fault::Unhealthy),
            3..23 if replicas >= 8 => Some(Fault::StrictBudget),
            _ => None,
        };
        let deployment = Self {
            owner: WorkloadRef {
                namespace: format!("team-{namespace:03}"),
                name: format!("app-{number:04}"),
                kind: "Deployment".into(),
            },
            fault,
            hosts_actors: roll("actors", 5) == 0,
            patches: 0,
            source: Source::Deployments,
            replicas,
            rolling_update: json!({"maxSurge": "25%", "maxUnavailable": "25%"}),
            pace: replicas.div_ceil(4) + replicas / 4,
            lost: 0,
            budget: match fault {
                Some(Fault::StrictBudget) => Some(0),
                _ => (replicas >= 3).then_some(1),
            },
            annotation: None,
            pods: Vec::new(),
            is_at_rest: true,
        };
        // The rollout would skip a StatefulSet with one replica.
        if replicas > 1 && roll("kind", 10) == 0 {
            deployment.into_stateful_set()
        } else {
            deployment
        }
    }

    fn into_stateful_set(mut self) -> Self {
        self.owner.kind = "StatefulSet".into();
        Self {
            source: Source::StatefulSets,
            rolling_update: json!({"partition": 0}),
            pace: 1,
            ..self
        }
    }

    /// Returns a DaemonSet on 5,000 nodes, of which 10 are down.
    pub(super) fn node_agent() -> Self {
        Self {
            owner: WorkloadRef {
                namespace: "zone-agents".into(),
                name: "agent".into(),
                kind: "DaemonSet".into(),
            },
            fault: None,
            hosts_actors: false,
            source: Source::DaemonSets,
            replicas: 5000,
            rolling_update: json!({"maxUnavailable": "1%"}),
            pace: 50,
            lost: 10,
            budget: None,
            ..Self::app(0, 0)
        }
    }

    /// Adds the namespace, the workload, its budget and its pods to the cluster.
    pub(super) fn create(&mut self, cluster: &mut Cluster, now: Timestamp) {
        let namespace = json!({"metadata": {"name": self.owner.namespace}});
        cluster.apply(Item::read(Source::Namespaces, &namespace));
        for index in 0..self.replicas {
            let pod = Pod {
                is_ready: index >= self.lost && self.fault != Some(Fault::Unhealthy),
                ..self.new_pod(index, OLD, now)
            };
            cluster.apply(self.pod_item(&pod));
            self.pods.push(pod);
        }
        self.publish(cluster);
    }

    pub(super) fn annotate(&mut self, annotation: Option<&str>) {
        self.patches += usize::from(self.annotation.as_deref() != annotation);
        self.annotation = annotation.map(str::to_owned);
        self.is_at_rest = false;
    }

    pub(super) fn delete_pod(&mut self, name: &str) {
        let pod = self.pods.iter_mut().find(|pod| pod.name == name);
        pod.unwrap().is_deleted = true;
    }

    pub(super) fn next_image<'a>(&self, images: &'a Images) -> &'a str {
        let app = Scope::app(&self.owner.namespace, Some(&self.owner.name));
        images.select(app, self.annotation.as_deref()).unwrap()
    }

    /// Advances the rolling update. Each new pod takes the place of an old one.
    pub(super) fn reconcile(&mut self, cluster: &mut Cluster, images: &Images, now: Timestamp) {
        if self.is_at_rest || self.is_stuck() {
            return;
        }
        let mut starting = self.lost;
        for index in self.lost..self.replicas {
            let pod = &self.pods[index];
            if pod.is_ready || pod.annotation != self.annotation {
                continue;
            }
            if pod.created <= now {
                cluster.apply(self.pod_item(pod));
            }
            let is_broken = self.fault.is_some() && pod.image == NEW;
            if is_broken || now.duration_since(pod.created) < POD_TIME {
                starting += 1;
            } else {
                self.pods[index].is_ready = true;
                cluster.apply(self.pod_item(&self.pods[index]));
            }
        }
        for index in self.lost..self.replicas {
            if starting < self.pace && self.pods[index].annotation != self.annotation {
                self.replace(index, cluster, images, now);
                starting += 1;
            }
        }
        self.is_at_rest = starting == self.lost;
        self.publish(cluster);
    }

    /// Returns true if a StatefulSet waits for an unready pod of another template.
    fn is_stuck(&self) -> bool {
        let blocks =
            |pod: &Pod| !pod.is_ready && !pod.is_deleted && pod.annotation != self.annotation;
        self.source == Source::StatefulSets && self.pods.iter().any(blocks)
    }

    /// Replaces a pod. Only a Deployment creates the new pod before the old one has exited.
    fn replace(&mut self, index: usize, cluster: &mut Cluster, images: &Images, now: Timestamp) {
        let image = self.next_image(images);
        if self.source == Source::Deployments {
            self.pods[index] = self.new_pod(index, image, now);
            cluster.apply(self.pod_item(&self.pods[index]));
        } else {
            cluster.delete(&self.pod_item(&self.pods[index]));
            self.pods[index] = self.new_pod(index, image, now + TERMINATION_TIME);
        }
    }

    fn new_pod(&self, index: usize, image: &str, now: Timestamp) -> Pod {
        Pod {
            name: format!("{}-{index}", self.owner.name),
            annotation: self.annotation.clone(),
            image: image.to_owned(),
            created: now,
            is_ready: false,
            is_deleted: false,
        }
    }

    fn pod_item(&self, pod: &Pod) -> Item {
        let WorkloadRef {
            namespace,
            name,
            kind,
        } = &self.owner;
        let created = pod.created.to_string();
        let crash = (self.fault == Some(Fault::Crashes) && pod.image == NEW)
            .then(|| json!({"name": "daprd", "lastState": {"terminated": {"reason": "Error"}}}));
        let ready = pod
            .is_ready
            .then(|| json!({"type": "Ready", "status": "True", "lastTransitionTime": created}));
        let object = json!({
            "metadata": {
                "name": pod.name, "namespace": namespace, "creationTimestamp": created,
                "labels": {"dapr.io/sidecar-injected": "true"},
                "annotations": {REVISION: pod.annotation},
                "ownerReferences": [{"kind": kind, "name": name, "controller": true}],
            },
            "spec": {"containers": [{"name": "daprd", "image": pod.image}]},
            "status": {"podIP": "10.0.0.1", "containerStatuses": [crash], "conditions": [ready]},
        });
        Item::read(Source::Pods, &object)
    }

    /// Updates the workload and its budget in the cluster.
    fn publish(&self, cluster: &mut Cluster) {
        let name = &self.owner.name;
        let replicas = self.replicas;
        let metadata = json!({"name": name, "namespace": self.owner.namespace, "uid": name});
        let current = self
            .pods
            .iter()
            .filter(|pod| pod.annotation == self.annotation);
        let updated = current.count();
        let ready = self.pods.iter().filter(|pod| pod.is_ready).count();
        let annotations =
            json!({"dapr.io/enabled": "true", "dapr.io/app-id": name, REVISION: self.annotation});
        let strategy = json!({"rollingUpdate": self.rolling_update});
        // The object has the fields of all three kinds.
        let workload = json!({
            "metadata": metadata,
            "spec": {
                "replicas": replicas, "strategy": strategy, "updateStrategy": strategy,
                "template": {"metadata": {"labels": {"app": name}, "annotations": annotations}},
            },
            "status": {
                "replicas": replicas, "updatedReplicas": updated, "availableReplicas": ready,
                "desiredNumberScheduled": replicas, "currentNumberScheduled": replicas,
                "updatedNumberScheduled": updated, "numberAvailable": ready,
            },
        });
        cluster.apply(Item::read(self.source, &workload));
        if let Some(max_unavailable) = self.budget {
            let required = replicas - max_unavailable;
            let budget = json!({
                "metadata": metadata,
                "spec": {"selector": {"matchLabels": {"app": name}}},
                "status": {
                    "expectedPods": replicas, "desiredHealthy": required,
                    "disruptionsAllowed": ready.saturating_sub(required),
                },
            });
            cluster.apply(Item::read(Source::Budgets, &budget));
        }
    }
}
