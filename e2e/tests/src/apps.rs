//! The demo apps.

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::Kube;

const RESOURCES: &str = include_str!("../../manifests/resources.yaml");
const APPS: &str = include_str!("../../manifests/apps.yaml");
const PLAIN: &str = include_str!("../../manifests/plain.yaml");
const REDIS: &str = include_str!("../../manifests/redis.yaml");
const WORKFLOW: &str = include_str!("../../manifests/workflow.yaml");
const WRONG_PORT: &str = include_str!("../../manifests/wrong-port.yaml");
const LATE_APP: &str = include_str!("../../manifests/late-app.yaml");
pub(crate) const LATE_COMPONENT: &str = include_str!("../../manifests/late-component.yaml");

/// Name prefix of images that are loaded into the local cluster instead of being pulled.
const LOCAL_IMAGE_PREFIX: &str = "docker.io/local/";
const LOCAL_REDIS: &str = "docker.io/local/redis:7";
const PUBLISHED_REDIS: &str = "docker.io/library/redis:7";

/// Deploys and removes the demo apps in one namespace.
#[derive(Clone, Debug)]
pub struct Apps<'a> {
    /// The cluster and namespace of the apps.
    pub kube: &'a Kube,
    /// Image of the test app.
    pub image: String,
}

// === impl Apps ===

impl Apps<'_> {
    /// Creates the namespace, Redis, the Dapr resources and the apps, and waits until all pods are
    /// ready.
    ///
    /// # Errors
    /// Fails if the API server rejects an object, or a workload is not ready within two minutes.
    pub fn up(&self) -> Result<()> {
        self.resources()?;
        self.kube.apply(&self.with_image(APPS))?;
        self.ready()
    }

    /// Like [`Apps::up`], without the app `back`.
    ///
    /// # Errors
    /// Fails if the API server rejects an object, or a workload is not ready within two minutes.
    pub fn front(&self) -> Result<()> {
        self.resources()?;
        let args = ["apply", "--filename=-", "--selector=app=front"];
        self.kube.run_with_stdin(&args, &self.with_image(APPS))?;
        self.rolled_out(&["deployment/front"])
    }

    /// Creates the namespace, Redis and the Dapr resources, but no app.
    ///
    /// # Errors
    /// Fails if the API server rejects an object, or if Redis does not start.
    pub fn resources(&self) -> Result<()> {
        self.namespace()?;
        self.redis()?;
        self.kube.apply(RESOURCES).map(drop)
    }

    /// Creates the apps' namespace with the `restricted` Pod Security level. The level applies to
    /// both daprd and the apps.
    ///
    /// # Errors
    /// Fails if the API server rejects the namespace.
    pub fn namespace(&self) -> Result<()> {
        let mut labels = json!({"pod-security.kubernetes.io/enforce": "restricted"});
        if let Some(revision) = self.kube.revision() {
            labels["trilby.dev/revision"] = revision.into();
        }
        let metadata = json!({"name": self.kube.namespace(), "labels": labels});
        let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata});
        self.kube.apply(&namespace.to_string()).map(drop)
    }

    /// Waits until the Deployments `front` and `back` are rolled out.
    ///
    /// # Errors
    /// Fails after two minutes. The error includes the status of the pods.
    pub fn ready(&self) -> Result<()> {
        self.rolled_out(&["deployment/front", "deployment/back"])
    }

    fn rolled_out(&self, workloads: &[&str]) -> Result<()> {
        let args = ["rollout", "status", "--timeout=2m"];
        let status = self.kube.run(&[&args, workloads].concat());
        status.with_context(|| self.kube.pod_table()).map(drop)
    }

    /// Starts the pod `plain`, which has no Dapr annotations, and waits until it is ready.
    ///
    /// # Errors
    /// Fails if the pod is not ready within two minutes.
    pub fn plain(&self) -> Result<()> {
        self.kube.apply(&self.with_image(PLAIN))?;
        let args = ["wait", "--for=condition=Ready", "pod/plain", "--timeout=2m"];
        self.kube.run(&args).map(drop)
    }

    /// Starts Redis. Redis keeps the apps' state and messages when their pods are replaced.
    ///
    /// # Errors
    /// Fails if Redis is not ready within two minutes.
    fn redis(&self) -> Result<()> {
        let is_local = self.kube.is_local() || self.image.starts_with(LOCAL_IMAGE_PREFIX);
        let image = if is_local {
            LOCAL_REDIS
        } else {
            PUBLISHED_REDIS
        };
        self.kube.apply(&REDIS.replace("${REDIS}", image))?;
        self.rolled_out(&["deployment/redis"])
    }

    /// Starts the app `travel`, which hosts a workflow, and waits until it is ready.
    ///
    /// # Errors
    /// Fails if the app is not ready within two minutes.
    pub fn travel(&self) -> Result<()> {
        self.kube.apply(&self.with_image(WORKFLOW))?;
        self.rolled_out(&["deployment/travel"])
    }

    /// Applies a pod manifest with an invalid annotation, and then deletes the pod. Returns the
    /// output of `kubectl apply`.
    ///
    /// # Errors
    /// Fails with the API server's response if the pod is rejected.
    pub fn wrong_port(&self) -> Result<String> {
        let result = self.kube.apply(&self.with_image(WRONG_PORT));
        let args = ["delete", "pod", "wrong-port"];
        let rest = ["--ignore-not-found", "--wait=false"];
        self.kube.run(&[&args[..], &rest].concat())?;
        result
    }

    /// Deletes the apps' namespace and waits until it is gone.
    ///
    /// # Errors
    /// Fails if the API server rejects the deletion.
    pub fn down(&self) -> Result<()> {
        self.kube.delete_namespace()?;
        let args = [
            "delete",
            "namespace",
            self.kube.namespace(),
            "--ignore-not-found",
        ];
        self.kube.run(&args).map(drop)
    }

    /// Returns the manifest of an extra app. Tests deploy this app after the other apps have
    /// started. `setting` is an additional pod annotation, such as `dapr.io/config: demo`.
    pub fn late(&self, name: &str, setting: &str) -> String {
        let manifest = LATE_APP.replace("${NAME}", name);
        self.with_image(&manifest.replace("${SETTING}", setting))
    }

    fn with_image(&self, manifest: &str) -> String {
        manifest.replace("${IMAGE}", &self.image)
    }
}

/// Returns the name of a ready pod of an app. If there are several, returns the last one listed.
///
/// # Errors
/// Fails if the pods cannot be listed or none is ready.
pub fn pod(kube: &Kube, app: &str) -> Result<String> {
    let pods = kube.pods(&format!("app={app}"))?;
    let live = |pod: &&Value| {
        let ready = pod["status"]["containerStatuses"]
            .as_array()
            .is_some_and(|statuses| {
                !statuses.is_empty() && statuses.iter().all(|container| container["ready"] == true)
            });
        pod["metadata"]["deletionTimestamp"].is_null() && ready
    };
    let found = pods.iter().rfind(live);
    let name = found.and_then(|pod| pod["metadata"]["name"].as_str());
    Ok(name
        .with_context(|| format!("app {app} has no ready pod"))?
        .to_owned())
}
