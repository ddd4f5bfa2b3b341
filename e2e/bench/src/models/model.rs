//! The deployment models and their controls.

use anyhow::Result;
use trilby_e2e::{
    Apps,
    load::DAPR,
    modes::{TestApp, rolled_out},
};

const PLAIN_DAPRD: &str = include_str!("../../../manifests/plain-daprd.yaml");

/// Where an app's daprd runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Model {
    WithoutDapr,
    Sidecars,
    /// One daprd without the proxy, as Dapr Shared runs it.
    PlainDaprd,
    Deployment,
    DaemonSet,
    /// A shared Deployment whose pods opt out of the relay.
    WithoutRelay,
}

impl Model {
    pub(super) const ALL: [Self; 6] = [
        Self::WithoutDapr,
        Self::Sidecars,
        Self::PlainDaprd,
        Self::Deployment,
        Self::DaemonSet,
        Self::WithoutRelay,
    ];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::WithoutDapr => "Without Dapr",
            Self::Sidecars => "Sidecars",
            Self::PlainDaprd => "Plain shared daprd",
            Self::Deployment => "Shared Deployment",
            Self::DaemonSet => "Shared DaemonSet",
            Self::WithoutRelay => "Shared Deployment without relays",
        }
    }

    /// Starts one pod of the test app. Each pod listens only after it has read from the state store.
    pub(super) fn deploy<'a>(self, apps: &Apps<'_>, name: &'a str) -> Result<TestApp<'a>> {
        let app = TestApp {
            replicas: 0,
            relay: self != Self::WithoutRelay,
            ..TestApp::new(name, self.mode())
        };
        app.up(apps)?;
        let deployment = format!("deployment/{name}");
        let set = |variable: String| apps.kube.run(&["set", "env", &deployment, &variable]);
        if self != Self::WithoutDapr {
            set(format!("WAIT_FOR={DAPR}/state/statestore/nothing"))?;
        }
        if self == Self::PlainDaprd {
            set(format!("DAPR_HTTP_ENDPOINT=http://{name}-plain:3500"))?;
            apps.kube.apply(&PLAIN_DAPRD.replace("${NAME}", name))?;
        }
        app.scale(apps, 1)?;
        rolled_out(apps, "deployments")?;
        Ok(app)
    }

    const fn mode(self) -> Option<&'static str> {
        match self {
            Self::WithoutDapr | Self::PlainDaprd => None,
            Self::Sidecars => Some("sidecar"),
            Self::Deployment | Self::WithoutRelay => Some("shared-deployment"),
            Self::DaemonSet => Some("shared-daemonset"),
        }
    }
}
