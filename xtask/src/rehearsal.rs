//! `cargo xtask rehearse`: runs the scripts of the release workflow against a registry on loopback,
//! and installs the result on the local cluster.

mod registry;
mod scripts;

use std::{fs, path::Path, process::Command};

use anyhow::{Context, Result, ensure};
use trilby_cluster::{Cluster, Spec, images as test_images};
use trilby_e2e::{Apps, Kube, disks, steps::STEPS};
use trilby_packaging::{architecture, files, image};
use trilby_test_process::{output, summary};
use trilby_test_tools::{Group, Progress, Tools};

use crate::{cluster::while_running, images, packages};
use registry::Registry;
use scripts::{Scripts, Step};

const FOLDER: &str = ".cache/rehearsal";
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Builds a release for the host's architecture, publishes it, and installs it.
pub(crate) fn run(workspace: &Path) -> Result<()> {
    while_running(workspace, false, || {
        let folder = workspace.join(FOLDER);
        files::fresh(&folder)?;
        let tools = Tools::ensure(workspace, &[Group::Helm, Group::Daprd], Progress)?;
        build(workspace, &folder.join("artifacts"))?;
        let registry = Registry::start(&folder)?;
        let scripts = Scripts::new(workspace, &folder, &registry, &tools)?;
        interrupt_each_step(&scripts, &registry)?;
        let published = complete_twice(&scripts)?;
        refuse_other_content(&scripts, &folder, &published)?;
        let daprd = mirror_daprd(&tools, &registry, &folder)?;
        install(workspace, &registry, &daprd, &published)
    })
}

/// Builds the files that the workflow's build jobs upload.
fn build(workspace: &Path, artifacts: &Path) -> Result<()> {
    files::fresh(artifacts)?;
    let archive = artifacts.join(format!("images-{}.tar", architecture()));
    images::write(workspace, images::REGISTRY, VERSION, &archive)?;
    packages::write(workspace, artifacts)?;
    let mut cli = Command::new(workspace.join(scripts::FOLDER).join("archive-cli.sh"));
    cli.current_dir(workspace);
    cli.arg(format!("linux-{}", architecture())).arg(artifacts);
    Progress.step("archive the CLI", || output(&mut cli).map(drop))
}

/// Kills the release in the middle of each step that writes to the registry, and starts it again.
fn interrupt_each_step(scripts: &Scripts, registry: &Registry) -> Result<()> {
    for step in [Step::Push, Step::Sign, Step::Tag] {
        Progress.step(&format!("kill the release in {step}"), || {
            scripts.run_until_killed_in(step)
        })?;
        if step == Step::Sign {
            expect_refusal(scripts.run(Step::Tag), "failed to verify the signature")?;
        }
        let references = scripts.references()?;
        let mut tagged = 0;
        for (name, _) in references.iter().filter_map(|line| line.split_once('@')) {
            if registry.has_tag(name)? {
                scripts.verify_signature(name)?;
                tagged += 1;
            }
        }
        let total = references.len();
        let expected = if step == Step::Tag { 1..total } else { 0..1 };
        ensure!(expected.contains(&tagged), "{tagged} of {total} tags exist");
        Progress.note(&format!("{tagged} of {total} tags exist, none unsigned"));
    }
    Ok(())
}

/// Finishes the release and repeats it. Returns the references of the images and charts.
fn complete_twice(scripts: &Scripts) -> Result<Vec<String>> {
    let interrupted = scripts.references()?;
    for title in ["finish the release", "repeat the finished release"] {
        Progress.step(title, || scripts.run_all())?;
        ensure!(scripts.references()? == interrupted, "the digests changed");
    }
    Progress.step("verify the assets", || scripts.verify_assets())?;
    Ok(interrupted)
}

/// Checks that neither a replaced artifact nor a different build can change the release.
fn refuse_other_content(scripts: &Scripts, folder: &Path, published: &[String]) -> Result<()> {
    let archive = folder.join(format!("artifacts/images-{}.tar", architecture()));
    let name = format!("{}/operator:{VERSION}", images::REGISTRY);
    let other = test_images::from_host(&name, Path::new("/bin/true"))?;
    image::save(&[other], &archive)?;
    expect_refusal(scripts.run_all(), "is not the file that its job built")?;
    let rebuilt = scripts.with_current_checksums()?;
    expect_refusal(rebuilt.run_all(), "already published with other content")?;
    fs::write(folder.join(scripts::DIGESTS), published.join("\n"))?;
    Progress.step("verify the unchanged release", || scripts.run(Step::Verify))
}

fn expect_refusal(result: Result<()>, reason: &str) -> Result<()> {
    let error = result.err();
    let error = error.with_context(|| format!("the scripts did not fail with {reason:?}"))?;
    let error = format!("{error:#}");
    ensure!(error.contains(reason), "{error}");
    let message = error.lines().find(|line| line.contains(reason));
    Progress.note(&format!("refused: {}", message.unwrap_or_default()));
    Ok(())
}

/// Pushes the daprd of the tests to the registry, as a user with a mirror would. Returns its name.
fn mirror_daprd(tools: &Tools, registry: &Registry, folder: &Path) -> Result<String> {
    let mut daprd = test_images::daprd(tools)?;
    daprd.name = daprd.name.replace("docker.io/local", &registry.prefix());
    let archive = folder.join("daprd.tar");
    image::save(std::slice::from_ref(&daprd), &archive)?;
    images::push(&archive, &daprd)?;
    Ok(daprd.name)
}

/// Installs the published chart on a new cluster, and runs the steps of the demo.
fn install(workspace: &Path, registry: &Registry, daprd: &str, published: &[String]) -> Result<()> {
    let cluster = Cluster::new(workspace)?;
    cluster.down(Progress)?;
    cluster.up(Spec::default(), Progress)?;
    cluster.load(&[test_images::redis()?], Progress)?;
    let kube = Kube::local(&cluster);
    let control_plane = kube.control_plane();
    disks::provision(&control_plane, workspace)?;
    let prefix = registry.prefix();
    let mut helm = control_plane.helm(&["install", "dapr", &format!("oci://{prefix}/charts/dapr")]);
    helm.args(["--version", VERSION, "--plain-http", "--create-namespace"]);
    helm.args(["--wait", "--timeout=4m", "--set"]);
    helm.arg(format!(
        "global.registry={prefix},dapr_sidecar_injector.image.name={daprd}"
    ));
    Progress.step("install the chart from the registry", || output(&mut helm))?;
    ensure_running(&control_plane, published)?;
    let apps = Apps {
        kube: &kube,
        image: format!("{prefix}/testapp:{VERSION}"),
    };
    Progress.step("start the sample apps", || apps.up())?;
    for (title, step) in STEPS {
        Progress.step(title, || step(&apps))?;
    }
    Ok(())
}

/// Checks that each container of the control plane runs one of the signed digests.
fn ensure_running(control_plane: &Kube, published: &[String]) -> Result<()> {
    let template = "--output=jsonpath={..containerStatuses[*].imageID}";
    let running = control_plane.run(&["get", "pods", template])?;
    let running: Vec<_> = running.split_whitespace().collect();
    ensure!(!running.is_empty(), "the control plane has no containers");
    for image in &running {
        let mut untagged = published
            .iter()
            .map(|reference| reference.replace(&format!(":{VERSION}@"), "@"));
        ensure!(
            untagged.any(|reference| reference == *image),
            "{image} is not an image of the release"
        );
    }
    summary::outcome(format!("{} containers ran signed digests.", running.len()));
    Ok(())
}
