//! The deployment models in which the apps of Dapr's end-to-end suites can run.

use std::{
    sync::mpsc::{Receiver, RecvTimeoutError},
    time::Duration,
};

use anyhow::Result;
use clap::ValueEnum;
use serde_json::json;
use trilby_e2e::Kube;

const PLACEHOLDER: &str = include_str!("../../../../e2e/manifests/dapr-e2e-bound.yaml");
const SCALE_INTERVAL: Duration = Duration::from_secs(1);

/// Where the daprd of each app runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Model {
    /// In each pod of the app
    #[default]
    Sidecar,
    /// In a shared Deployment with one replica
    Deployment,
    /// In a shared Deployment with two replicas
    TwoReplicas,
    /// In a shared `DaemonSet` on two nodes
    Daemonset,
}

impl Model {
    pub(super) fn nodes(self) -> u8 {
        if self == Self::Daemonset { 2 } else { 1 }
    }

    /// Creates the namespace of `kube`, whose apps run in this model. Dapr's apps call `localhost`
    /// without a token, so bound pods get a relay.
    pub(super) fn create_namespace(self, kube: &Kube) -> Result<()> {
        let mut metadata = json!({"name": kube.namespace()});
        if let Some(mode) = self.shared_mode() {
            metadata["labels"] = json!({"e2e.trilby.dev/bound": "true"});
            metadata["annotations"] = json!({"trilby.dev/mode": mode, "trilby.dev/relay": "true"});
            kube.apply(PLACEHOLDER)?;
        }
        let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata});
        kube.apply(&namespace.to_string()).map(drop)
    }

    /// Scales each new instance to the model's number of replicas, until the sender of `running` is
    /// dropped.
    pub(super) fn scale_instances(self, kube: &Kube, running: &Receiver<()>) {
        let scale = ["scale", "shared", "--all", "--replicas=2"];
        while self == Self::TwoReplicas
            && running.recv_timeout(SCALE_INTERVAL) == Err(RecvTimeoutError::Timeout)
        {
            // The command fails while there is no instance.
            let _ = kube.run(&scale);
        }
    }

    const fn shared_mode(self) -> Option<&'static str> {
        match self {
            Self::Sidecar => None,
            Self::Deployment | Self::TwoReplicas => Some("shared-deployment"),
            Self::Daemonset => Some("shared-daemonset"),
        }
    }
}
