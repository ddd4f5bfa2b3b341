//! Builds test-only container images, and imports images into the nodes.

use crate::elf;
use anyhow::Result;
use std::path::{Path, PathBuf};
use trilby_packaging::base::CA_BUNDLE;
use trilby_packaging::image::{Image, Tree};
use trilby_test_tools::{DaprRelease, Tools};

/// Image of the pause container, which holds a pod's namespaces.
pub(crate) const PAUSE: &str = "docker.io/local/pause:1";
const COREDNS: &str = "docker.io/local/coredns:1";
const REDIS: &str = "docker.io/local/redis:7";

const DAPR_SERVICES: [&str; 5] = ["operator", "injector", "sentry", "placement", "scheduler"];

/// Builds an image that contains a third-party binary, the host's shared libraries and the host's
/// CA certificates. Such images are never published.
///
/// # Errors
/// Fails if the binary or one of its libraries cannot be read.
pub fn from_host(name: &str, program: &Path) -> Result<Image> {
    let mut base = Tree::system();
    base.copy(&Path::new("/").join(CA_BUNDLE), CA_BUNDLE)?;
    for library in elf::libraries(program)? {
        // The image has no `ld.so.cache`, so the loader searches only its default directories.
        let path = match library.file_name() {
            Some(name) if !library.starts_with("/lib64") && !library.starts_with("/lib") => {
                Path::new("usr/lib").join(name)
            }
            _ => library.strip_prefix("/")?.to_owned(),
        };
        base.copy(&library, path)?;
    }
    Image::new(name, base.into_layer()?, &[program.to_owned()])
}

/// Returns the image of the unmodified sidecar, `docker.io/local/daprd:VERSION`.
///
/// # Errors
/// Fails if daprd has not been built.
pub fn daprd(tools: &Tools) -> Result<Image> {
    from_host(&daprd_name(), &tools.path("daprd"))
}

fn daprd_name() -> String {
    let version = DaprRelease::Baseline.version();
    format!("docker.io/local/daprd:{version}")
}

/// Returns the name of a second sidecar image, to which a rollout can move. The tag starts with the
/// real version, because `trilby check` reads a sidecar's version from its tag.
pub fn next_daprd_name() -> String {
    format!("{}-next", daprd_name())
}

/// Returns the image of [`daprd`] under the name that [`next_daprd_name`] returns.
///
/// # Errors
/// Fails if daprd has not been built.
pub fn next_daprd(tools: &Tools) -> Result<Image> {
    from_host(&next_daprd_name(), &tools.path("daprd"))
}

/// Returns the image `docker.io/local/redis:7`, made from Debian's package. Tests use it as a
/// message broker.
///
/// # Errors
/// Fails if `redis-server` is not installed.
pub fn redis() -> Result<Image> {
    from_host(REDIS, Path::new("/usr/bin/redis-server"))
}

/// Returns the image of the sidecar that belongs to a control plane of Dapr,
/// `docker.io/local/daprd:VERSION`. Apps run this sidecar before a migration.
///
/// # Errors
/// Fails if that daprd has not been built.
pub fn original_daprd(tools: &Tools, release: DaprRelease) -> Result<Image> {
    let name = format!("docker.io/local/daprd:{}", release.version());
    from_host(&name, &original(tools, release, "daprd"))
}

/// Returns the images of a control plane of Dapr, named `docker.io/local/original-NAME:VERSION`.
///
/// # Errors
/// Fails if one of Dapr's binaries has not been built.
pub fn originals(tools: &Tools, release: DaprRelease) -> Result<Vec<Image>> {
    let image = |name| {
        let image = format!("docker.io/local/original-{name}:{}", release.version());
        from_host(&image, &original(tools, release, name))
    };
    DAPR_SERVICES.into_iter().map(image).collect()
}

fn original(tools: &Tools, release: DaprRelease, program: &str) -> PathBuf {
    let is_previous = release == DaprRelease::Previous;
    let folder = if is_previous { "previous" } else { "original" };
    tools.path(folder).join(program)
}

/// Returns the images of Dapr's control plane and of daprd, named `REGISTRY/NAME:TAG` as Dapr's chart
/// expects. The tag does not affect the binaries.
///
/// # Errors
/// Fails if one of Dapr's binaries has not been built.
pub fn dapr_release(tools: &Tools, registry: &str, tag: &str) -> Result<Vec<Image>> {
    let services = DAPR_SERVICES.map(|name| (name, tools.path("original").join(name)));
    let programs = services.into_iter().chain([("daprd", tools.path("daprd"))]);
    programs
        .map(|(name, program)| from_host(&format!("{registry}/{name}:{tag}"), &program))
        .collect()
}

/// Returns the images that every node needs before it can run pods.
pub(crate) fn system(tools: &Tools) -> Result<[Image; 2]> {
    let mut pause = from_host(PAUSE, Path::new("/usr/bin/catatonit"))?;
    pause.entrypoint.push("-P".to_owned());
    Ok([pause, from_host(COREDNS, &tools.path("coredns"))?])
}
