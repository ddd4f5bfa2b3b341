//! The testbed of a scenario on one of the two control planes.

use trilby_test_tools::DaprRelease;
use trilby_testbed::{DatabaseSetup, JobStore, Node, SHUTDOWN_DELAY_FLAG, Setup};

use crate::{flags::Flags, paths::Paths, scenarios::Scenario};

/// The control plane under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ControlPlane {
    Dapr,
    Trilby,
}

pub(crate) fn setup(flags: &Flags, scenario: Scenario, control_plane: ControlPlane) -> Setup {
    let mut setup = with_trilby(&flags.paths, &format!("{scenario}/{control_plane:?}"));
    match scenario {
        // Further replicas with etcd would remember the lost host.
        Scenario::CrashDuringHold => setup.has_single_scheduler = !flags.postgres,
        Scenario::ProlongedHold => setup.placements = Node::PLACEMENTS.into(),
        _ => {}
    }
    if control_plane == ControlPlane::Dapr {
        setup.programs.clone_from(&flags.paths.dapr);
        setup.placement_flags.clear();
        return setup;
    }
    // The rollback passes the same flags to Dapr's scheduler, which does not know this one.
    if scenario != Scenario::CrashAndRollback {
        setup.scheduler_flags.push(SHUTDOWN_DELAY_FLAG.into());
    }
    if flags.postgres {
        setup.job_store = JobStore::Postgres(DatabaseSetup {
            has_standby: true,
            ..DatabaseSetup::default()
        });
    }
    scenario.opt_in(setup)
}

/// Returns the settings for Trilby with its defaults. `name` names the directory of the logs.
pub(crate) fn with_trilby(paths: &Paths, name: &str) -> Setup {
    let redis = Node::Sentry.gateway();
    Setup {
        programs: paths.trilby.clone(),
        tools: paths.tools.clone(),
        output: paths.output.join(name),
        placements: vec![Node::Placement(0)],
        placement_flags: vec![DaprRelease::Baseline.lease_flag()],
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
    }
}
