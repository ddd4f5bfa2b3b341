//! Access to a cluster through kubectl and helm.

use std::{
    io::Write,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::{Arc, OnceLock},
};

use anyhow::{Context, Result, bail};
use serde_json::Value;
use trilby_cluster::Cluster;
use trilby_test_process::output;

use crate::api_proxy::ApiProxy;

/// Namespace of the default control plane, which has no revision.
pub const CONTROL_PLANE: &str = "dapr-system";
/// Namespace of the demo apps.
const DEMO: &str = "trilby-demo";

/// A client for one Kubernetes namespace. The namespace is either in the local test cluster or in a
/// cluster from the user's kubeconfig.
#[derive(Clone, Debug)]
pub struct Kube {
    kubectl: PathBuf,
    helm: PathBuf,
    kubeconfig: Option<PathBuf>,
    context: Option<String>,
    namespace: String,
    /// Revision of the control plane that serves the namespace.
    revision: Option<String>,
    /// The `kubectl proxy` process, which is started on the first request.
    proxy: Arc<OnceLock<ApiProxy>>,
}

// === impl Kube ===

impl Kube {
    /// Returns a client for the local cluster, with administrator credentials.
    pub fn local(cluster: &Cluster) -> Self {
        let program = |command: Command| PathBuf::from(command.get_program());
        Self {
            kubectl: program(cluster.kubectl()),
            helm: program(cluster.helm()),
            kubeconfig: Some(cluster.kubeconfig()),
            context: None,
            namespace: DEMO.to_owned(),
            revision: None,
            proxy: Arc::default(),
        }
    }

    /// Returns a client for a context of the user's kubeconfig. The client uses kubectl and helm
    /// from `PATH`.
    pub fn context(name: &str) -> Self {
        let kubectl = "kubectl".into();
        let helm = "helm".into();
        Self {
            kubectl,
            helm,
            kubeconfig: None,
            context: Some(name.to_owned()),
            namespace: DEMO.to_owned(),
            revision: None,
            proxy: Arc::default(),
        }
    }

    /// Returns a client for another namespace of the same cluster.
    #[must_use]
    pub fn in_namespace(&self, name: &str) -> Self {
        Self {
            namespace: name.to_owned(),
            ..self.clone()
        }
    }

    /// Makes this client use a dedicated control plane for its namespace. The namespace's name
    /// becomes the revision name of that control plane.
    #[must_use]
    pub fn with_revision(mut self) -> Self {
        self.revision = Some(self.namespace.clone());
        self
    }

    /// Returns a client that runs another Helm binary.
    #[must_use]
    pub fn with_helm(&self, helm: PathBuf) -> Self {
        Self {
            helm,
            ..self.clone()
        }
    }

    /// Returns a client for the control plane's namespace. If there are several control planes,
    /// selects the one that serves this client's namespace.
    #[must_use]
    pub fn control_plane(&self) -> Self {
        match self.revision() {
            Some(revision) => self.in_namespace(&format!("dapr-{revision}")),
            None => self.in_namespace(CONTROL_PLANE),
        }
    }

    /// Returns the namespace that kubectl and helm commands use.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// Returns the revision of the namespace's control plane, or `None` for the default control
    /// plane.
    pub fn revision(&self) -> Option<&str> {
        self.revision.as_deref()
    }

    /// Returns the path of the local cluster's kubeconfig, or `None` for the user's kubeconfig.
    pub fn kubeconfig(&self) -> Option<&Path> {
        self.kubeconfig.as_deref()
    }

    /// Returns true if the client targets the local cluster.
    pub fn is_local(&self) -> bool {
        self.context.is_none()
    }

    /// Returns a `kubectl` command with these arguments.
    pub fn kubectl(&self, args: &[&str]) -> Command {
        let mut command = self.command(&self.kubectl);
        command.args(
            self.context
                .iter()
                .flat_map(|context| ["--context", context]),
        );
        command.args(args);
        command
    }

    /// Returns a `helm` command with these arguments.
    pub fn helm(&self, args: &[&str]) -> Command {
        let mut command = self.command(&self.helm);
        command.args(
            self.context
                .iter()
                .flat_map(|context| ["--kube-context", context]),
        );
        command.args(args);
        command
    }

    fn command(&self, program: &PathBuf) -> Command {
        let mut command = Command::new(program);
        command.args(["--namespace", &self.namespace]);
        // Less frequent garbage collection halves the startup time of kubectl and helm.
        command.env("GOGC", "400");
        if let Some(path) = &self.kubeconfig {
            command.env("KUBECONFIG", path);
        }
        command
    }

    /// Runs kubectl and returns its standard output.
    ///
    /// # Errors
    /// Fails if kubectl fails. The error includes the end of kubectl's output.
    pub fn run(&self, args: &[&str]) -> Result<String> {
        output(&mut self.kubectl(args))
    }

    /// Runs kubectl with `--output=json` and returns the parsed object or list. To poll, use
    /// [`Kube::get`], which starts no process.
    ///
    /// # Errors
    /// Fails if kubectl fails or its output is not valid JSON.
    pub fn json(&self, args: &[&str]) -> Result<Value> {
        Ok(serde_json::from_str(
            &self.run(&[args, &["--output=json"]].concat())?,
        )?)
    }

    /// Reads an object or a list in the namespace. `api_version` is as in a manifest, such as `v1` or
    /// `batch/v1`. `path` is the rest of the URL, such as `jobs/tick` or `jobs?labelSelector=a=b`.
    ///
    /// # Errors
    /// Fails if the object does not exist, or if the request to the API server fails.
    pub fn get(&self, api_version: &str, path: &str) -> Result<Value> {
        let root = if api_version == "v1" { "api" } else { "apis" };
        let namespace = &self.namespace;
        let path = format!("/{root}/{api_version}/namespaces/{namespace}/{path}");
        Ok(serde_json::from_str(&self.request(&path, None)?)?)
    }

    /// Returns the Events that match a field selector, such as `reason=Killing`.
    ///
    /// # Errors
    /// Fails if the request to the API server fails.
    pub fn events(&self, selector: &str) -> Result<Vec<Value>> {
        let events = self.get("v1", &format!("events?fieldSelector={selector}"))?;
        Ok(events["items"].as_array().cloned().unwrap_or_default())
    }

    /// Returns the pods of one control plane service. `label` is the value of the pods' `app`
    /// label.
    ///
    /// # Errors
    /// Fails if the request to the API server fails.
    pub fn service_pods(&self, label: &str) -> Result<Vec<Value>> {
        self.control_plane().pods(&format!("app={label}"))
    }

    /// Returns the pods that match a label selector. An empty selector matches all pods.
    ///
    /// # Errors
    /// Fails if the request to the API server fails.
    pub fn pods(&self, selector: &str) -> Result<Vec<Value>> {
        let pods = self.get("v1", &format!("pods?labelSelector={selector}"))?;
        Ok(pods["items"].as_array().cloned().unwrap_or_default())
    }

    /// Returns the human-readable output of `kubectl get pods`. If the command fails, returns the
    /// error message instead.
    pub fn pod_table(&self) -> String {
        let table = self.run(&["get", "pods", "--output=wide"]);
        table.unwrap_or_else(|error| format!("{error:#}"))
    }

    /// Waits until all Deployments in the namespace are rolled out.
    ///
    /// # Errors
    /// Fails after four minutes. The error includes the status of the pods.
    pub fn wait_for_deployments(&self) -> Result<()> {
        let status = self.run(&["rollout", "status", "deployments", "--timeout=4m"]);
        status.with_context(|| self.pod_table()).map(drop)
    }

    /// Runs kubectl with `text` as standard input. Returns kubectl's standard output, followed by
    /// its standard error.
    ///
    /// # Errors
    /// Fails if kubectl fails. The error message is kubectl's complete output.
    pub fn run_with_stdin(&self, args: &[&str], text: &str) -> Result<String> {
        let mut kubectl = self.kubectl(args);
        kubectl
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = kubectl.spawn().context("failed to start kubectl")?;
        child
            .stdin
            .take()
            .context("failed to open the standard input of kubectl")?
            .write_all(text.as_bytes())?;
        let result = child.wait_with_output()?;
        let printed = [result.stdout, result.stderr].concat();
        let printed = String::from_utf8_lossy(&printed).into_owned();
        if result.status.success() {
            Ok(printed)
        } else {
            bail!("{}", printed.trim())
        }
    }

    /// Applies manifests and returns the output of kubectl, including admission warnings.
    ///
    /// # Errors
    /// Fails if the API server rejects a manifest.
    pub fn apply(&self, manifests: &str) -> Result<String> {
        self.run_with_stdin(&["apply", "--filename=-"], manifests)
    }

    /// Starts deleting the namespace and returns without waiting. Its pods get a grace period of
    /// one second.
    ///
    /// # Errors
    /// Fails if the API server rejects the deletion.
    pub fn delete_namespace(&self) -> Result<()> {
        let flags = ["--wait=false", "--ignore-not-found", "--grace-period=1"];
        for target in [["namespace", &self.namespace], ["pods", "--all"]] {
            self.run(&[&["delete"], &target[..], &flags].concat())?;
        }
        Ok(())
    }

    /// Sends a request to port 3000 of a pod through the API server, and returns the response body.
    /// The method is GET, or POST if there is a body.
    ///
    /// # Errors
    /// Fails if the pod is unreachable or the response status is not 2xx.
    pub fn call(&self, pod: &str, path: &str, body: Option<&str>) -> Result<String> {
        let namespace = &self.namespace;
        let uri = format!("/api/v1/namespaces/{namespace}/pods/{pod}:3000/proxy/{path}");
        self.request(&uri, body)
    }

    /// Sends a request to the API server and returns the response body. The method is GET, or POST
    /// if there is a body.
    ///
    /// # Errors
    /// Fails if the API server is unreachable or the response status is not 2xx.
    pub fn request(&self, path: &str, body: Option<&str>) -> Result<String> {
        let proxy = if let Some(proxy) = self.proxy.get() {
            proxy
        } else {
            let started = ApiProxy::start(self.kubectl(&[]))?;
            self.proxy.get_or_init(|| started)
        };
        proxy.request(path, body)
    }
}
