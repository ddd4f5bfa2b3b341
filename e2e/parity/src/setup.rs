//! The testbed of a scenario on one of the two control planes.

use trilby_testbed::{Node, Setup};

use crate::{paths::Paths, scenarios::Scenario};

/// The control plane under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ControlPlane {
    Dapr,
    Trilby,
}

pub(crate) fn setup(paths: &Paths, scenario: Scenario, control_plane: ControlPlane) -> Setup {
    let redis = Node::Sentry.gateway();
    let setup = Setup {
        programs: paths.dapr.clone(),
        tools: paths.tools.clone(),
        output: paths.output.join(format!("{scenario}/{control_plane:?}")),
        placements: vec![Node::Placement(0)],
        state_store: format!(
            "apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {{name: statestore}}
spec:
  type: state.redis
  version: v1
  metadata: [{{name: actorStateStore, value: 'true'}}, {{name: redisHost, value: '{redis}:6379'}}]"
        ),
        ..Setup::default()
    };
    match control_plane {
        ControlPlane::Dapr => setup,
        ControlPlane::Trilby => scenario.opt_in(Setup {
            programs: paths.trilby.clone(),
            ..setup
        }),
    }
}
