//! Prepares the local cluster for the demo and for the tests.

use std::{path::Path, process::Command};

use anyhow::Result;
use trilby_cluster::{Cluster, images};
use trilby_e2e::Images;
use trilby_packaging::image::PROGRAMS;
use trilby_test_tools::{Group, Progress, Tools};

use crate::{
    build::{self, Profile},
    helpers::{self, concurrently},
    images::base,
};

/// Registry prefix of images that are loaded into the nodes instead of pulled.
const REGISTRY: &str = "docker.io/local";

/// Starts the local cluster with 1 or 2 nodes. Builds `programs`, and loads their images into it.
/// `daprd` selects the build of the sidecar.
pub(crate) fn prepare(
    workspace: &Path,
    profile: Profile,
    programs: &[&str],
    daprd: Group,
    nodes: u8,
) -> Result<(Cluster, Images)> {
    let cluster = Cluster::new(workspace)?;
    cluster.check()?;
    let base = base(workspace)?;
    let groups = [Group::Kubernetes, daprd, Group::Etcd];
    let tools = concurrently(
        || {
            let tools = Tools::ensure(workspace, &groups, Progress)?;
            cluster.up(nodes, Progress)?;
            Ok(tools)
        },
        || build::programs(workspace, profile, "the services", programs, Progress),
    )?;
    let tag = build::tag(workspace, profile, programs)?;
    let etcd = tools.path("scheduler/etcd");
    let folder = profile.folder(workspace);
    let mut needed = base.program_images(programs, &folder, &etcd, REGISTRY, &tag)?;
    let daprd = images::daprd(&tools)?;
    let names = Images {
        registry: REGISTRY.to_owned(),
        tag,
        daprd: daprd.name.clone(),
    };
    needed.extend([daprd, images::redis()?]);
    cluster.load(&needed, Progress)?;
    Ok((cluster, names))
}

/// Starts the local cluster, and returns the command that runs the tests of a nextest profile on it.
pub(crate) fn nextest(workspace: &Path, profile: &str, nodes: u8) -> Result<Command> {
    let (cluster, images) = prepare(workspace, Profile::Dev, &PROGRAMS, Group::Daprd, nodes)?;
    let mut nextest = helpers::nextest(workspace, profile)?;
    nextest
        .env("TRILBY_TAG", images.tag)
        .env("TRILBY_DAPRD", images.daprd);
    nextest.env("KUBECONFIG", cluster.kubeconfig());
    Ok(nextest)
}
