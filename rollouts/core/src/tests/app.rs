//! A simulated workload, whose controller replaces all pods in one step.

use jiff::Timestamp;
use serde_json::{Value, json};
use trilby_model::rollout::{CHOSEN_IMAGE, Images, REVISION, Scope};

use super::simulation::OLD;
use crate::Source;

/// Trust anchors with which no pod becomes ready.
pub(super) const BAD_ANCHORS: &str = "roots of another CA";

/// A workload with two replicas. Its behavior depends on its name and on the name of its image.
/// A name such as `bank.cart` puts it into the namespace `bank` instead of `shop`.
pub(super) struct App {
    pub(super) source: Source,
    pub(super) object: Value,
    pub(super) pods: Vec<Value>,
    /// Number of times that the controller has changed the annotation.
    pub(super) patches: usize,
}

impl App {
    pub(super) fn new(name: &str) -> Self {
        let is_stateful = name.starts_with("stateful");
        let mut object = json!({
            "metadata": {"name": name, "namespace": namespace_of(name), "uid": name},
            "spec": {
                "replicas": 2,
                "strategy": {"rollingUpdate": {"maxSurge": "25%", "maxUnavailable": "25%"}},
                "template": {"metadata": {"labels": {"team": "a"},
                    "annotations": {"dapr.io/enabled": "true", "dapr.io/app-id": name}}},
            },
        });
        if name.ends_with("-shared") {
            object["metadata"]["ownerReferences"] =
                json!([{"kind": "SharedInstance", "name": "x", "controller": true}]);
        }
        let source = if is_stateful {
            Source::StatefulSets
        } else {
            Source::Deployments
        };
        Self {
            source,
            object,
            pods: Vec::new(),
            patches: 0,
        }
    }

    fn name(&self) -> &str {
        self.object["metadata"]["name"].as_str().unwrap()
    }

    pub(super) fn namespace(&self) -> &str {
        namespace_of(self.name())
    }

    pub(super) fn annotation(&self) -> &Value {
        &self.object["spec"]["template"]["metadata"]["annotations"][REVISION]
    }

    /// Creates pods for the current template, and removes the other pods if the new ones are ready.
    pub(super) fn reconcile(
        &mut self,
        images: &Images,
        configured: &str,
        anchors: &str,
        now: Timestamp,
    ) {
        let annotation = self.annotation().clone();
        let is_current = |pod: &Value| pod["metadata"]["annotations"][REVISION] == annotation;
        let is_ready = |pod: &Value| pod["status"]["conditions"][0]["status"] == "True";
        if self.object["spec"]["replicas"] == 0 {
            self.pods.clear();
        } else if self.name().contains("quota") && !annotation.is_null() {
            let refusal =
                json!({"type": "ReplicaFailure", "status": "True", "message": "exceeded quota"});
            self.object["status"] =
                json!({"replicas": 2, "availableReplicas": 2, "conditions": [refusal]});
            return;
        } else if self.name().contains("slow") && !self.pods.iter().all(is_current) {
            // The update never finishes, but it always has a recent pod.
            self.pods.truncate(2);
            let image = self.image(images).unwrap_or(configured);
            self.pods.push(self.pod(0, image, anchors, now));
            self.object["spec"]["replicas"] = 19.into();
        } else if !self.pods.iter().any(is_current) {
            let image = self.image(images).unwrap_or(configured);
            self.pods
                .extend([0, 1].map(|index| self.pod(index, image, anchors, now)));
        } else if self.pods.iter().filter(|pod| is_current(pod)).all(is_ready) {
            self.pods.retain(is_current);
        }
        let ready = self.pods.iter().filter(|pod| is_ready(pod)).count();
        self.object["status"] = json!({"replicas": self.pods.len(), "updatedReplicas": self.pods.len().min(2), "availableReplicas": ready});
    }

    fn image<'a>(&self, images: &'a Images) -> Option<&'a str> {
        let app = Scope::app(self.namespace(), Some(self.name()));
        images.select(app, self.annotation().as_str())
    }

    fn pod(&self, index: u8, image: &str, anchors: &str, now: Timestamp) -> Value {
        let name = self.name();
        let now = now.to_string();
        let waiting = |reason| json!({"waiting": {"reason": reason}});
        let crash = || json!({"name": "daprd", "lastState": {"terminated": {"reason": "Error", "message": "a\npanic"}}});
        let status = match image {
            _ if anchors == BAD_ANCHORS => json!({"name": "daprd"}),
            OLD => Value::Null,
            "daprd:crash" => crash(),
            "daprd:missing" => json!({"name": "daprd", "state": waiting("ErrImagePull")}),
            "daprd:hangs" => json!({"name": "daprd"}),
            _ if name.contains("broken") && image != "daprd:fixed" => crash(),
            _ if name.starts_with("fragile") => {
                json!({"name": "app", "state": waiting("CreateContainerConfigError")})
            }
            _ => Value::Null,
        };
        let ready = if status.is_null() { "True" } else { "False" };
        let owner =
            json!({"kind": self.source.resource_type().kind, "name": name, "controller": true});
        let mut annotations = self.object["spec"]["template"]["metadata"]["annotations"].clone();
        annotations[REVISION] = self.annotation().clone();
        annotations[CHOSEN_IMAGE] = image.into();
        let image = if name.contains("mirrored") {
            &format!("mirror.example/{image}@sha256:0")
        } else {
            image
        };
        json!({
            "metadata": {"name": format!("{name}-{now}-{index}"), "namespace": self.namespace(), "creationTimestamp": now,
                "labels": {"dapr.io/sidecar-injected": "true"}, "annotations": annotations, "ownerReferences": [owner]},
            "spec": {"containers": [{"name": "daprd", "image": image, "env": [{"name": "DAPR_TRUST_ANCHORS", "value": anchors}]}]},
            "status": {"podIP": "10.0.0.1", "containerStatuses": [status],
                "conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": now}]},
        })
    }
}

pub(super) fn namespace_of(name: &str) -> &str {
    name.split_once('.')
        .map_or("shop", |(namespace, _)| namespace)
}
