//! The deployment models in which the apps of Dapr's end-to-end suites can run.

use std::{
    sync::mpsc::{Receiver, RecvTimeoutError},
    time::Duration,
};

use anyhow::Result;
use clap::ValueEnum;
use serde_json::{Value, json};
use trilby_e2e::Kube;

const PLACEHOLDER: &str = include_str!("../../../../e2e/manifests/dapr-e2e-bound.yaml");
const NEEDS_SIDECAR: &str = include_str!("needs-sidecar.txt");
const NEEDS_ONE_DAPRD: &str = include_str!("needs-one-daprd.txt");
const INSTANCES: &str = "/apis/trilby.dev/v1alpha1/sharedinstances";
const INTERVAL: Duration = Duration::from_millis(500);

/// Where the daprd of each app runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Model {
    /// In each pod of the app
    #[default]
    Sidecar,
    /// In a shared Deployment with the default replicas
    Deployment,
    /// In a shared Deployment with two replicas
    TwoReplicas,
    /// In a shared `DaemonSet` on two nodes
    Daemonset,
    /// In a shared Deployment, without a relay in the apps that never call `localhost`
    OptOut,
}

impl Model {
    pub(super) fn nodes(self) -> u8 {
        if self == Self::Daemonset { 2 } else { 1 }
    }

    /// Returns true unless the whole suite cannot apply to this model.
    pub(super) fn runs(self, suite: &str) -> bool {
        !self.skipped().any(|name| name == suite)
    }

    /// Returns the tests of a suite that cannot apply to this model.
    pub(super) fn skipped_cases(self, suite: &str) -> impl Iterator<Item = &'static str> {
        let cases = self.skipped();
        cases.filter_map(move |name| name.strip_prefix(suite)?.strip_prefix('/'))
    }

    fn skipped(self) -> impl Iterator<Item = &'static str> {
        let lists: &[&str] = match self {
            Self::Sidecar => &[],
            Self::Deployment | Self::OptOut => &[NEEDS_SIDECAR],
            Self::TwoReplicas | Self::Daemonset => &[NEEDS_SIDECAR, NEEDS_ONE_DAPRD],
        };
        let entries = lists
            .iter()
            .flat_map(|list| list.lines())
            .filter(|line| !line.starts_with('#'));
        entries.filter_map(|line| Some(line.split_once(": ")?.0))
    }

    /// Creates the namespace of `kube`, whose apps run in this model.
    pub(super) fn create_namespace(self, kube: &Kube) -> Result<()> {
        let mut metadata = json!({"name": kube.namespace()});
        if let Some(mode) = self.shared_mode() {
            let opts_out = (self == Self::OptOut).to_string();
            metadata["labels"] =
                json!({"e2e.trilby.dev/bound": "true", "e2e.trilby.dev/opt-out": opts_out});
            metadata["annotations"] = json!({"trilby.dev/mode": mode});
            kube.apply(PLACEHOLDER)?;
        }
        let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata});
        kube.apply(&namespace.to_string()).map(drop)
    }

    /// Gives each new instance in `namespaces` the model's number of replicas, until the sender of `running` is dropped.
    /// The instances also get a short idle time, because the node has no room for those of all suites.
    pub(super) fn configure_instances(
        self,
        kube: &Kube,
        namespaces: &[&str],
        running: &Receiver<()>,
    ) {
        let mut spec = json!({"idle": {"after": "5s"}});
        if self == Self::TwoReplicas {
            spec["replicas"] = 2.into();
        }
        let patch = format!("--patch={}", json!({"spec": spec}));
        while self != Self::Sidecar
            && running.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout)
        {
            let listed = kube.request(INSTANCES, None).unwrap_or_default();
            let listed: Value = serde_json::from_str(&listed).unwrap_or_default();
            for instance in listed["items"].as_array().into_iter().flatten() {
                let field = |name| instance["metadata"][name].as_str().unwrap_or_default();
                let kube = kube.in_namespace(field("namespace"));
                let is_new = instance["spec"]["idle"]["after"] != spec["idle"]["after"];
                if is_new && namespaces.contains(&kube.namespace()) {
                    // After a failure, the next round tries again.
                    let _ = kube.run(&["patch", "shared", field("name"), "--type=merge", &patch]);
                }
            }
        }
    }

    const fn shared_mode(self) -> Option<&'static str> {
        match self {
            Self::Sidecar => None,
            Self::Deployment | Self::TwoReplicas | Self::OptOut => Some("shared-deployment"),
            Self::Daemonset => Some("shared-daemonset"),
        }
    }
}
