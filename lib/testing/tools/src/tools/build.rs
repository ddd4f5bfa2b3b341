//! Defines which binaries are built from which Go module, and tracks whether they are up to date.

use crate::checkout::Checkout;
use crate::module::DaprRelease;
use crate::toolchain::TOOLCHAIN;
use anyhow::{Context, Result};
use sha2::{Digest, Sha256};
use std::fs;
use std::path::{Path, PathBuf};
use trilby_packaging::files;

/// Binaries that are built by one `go` command because they share most of their packages.
#[derive(Debug)]
pub(super) struct Build {
    /// Directory under `lib/testing/tools/pins` that pins the module and its dependencies.
    pub(super) module: &'static str,
    pub(super) flags: &'static [&'static str],
    /// The binaries to build, as pairs of file name (under `.cache/bin`) and Go package. If there
    /// are several binaries, each file must be named after its package.
    pub(super) programs: &'static [(&'static str, &'static str)],
    /// The Dapr release in a copy of whose source the binaries are built. Without it, they are built
    /// in the directory of the pins.
    pub(super) copy_of: Option<DaprRelease>,
    /// daprd components to keep in the copy. If empty, all components are kept.
    pub(super) components: &'static [&'static str],
    /// The value of `GOARCH`, if the binaries are not for the host.
    pub(super) architecture: Option<&'static str>,
}

pub(super) const MODULE: Build = Build {
    module: "",
    flags: &["-ldflags=-s -w"],
    programs: &[],
    copy_of: None,
    components: &[],
    architecture: None,
};

/// The base of each build from the Dapr release that Trilby follows.
pub(super) const BASELINE: Build = Build {
    module: DaprRelease::Baseline.pins(),
    copy_of: Some(DaprRelease::Baseline),
    ..MODULE
};

/// The base of each build from the Dapr release that Trilby is compared with.
const CONTROL: Build = Build {
    module: DaprRelease::Control.pins(),
    ..MODULE
};

/// Go flags that disable inlining and debug information, which cuts compile time by a third. They
/// are used for binaries that are neither benchmarked nor debugged.
pub(super) const QUICK: &str = "-gcflags=all=-l -dwarf=false";

/// Lists binaries that are named after their Go packages. The first two arguments are the folder of
/// the binaries and the parent of the packages.
macro_rules! programs {
    ($folder:literal, $parent:literal, [$($name:literal),* $(,)?]) => {
        &[$((concat!($folder, "/", $name), concat!($parent, "/", $name))),*]
    };
}
pub(super) use programs;

/// Linker flags that embed Dapr's version, as in released binaries. Sidecars report this version.
const BASELINE_VERSION: &str = "-ldflags=-s -w \
    -X github.com/dapr/dapr/pkg/buildinfo.version=1.18.12 \
    -X github.com/dapr/kit/logger.DaprVersion=1.18.12";

/// Like [`BASELINE_VERSION`], for [`DaprRelease::Control`].
const CONTROL_VERSION: &str = "-ldflags=-s -w \
    -X github.com/dapr/dapr/pkg/buildinfo.version=1.18.2 \
    -X github.com/dapr/kit/logger.DaprVersion=1.18.2";

/// Like [`BASELINE_VERSION`], for [`DaprRelease::Previous`].
const PREVIOUS_VERSION: &str = "-ldflags=-s -w \
    -X github.com/dapr/dapr/pkg/buildinfo.version=1.17.21 \
    -X github.com/dapr/kit/logger.DaprVersion=1.17.21";

const DAPRD_PACKAGE: &str = "github.com/dapr/dapr/cmd/daprd";

/// The build of daprd, limited to the components that the demo, the tests and Dapr's suites use.
/// Each of the hundred other components needs its own client library. Together, these libraries
/// would add five minutes of compile time.
pub(super) const DAPRD: [Build; 1] = [Build {
    flags: &[QUICK, "-tags=allcomponents", BASELINE_VERSION],
    programs: &[("daprd", DAPRD_PACKAGE)],
    components: &[
        "bindings_cron",
        "bindings_http",
        "bindings_localstorage",
        "configuration_redis",
        "conversation_echo",
        "crypto_localstorage",
        "lock_redis",
        "middleware_http_routeralias",
        "middleware_http_uppercase",
        "nameresolution_hashicorp_consul",
        "nameresolution_kubernetes",
        "nameresolution_mdns",
        "nameresolution_sqlite",
        "pubsub_in-memory",
        "pubsub_redis",
        "secretstores_kubernetes",
        "secretstores_local_env",
        "secretstores_local_file",
        "state_in-memory",
        "state_postgres",
        "state_redis",
        "state_sqlite",
    ],
    ..BASELINE
}];

/// The build of daprd with the components and the optimizations of Dapr's own release.
pub(super) const COMPLETE_DAPRD: [Build; 1] = [Build {
    flags: &["-tags=allcomponents", BASELINE_VERSION],
    programs: &[("complete/daprd", DAPRD_PACKAGE)],
    ..BASELINE
}];

/// The build of the sidecar that apps have before a migration, with the components of those apps.
pub(super) const ORIGINAL_DAPRD: [Build; 1] = [Build {
    flags: &[QUICK, "-tags=allcomponents", CONTROL_VERSION],
    programs: &[("original/daprd", DAPRD_PACKAGE)],
    copy_of: Some(DaprRelease::Control),
    components: &[
        "bindings_http",
        "nameresolution_kubernetes",
        "pubsub_in-memory",
        "pubsub_redis",
        "secretstores_kubernetes",
        "state_in-memory",
        "state_postgres",
        "state_redis",
    ],
    ..CONTROL
}];

/// The sidecar and the control plane of [`DaprRelease::Previous`].
pub(super) const PREVIOUS: [Build; 1] = [Build {
    module: DaprRelease::Previous.pins(),
    flags: &[QUICK, "-tags=allcomponents", PREVIOUS_VERSION],
    programs: programs!(
        "previous",
        "github.com/dapr/dapr/cmd",
        [
            "daprd",
            "operator",
            "sentry",
            "placement",
            "injector",
            "scheduler"
        ]
    ),
    copy_of: Some(DaprRelease::Previous),
    components: ORIGINAL_DAPRD[0].components,
    ..MODULE
}];

/// The build of daprd with the components of the shop on Kafka.
pub(super) const KAFKA_DAPRD: [Build; 1] = [Build {
    programs: &[("kafka/daprd", DAPRD_PACKAGE)],
    components: &[
        "nameresolution_kubernetes",
        "pubsub_kafka",
        "secretstores_kubernetes",
        "state_postgres",
        "state_redis",
    ],
    ..DAPRD[0]
}];

pub(super) const ORIGINALS: [Build; 1] = [Build {
    flags: &[CONTROL_VERSION],
    programs: programs!(
        "original",
        "github.com/dapr/dapr/cmd",
        ["operator", "sentry", "placement", "injector", "scheduler"]
    ),
    ..CONTROL
}];

/// Dapr's services for tests, which do not need the optimizations of [`ORIGINALS`].
pub(super) const DAPR_SERVICES: [Build; 1] = [Build {
    flags: &[QUICK, CONTROL_VERSION],
    programs: programs!(
        "unoptimized",
        "github.com/dapr/dapr/cmd",
        ["placement", "scheduler", "sentry"]
    ),
    ..CONTROL
}];

/// Dapr's integration suite.
pub(super) const SUITE: [Build; 1] = [Build {
    flags: &["-c", QUICK, "-tags=integration"],
    programs: &[("dapr-integration", "github.com/dapr/dapr/tests/integration")],
    components: DAPRD[0].components,
    ..BASELINE
}];

pub(super) const CLI: [Build; 1] = [Build {
    module: "cli",
    flags: &[QUICK, "-ldflags=-s -w -X main.version=1.16.5"],
    programs: &[("dapr", "github.com/dapr/cli")],
    ..MODULE
}];

/// The build of etcd for Trilby's scheduler. Dapr's scheduler embeds the same minor version of
/// etcd, so the two schedulers can read each other's data.
///
/// This etcd ships with Trilby and is always compiled from source. The official binary is not used,
/// because its Go version and libraries date from the time of its release.
pub(super) const ETCD: [Build; 1] = [Build {
    module: "etcd",
    programs: &[("scheduler/etcd", "go.etcd.io/etcd/server/v3")],
    ..MODULE
}];

pub(super) const ARM64_ETCD: [Build; 1] = [Build {
    programs: &[("arm64/etcd", ETCD[0].programs[0].1)],
    architecture: Some("arm64"),
    ..ETCD[0]
}];

/// One binary of a [`Build`].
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

    /// Returns the binaries that are missing or outdated.
    pub(super) fn outdated(&'static self, checkout: &Checkout) -> Vec<Program> {
        self.programs()
            .filter(|program| !program.is_current(checkout))
            .collect()
    }

    pub(super) fn folder(&self, checkout: &Checkout) -> PathBuf {
        checkout.source("lib/testing/tools/pins").join(self.module)
    }
}

// === impl Program ===

impl Program {
    fn is_current(&self, checkout: &Checkout) -> bool {
        let found = fs::read_to_string(self.stamp_file(checkout));
        let expected = self.stamp(checkout);
        self.file(checkout).exists()
            && found.is_ok_and(|found| expected.is_ok_and(|stamp| stamp == found))
    }

    /// Records that the binary is installed and up to date.
    pub(super) fn record(&self, checkout: &Checkout) -> Result<()> {
        files::write(&self.stamp_file(checkout), self.stamp(checkout)?)
    }

    /// Returns a hash of the build inputs: the module graph with its checksums, the package, the
    /// toolchain, the flags and the components.
    pub(super) fn stamp(&self, checkout: &Checkout) -> Result<String> {
        let folder = self.build.folder(checkout);
        let mut hash = Sha256::new();
        let main = Path::new(self.package).join("main.go");
        let local_source = self.package.starts_with('.').then_some(main.as_path());
        for name in [Path::new("go.mod"), Path::new("go.sum")]
            .into_iter()
            .chain(local_source)
        {
            let file = folder.join(name);
            hash.update(
                fs::read(&file).with_context(|| format!("failed to read {}", file.display()))?,
            );
        }
        hash.update(self.package);
        hash.update(TOOLCHAIN);
        hash.update(self.build.flags.join(" "));
        hash.update(self.build.components.join(" "));
        Ok(hex::encode(hash.finalize()))
    }

    pub(super) fn file(&self, checkout: &Checkout) -> PathBuf {
        checkout.bin().join(self.name)
    }

    fn stamp_file(&self, checkout: &Checkout) -> PathBuf {
        checkout.bin().join(".stamps").join(self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::kubernetes::{DEFAULT, NEWEST};

    #[test]
    fn binaries_report_the_version_that_is_pinned() {
        for (release, flags) in [
            (DaprRelease::Baseline, BASELINE_VERSION),
            (DaprRelease::Control, CONTROL_VERSION),
            (DaprRelease::Previous, PREVIOUS_VERSION),
        ] {
            let version = release.version();
            assert_eq!(flags.matches(&format!("={version}")).count(), 2);
            let pins = Path::new(env!("CARGO_MANIFEST_DIR")).join("pins");
            let module = fs::read_to_string(pins.join(release.pins()).join("go.mod")).unwrap();
            assert!(module.contains(&format!("github.com/dapr/dapr v{version}\n")));
        }
    }

    /// Checks that each binary is named after its Go package if several binaries are built
    /// together. In that case, `go build` chooses the file names from the package names.
    #[test]
    fn programs_built_together_are_named_after_their_packages() {
        let together = [&DEFAULT[0], &DEFAULT[1], &NEWEST[0], &ORIGINALS[0]];
        for program in together.into_iter().flat_map(Build::programs) {
            let last = |path: &'static str| path.rsplit('/').next();
            assert_eq!(last(program.name), last(program.package));
        }
    }
}
