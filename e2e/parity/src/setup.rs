//! The testbed of a scenario on one of the two control planes.

use trilby_testbed::{DatabaseSetup, Node, Setup};

use crate::{flags::Flags, scenarios::Scenario};

/// The control plane under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ControlPlane {
    Dapr,
    Trilby,
}

pub(crate) fn setup(flags: &Flags, scenario: Scenario, control_plane: ControlPlane) -> Setup {
    let paths = &flags.paths;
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
            postgres: flags.postgres.then(|| DatabaseSetup {
                has_standby: true,
                ..DatabaseSetup::default()
            }),
            ..setup
        }),
    }
}
