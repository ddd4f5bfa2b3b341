//! Fills an etcd data directory with the cluster's objects. Every run starts from a copy of this
//! seed, so both control planes find the same cluster.

use std::{
    fs,
    hash::{DefaultHasher, Hash, Hasher},
    iter::repeat_with,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Result;
use base64::{Engine, prelude::BASE64_STANDARD};
use serde_json::Value;
use trilby_test_process::output;
use trilby_test_tools::ApiServer;

use super::{
    Paths,
    admin::{Admin, for_each},
    layout::{Size, Workload},
    objects,
};
use crate::manifests;

const HELM_RELEASE_BYTES: usize = 100 * 1024;
/// The source code that determines the content of a seed.
const SOURCES: [&str; 4] = [
    include_str!("admin.rs"),
    include_str!("layout.rs"),
    include_str!("objects.rs"),
    include_str!("seed.rs"),
];

/// Returns the folder of the seed for `size`. Creates the seed unless a current one exists.
pub(super) async fn ensure(paths: &Paths, size: Size) -> Result<PathBuf> {
    let folder = paths.output.join(format!("{size}-seed"));
    let stamp = folder.join("fingerprint");
    let fingerprint = fingerprint(paths, size)?;
    if fs::read_to_string(&stamp).is_ok_and(|stamped| stamped == fingerprint) {
        return Ok(folder);
    }
    eprintln!("Creating the objects of the {size} cluster. Later runs reuse them.");
    clear(&folder)?;
    let server = ApiServer::start(&paths.workspace, &folder)?;
    server.overwrite("CRDs", &manifests::crds_of_chart(&paths.dapr_chart)?)?;
    server.await_crds()?;
    fill(&Admin::connect(&server).await?, size).await?;
    drop(server);
    fs::write(stamp, fingerprint)?;
    Ok(folder)
}

/// Replaces the content of `folder` with the etcd data of `seed`.
pub(super) fn copy(seed: &Path, folder: &Path) -> Result<()> {
    clear(folder)?;
    let destination = ApiServer::data_directory(folder);
    fs::create_dir_all(&destination)?;
    let mut copy = Command::new("cp");
    copy.args(["--recursive", "--no-target-directory"]);
    output(copy.arg(ApiServer::data_directory(seed)).arg(destination)).map(drop)
}

fn clear(folder: &Path) -> Result<()> {
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    Ok(fs::create_dir_all(folder)?)
}

fn fingerprint(paths: &Paths, size: Size) -> Result<String> {
    let mut hasher = DefaultHasher::new();
    // The path of Dapr's chart contains its version.
    (SOURCES, size, &paths.dapr_chart).hash(&mut hasher);
    for program in ["etcd", "kube-apiserver"] {
        let file = fs::metadata(paths.workspace.join(".cache/bin").join(program))?;
        (file.len(), file.modified()?).hash(&mut hasher);
    }
    Ok(hasher.finish().to_string())
}

async fn fill(admin: &Admin, size: Size) -> Result<()> {
    let create = async |object: Value| admin.create(&object).await;
    let namespaces = size.namespaces().map(|name| objects::namespace(&name));
    for_each(namespaces, create).await?;
    let accounts = size.namespaces();
    for_each(accounts.map(|name| objects::service_account(&name)), create).await?;
    // Helm compresses its releases, so the content must not be compressible.
    let release: Vec<u8> = repeat_with(rand::random).take(HELM_RELEASE_BYTES).collect();
    let release = BASE64_STANDARD.encode(release);
    let workloads = size.workloads();
    let objects = workloads.flat_map(|workload| objects_of(&workload, &release));
    for_each(objects, create).await.map(drop)
}

fn objects_of(workload: &Workload, release: &str) -> Vec<Value> {
    let mut all = vec![objects::deployment(workload)];
    all.extend((0..workload.replicas()).map(|replica| objects::pod(workload, replica)));
    all.extend(objects::configuration(workload, "0"));
    if workload.is_app {
        for name in workload.components() {
            all.push(objects::secret(workload, &name, 0));
            all.push(objects::component(workload, &name));
        }
    } else {
        all.push(objects::helm_secret(workload, release));
    }
    all
}
