//! What is built from which Go module, and whether that is done.

use crate::paths::{self, Paths};
use anyhow::{Context, Result};
use sha2::{Digest, Sha256};
use std::fs;
use std::path::{Path, PathBuf};

/// Programs that one command builds, since they share most of their packages.
#[derive(Debug)]
pub(super) struct Build {
    /// A folder below `e2e/tools`, which pins the module and all that it needs.
    pub(super) module: &'static str,
    pub(super) flags: &'static [&'static str],
    /// File names below the cache's `bin`, and their packages. Several have their packages' names.
    programs: &'static [(&'static str, &'static str)],
    /// Of Dapr's sidecar, the components to compile; all that the flags allow if none is named.
    pub(super) components: &'static [&'static str],
}

const MODULE: Build = Build {
    module: "",
    flags: &["-ldflags=-s -w"],
    programs: &[],
    components: &[],
};

/// Without inlining and debug information Go compiles in two thirds of the time. What only has to
/// run, and is neither measured nor debugged, is built so.
const QUICK: &str = "-gcflags=all=-l -dwarf=false";

/// Its etcd is of the scheduler's version, so that at most one is compiled.
pub(super) const KUBERNETES: [Build; 2] = [
    CLUSTER,
    Build {
        programs: &[("etcd", "go.etcd.io/etcd/server/v3")],
        ..ETCD[0]
    },
];

/// Without a version the API server reports none, and kubectl refuses to parse that.
pub(super) const CLUSTER: Build = Build {
    module: "kubernetes",
    flags: &[
        QUICK,
        "-ldflags=-s -w -X k8s.io/component-base/version.gitVersion=v1.36.3",
    ],
    programs: &[
        ("kube-apiserver", "k8s.io/kubernetes/cmd/kube-apiserver"),
        (
            "kube-controller-manager",
            "k8s.io/kubernetes/cmd/kube-controller-manager",
        ),
        ("kube-scheduler", "k8s.io/kubernetes/cmd/kube-scheduler"),
        ("kubelet", "k8s.io/kubernetes/cmd/kubelet"),
        ("kube-proxy", "k8s.io/kubernetes/cmd/kube-proxy"),
        ("kubectl", "k8s.io/kubernetes/cmd/kubectl"),
        ("coredns", "./coredns"),
        ("helm", "helm.sh/helm/v4/cmd/helm"),
    ],
    ..MODULE
};

pub(super) const HELM: [Build; 1] = [Build {
    programs: &[("helm", "helm.sh/helm/v4/cmd/helm")],
    ..CLUSTER
}];

/// The released binaries carry their version; sidecars report it.
const DAPR: &str = "-ldflags=-s -w \
    -X github.com/dapr/dapr/pkg/buildinfo.version=1.18.2 \
    -X github.com/dapr/kit/logger.DaprVersion=1.18.2";

/// Each of the other hundred brings a client library, and these take five minutes to compile.
pub(super) const DAPRD: [Build; 1] = [Build {
    module: "dapr",
    flags: &[QUICK, "-tags=allcomponents", DAPR],
    programs: &[("daprd", "github.com/dapr/dapr/cmd/daprd")],
    components: &[
        "bindings_cron",
        "bindings_http",
        "nameresolution_kubernetes",
        "nameresolution_mdns",
        "nameresolution_sqlite",
        "pubsub_in-memory",
        "pubsub_redis",
        "secretstores_kubernetes",
        "state_in-memory",
        "state_redis",
        "state_sqlite",
    ],
}];

pub(super) const ORIGINALS: [Build; 1] = [Build {
    module: "dapr",
    flags: &[DAPR],
    programs: &[
        ("original/operator", "github.com/dapr/dapr/cmd/operator"),
        ("original/sentry", "github.com/dapr/dapr/cmd/sentry"),
        ("original/placement", "github.com/dapr/dapr/cmd/placement"),
        ("original/injector", "github.com/dapr/dapr/cmd/injector"),
        ("original/scheduler", "github.com/dapr/dapr/cmd/scheduler"),
    ],
    ..MODULE
}];

/// With the sidecar's flags, so that the packages of both are compiled once.
pub(super) const DAPR_PLACEMENT: [Build; 1] = [Build {
    module: "dapr",
    flags: &[QUICK, DAPR],
    programs: &[("dapr-placement", "github.com/dapr/dapr/cmd/placement")],
    ..MODULE
}];

/// The sidecar has the components that cases of the suite load, and no application here needs.
pub(super) const SUITE: [Build; 2] = [
    Build {
        module: "dapr",
        flags: &["-c", QUICK, "-tags=integration"],
        programs: &[("dapr-integration", "github.com/dapr/dapr/tests/integration")],
        ..MODULE
    },
    Build {
        module: "dapr",
        flags: &[QUICK, "-tags=allcomponents", DAPR],
        programs: &[("original/daprd", "github.com/dapr/dapr/cmd/daprd")],
        components: &[
            "bindings_cron",
            "bindings_http",
            "bindings_localstorage",
            "conversation_echo",
            "crypto_localstorage",
            "middleware_http_routeralias",
            "middleware_http_uppercase",
            "nameresolution_kubernetes",
            "nameresolution_mdns",
            "nameresolution_sqlite",
            "pubsub_in-memory",
            "secretstores_kubernetes",
            "secretstores_local_env",
            "secretstores_local_file",
            "state_in-memory",
            "state_redis",
            "state_sqlite",
        ],
    },
];

pub(super) const CLI: [Build; 1] = [Build {
    module: "cli",
    flags: &[QUICK, "-ldflags=-s -w -X main.version=1.16.5"],
    programs: &[("dapr", "github.com/dapr/cli")],
    ..MODULE
}];

/// Of the release that is built into Dapr's scheduler, so that each can read the data of the other. It ships, so it is
/// always compiled: the official file has the Go and the libraries of its day.
pub(super) const ETCD: [Build; 1] = [Build {
    module: "dapr",
    programs: &[("scheduler/etcd", "go.etcd.io/etcd/server/v3")],
    ..MODULE
}];

/// One of a build's programs.
#[derive(Clone, Copy, Debug)]
pub(super) struct Program {
    build: &'static Build,
    pub(super) name: &'static str,
    pub(super) package: &'static str,
}

// === impl Build ===

impl Build {
    pub(super) fn programs(&'static self) -> impl Iterator<Item = Program> {
        let program = move |&(name, package)| Program {
            build: self,
            name,
            package,
        };
        self.programs.iter().map(program)
    }

    /// The programs that are missing or of another version.
    pub(super) fn lacking(&'static self, paths: &Paths) -> Vec<Program> {
        self.programs().filter(|it| !it.is_current(paths)).collect()
    }

    pub(super) fn folder(&self, paths: &Paths) -> PathBuf {
        paths.source("e2e/tools").join(self.module)
    }
}

// === impl Program ===

impl Program {
    fn is_current(&self, paths: &Paths) -> bool {
        let found = fs::read_to_string(self.stamp_file(paths));
        let wanted = self.stamp(paths);
        self.file(paths).exists() && found.is_ok_and(|found| wanted.is_ok_and(|it| it == found))
    }

    /// Remembers that the program is there in the version that is wanted.
    pub(super) fn record(&self, paths: &Paths) -> Result<()> {
        paths::write(&self.stamp_file(paths), self.stamp(paths)?)
    }

    /// Whatever decides what is built: the sums of the whole graph, the package, the flags.
    pub(super) fn stamp(&self, paths: &Paths) -> Result<String> {
        let (folder, mut hash) = (self.build.folder(paths), Sha256::new());
        let main = Path::new(self.package).join("main.go");
        let own = self.package.starts_with('.').then_some(main.as_path());
        for name in [Path::new("go.mod"), Path::new("go.sum")]
            .into_iter()
            .chain(own)
        {
            let file = folder.join(name);
            hash.update(fs::read(&file).with_context(|| format!("read {}", file.display()))?);
        }
        hash.update(self.package);
        hash.update(self.build.flags.join(" "));
        hash.update(self.build.components.join(" "));
        Ok(format!("{:x}", hash.finalize()))
    }

    pub(super) fn file(&self, paths: &Paths) -> PathBuf {
        paths.bin().join(self.name)
    }

    fn stamp_file(&self, paths: &Paths) -> PathBuf {
        paths.bin().join(".stamps").join(self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `go build` names several programs by their packages.
    #[test]
    fn programs_that_are_built_together_have_their_packages_names() {
        let together = [&CLUSTER, &ORIGINALS[0]];
        for program in together.into_iter().flat_map(Build::programs) {
            let last = |path: &'static str| path.rsplit('/').next();
            assert_eq!(last(program.name), last(program.package));
        }
    }
}
