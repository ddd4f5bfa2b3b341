//! The builds of Dapr's end-to-end suites and of the apps that they deploy.

use super::build::{BASELINE, Build, QUICK, programs};

macro_rules! suites {
    ($($name:literal),* $(,)?) => {
        Build {
            flags: &["-c", QUICK, "-tags=e2e", "-ldflags=-s -w"],
            programs: programs!("dapr-e2e/suites", "github.com/dapr/dapr/tests/e2e", [$($name),*]),
            ..BASELINE
        }
    };
}

macro_rules! apps {
    ($($name:literal),* $(,)?) => {
        Build {
            flags: &[QUICK, "-ldflags=-s -w"],
            programs: programs!("dapr-e2e/apps", "github.com/dapr/dapr/tests/apps", [$($name),*]),
            ..BASELINE
        }
    };
}

/// Suites that take seconds each, slowest first. Together, they use all five services.
pub(super) const SHORT: [Build; 2] = [
    suites![
        "actor_invocation",
        "scheduler",
        "secretapp",
        "hotreloading",
        "injector",
        "operator",
        "actor_reentrancy",
        "metadata",
    ],
    apps![
        "actorinvocationapp",
        "actorreentrancy",
        "hellodapr",
        "injectorapp",
        "injectorapp-init",
        "metadata",
        "schedulerapp",
        "schedulerapp_grpc",
        "secretapp",
        "stateapp",
    ],
];

/// The other suites that need only Go apps, Redis and PostgreSQL, slowest first.
pub(super) const LONG: [Build; 2] = [
    suites![
        "actor_features",
        "actor_reminder",
        "healthcheck",
        "job",
        "configuration",
        "service_invocation",
        "actor_activation",
        "pubsub_routing",
        "pubsub_routing_grpc",
        "hellodapr",
        "actor_state",
        "metrics",
        "middleware",
        "allowlists",
    ],
    apps![
        "actorapp",
        "actorclientapp",
        "actorfeatures",
        "actorstate",
        "configurationapp",
        "healthapp",
        "job-publisher",
        "middleware",
        "pubsub-publisher",
        "pubsub-subscriber",
        "pubsub-subscriber-routing",
        "pubsub-subscriber-routing_grpc",
        "service_invocation",
        "service_invocation_external",
        "service_invocation_grpc",
    ],
];
