//! The builds of the programs that users run next to Trilby.

use super::build::{Build, MODULE, QUICK, programs};

const UNOPTIMIZED: Build = Build {
    flags: &[QUICK, "-ldflags=-s -w"],
    ..MODULE
};

pub(super) const KNATIVE: [Build; 1] = [Build {
    module: "knative",
    programs: programs!(
        "knative",
        "knative.dev/serving/cmd",
        ["activator", "autoscaler", "controller", "queue", "webhook"]
    ),
    ..UNOPTIMIZED
}];

pub(super) const KEDA: [Build; 1] = [Build {
    module: "keda",
    programs: programs!(
        "keda",
        "github.com/kedacore/keda/v2/cmd",
        ["adapter", "operator"]
    ),
    ..UNOPTIMIZED
}];

pub(super) const CERT_MANAGER: [Build; 1] = [Build {
    module: "cert-manager",
    programs: &[("cert-manager/controller", "./controller")],
    ..UNOPTIMIZED
}];

pub(super) const GITOPS: [Build; 1] = [Build {
    module: "gitops",
    programs: &[("gitops/health", "./health")],
    ..UNOPTIMIZED
}];
