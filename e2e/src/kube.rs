//! A cluster as kubectl and helm see it.

use std::{
    io::Write,
    path::PathBuf,
    process::{Command, Stdio},
    sync::{Arc, OnceLock},
};

use anyhow::{Context, Result, bail};
use serde_json::Value;
use trilby_cluster::{Cluster, output};

use crate::api_proxy::ApiProxy;

/// Where the control plane lives, unless it has a revision.
pub const CONTROL_PLANE: &str = "dapr-system";
/// Where the applications of the demo live.
const DEMO: &str = "trilby-demo";

/// A namespace of the local cluster, or of a context of the user's own kubeconfig.
#[derive(Clone, Debug)]
pub struct Kube {
    kubectl: PathBuf,
    helm: PathBuf,
    kubeconfig: Option<PathBuf>,
    context: Option<String>,
    namespace: String,
    /// Of the control plane that serves the namespace.
    revision: Option<String>,
    /// Started by the first request.
    proxy: Arc<OnceLock<ApiProxy>>,
}

// === impl Kube ===

impl Kube {
    /// The local cluster, as its administrator.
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

    /// A context of the user's kubeconfig, with kubectl and helm from the search path.
    pub fn context(name: &str) -> Self {
        let (kubectl, helm) = ("kubectl".into(), "helm".into());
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

    /// Another namespace of the same cluster.
    #[must_use]
    pub fn in_namespace(&self, name: &str) -> Self {
        Self {
            namespace: name.to_owned(),
            ..self.clone()
        }
    }

    /// The same namespace, served by a control plane of its own.
    #[must_use]
    pub fn with_revision(mut self) -> Self {
        self.revision = Some(self.namespace.clone());
        self
    }

    /// The namespace of the control plane that serves this one.
    #[must_use]
    pub fn control_plane(&self) -> Self {
        match self.revision() {
            Some(revision) => self.in_namespace(&format!("dapr-{revision}")),
            None => self.in_namespace(CONTROL_PLANE),
        }
    }

    /// Where kubectl and helm work.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// That of its control plane, if it has one of its own.
    pub fn revision(&self) -> Option<&str> {
        self.revision.as_deref()
    }

    /// Whether it is the local cluster.
    pub fn is_local(&self) -> bool {
        self.context.is_none()
    }

    /// `kubectl` with these words.
    pub fn kubectl(&self, words: &[&str]) -> Command {
        let mut command = self.command(&self.kubectl);
        command.args(
            self.context
                .iter()
                .flat_map(|context| ["--context", context]),
        );
        command.args(words);
        command
    }

    /// `helm` with these words.
    pub fn helm(&self, words: &[&str]) -> Command {
        let mut command = self.command(&self.helm);
        command.args(
            self.context
                .iter()
                .flat_map(|context| ["--kube-context", context]),
        );
        command.args(words);
        command
    }

    fn command(&self, program: &PathBuf) -> Command {
        let mut command = Command::new(program);
        command.args(["--namespace", &self.namespace]);
        // They take half the time to start with fewer collections of garbage.
        command.env("GOGC", "400");
        if let Some(path) = &self.kubeconfig {
            command.env("KUBECONFIG", path);
        }
        command
    }

    /// What kubectl prints.
    ///
    /// # Errors
    /// If kubectl fails; the message holds its last words.
    pub fn run(&self, words: &[&str]) -> Result<String> {
        output(&mut self.kubectl(words))
    }

    /// An object, or a list of them.
    ///
    /// # Errors
    /// If kubectl fails or prints no JSON.
    pub fn json(&self, words: &[&str]) -> Result<Value> {
        Ok(serde_json::from_str(
            &self.run(&[words, &["--output=json"]].concat())?,
        )?)
    }

    /// The pods of a service of the control plane, by their label `app`.
    ///
    /// # Errors
    /// If kubectl fails.
    pub fn service_pods(&self, label: &str) -> Result<Vec<Value>> {
        self.control_plane().pods(&format!("app={label}"))
    }

    /// The pods that a selector matches; all if it is empty.
    ///
    /// # Errors
    /// If the API server does not answer.
    pub fn pods(&self, selector: &str) -> Result<Vec<Value>> {
        let namespace = &self.namespace;
        let path = format!("/api/v1/namespaces/{namespace}/pods?labelSelector={selector}");
        let pods: Value = serde_json::from_str(&self.request(&path, None)?)?;
        Ok(pods["items"].as_array().cloned().unwrap_or_default())
    }

    /// The table of pods, for a person.
    pub fn pod_table(&self) -> String {
        let table = self.run(&["get", "pods", "--output=wide"]);
        table.unwrap_or_else(|error| format!("{error:#}"))
    }

    /// What kubectl prints, on both channels, when it reads `text`.
    ///
    /// # Errors
    /// If kubectl fails; the message is all that it said.
    pub fn feed(&self, words: &[&str], text: &str) -> Result<String> {
        let mut kubectl = self.kubectl(words);
        kubectl
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = kubectl.spawn().context("start kubectl")?;
        child
            .stdin
            .take()
            .context("kubectl reads nothing")?
            .write_all(text.as_bytes())?;
        let ended = child.wait_with_output()?;
        let said = [ended.stdout, ended.stderr].concat();
        let said = String::from_utf8_lossy(&said).into_owned();
        if ended.status.success() {
            Ok(said)
        } else {
            bail!("{}", said.trim())
        }
    }

    /// Applies manifests; returns what was said, warnings of admission included.
    ///
    /// # Errors
    /// If the API server refuses one of them.
    pub fn apply(&self, manifests: &str) -> Result<String> {
        self.feed(&["apply", "--filename=-"], manifests)
    }

    /// Has the namespace deleted, and does not wait for that. Its pods get a second to end.
    ///
    /// # Errors
    /// If the API server refuses.
    pub fn delete_namespace(&self) -> Result<()> {
        let at_once = ["--wait=false", "--ignore-not-found", "--grace-period=1"];
        for what in [["namespace", &self.namespace], ["pods", "--all"]] {
            self.run(&[&["delete"], &what[..], &at_once].concat())?;
        }
        Ok(())
    }

    /// Calls a pod's port through the API server: GET, or POST if there is a body.
    ///
    /// # Errors
    /// If the pod does not answer with success.
    pub fn call(&self, pod: &str, path: &str, body: Option<&str>) -> Result<String> {
        let namespace = &self.namespace;
        let uri = format!("/api/v1/namespaces/{namespace}/pods/{pod}:3000/proxy/{path}");
        self.request(&uri, body)
    }

    /// What the API server answers at a path: to a GET, or to a POST if there is a body.
    ///
    /// # Errors
    /// If it does not answer with success.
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
