//! The applications of the demo.

use anyhow::{Context, Result};
use serde_json::json;

use crate::Kube;

const RESOURCES: &str = include_str!("../manifests/resources.yaml");
const APPS: &str = include_str!("../manifests/apps.yaml");
const PLAIN: &str = include_str!("../manifests/plain.yaml");
const REDIS: &str = include_str!("../manifests/redis.yaml");
const WORKFLOW: &str = include_str!("../manifests/workflow.yaml");
const WRONG_PORT: &str = include_str!("../manifests/wrong-port.yaml");
const LATE_APP: &str = include_str!("../manifests/late-app.yaml");
pub(crate) const LATE_COMPONENT: &str = include_str!("../manifests/late-component.yaml");

/// What stands before the names of images that no node pulls.
const LOCAL: &str = "docker.io/local/";
const LOCAL_REDIS: &str = "docker.io/local/redis:7";
const PUBLISHED_REDIS: &str = "docker.io/library/redis:7";

/// The applications on a cluster.
#[derive(Clone, Debug)]
pub struct Apps<'a> {
    /// The cluster.
    pub kube: &'a Kube,
    /// The test application's image.
    pub image: String,
}

// === impl Apps ===

impl Apps<'_> {
    /// Applies namespace, resources and applications, and waits until all pods are ready.
    ///
    /// # Errors
    /// If something is refused, or not ready within two minutes.
    pub fn up(&self) -> Result<()> {
        self.namespace()?;
        self.redis()?;
        self.kube
            .apply(&[RESOURCES, &self.with_image(APPS)].join("---\n"))?;
        self.ready()
    }

    /// Creates the namespace. daprd and the applications run at the strictest level of Pod Security.
    ///
    /// # Errors
    /// If the API server refuses.
    pub fn namespace(&self) -> Result<()> {
        let mut labels = json!({"pod-security.kubernetes.io/enforce": "restricted"});
        if let Some(revision) = self.kube.revision() {
            labels["trilby.dev/revision"] = revision.into();
        }
        let metadata = json!({"name": self.kube.namespace(), "labels": labels});
        let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata});
        self.kube.apply(&namespace.to_string()).map(drop)
    }

    /// Waits until both applications are rolled out.
    ///
    /// # Errors
    /// If that takes more than two minutes; the message says how the pods are.
    pub fn ready(&self) -> Result<()> {
        self.rolled_out(&["deployment/front", "deployment/back"])
    }

    fn rolled_out(&self, workloads: &[&str]) -> Result<()> {
        let words = ["rollout", "status", "--timeout=2m"];
        let status = self.kube.run(&[&words, workloads].concat());
        status.with_context(|| self.kube.pod_table()).map(drop)
    }

    /// Starts pod `plain`, which asks for no sidecar, and waits until it is ready.
    ///
    /// # Errors
    /// If it is not within two minutes.
    pub fn plain(&self) -> Result<()> {
        self.kube.apply(&self.with_image(PLAIN))?;
        let words = ["wait", "--for=condition=Ready", "pod/plain", "--timeout=2m"];
        self.kube.run(&words).map(drop)
    }

    /// Starts a Redis for state and messages, which outlive the applications' pods.
    ///
    /// # Errors
    /// If it is not ready within two minutes.
    fn redis(&self) -> Result<()> {
        let is_local = self.image.starts_with(LOCAL);
        let image = if is_local {
            LOCAL_REDIS
        } else {
            PUBLISHED_REDIS
        };
        self.kube.apply(&REDIS.replace("${REDIS}", image))?;
        self.rolled_out(&["deployment/redis"])
    }

    /// Starts application `travel`, which has a workflow, and waits until it is ready.
    ///
    /// # Errors
    /// If it is not within two minutes.
    pub fn travel(&self) -> Result<()> {
        self.kube.apply(&self.with_image(WORKFLOW))?;
        self.rolled_out(&["deployment/travel"])
    }

    /// Says what the API server answers to a pod with an unreadable annotation.
    ///
    /// # Errors
    /// If it refuses the pod; then the message is its answer.
    pub fn wrong_port(&self) -> Result<String> {
        let said = self.kube.apply(&self.with_image(WRONG_PORT));
        let words = ["delete", "pod", "wrong-port"];
        let rest = ["--ignore-not-found", "--wait=false"];
        self.kube.run(&[&words[..], &rest].concat())?;
        said
    }

    /// Removes the applications with their namespace, and waits until that is gone.
    ///
    /// # Errors
    /// If the API server refuses.
    pub fn down(&self) -> Result<()> {
        self.kube.delete_namespace()?;
        let words = [
            "delete",
            "namespace",
            self.kube.namespace(),
            "--ignore-not-found",
        ];
        self.kube.run(&words).map(drop)
    }

    /// The manifest of an application that comes when others have run for a while, with an annotation
    /// of its own.
    pub fn late(&self, name: &str, setting: &str) -> String {
        let manifest = LATE_APP.replace("${NAME}", name);
        self.with_image(&manifest.replace("${SETTING}", setting))
    }

    fn with_image(&self, manifest: &str) -> String {
        manifest.replace("${IMAGE}", &self.image)
    }
}
