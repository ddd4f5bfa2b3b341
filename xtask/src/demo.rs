//! `cargo xtask demo`: the whole product at work, for a person to watch.

use std::{path::Path, thread, time::Instant};

use anyhow::{Result, anyhow, bail};
use clap::{Args, builder::NonEmptyStringValueParser};
use trilby_cluster::{Cluster, Group, Lock, Progress, Tools, images};
use trilby_e2e::{Apps, Images, Install, Kube, steps::STEPS};

use crate::{
    build::{self, Profile},
    images::{REGISTRY, registry, tag},
};

/// Where to show it.
#[derive(Debug, Args)]
pub(crate) struct Demo {
    /// A context of your kubeconfig instead of the local cluster: one without Dapr, which can pull images
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    context: Option<String>,
    /// Registry of the images, with --context
    #[arg(long, default_value = REGISTRY, value_parser = registry, requires = "context")]
    registry: String,
    /// Their tag, with --context
    #[arg(long, default_value = env!("CARGO_PKG_VERSION"), value_parser = tag, requires = "context")]
    tag: String,
    /// Remove what the demo made; the local cluster too
    #[arg(long)]
    down: bool,
}

/// What stands before the names of images that no node pulls.
const LOCAL: &str = "docker.io/local";
/// The sidecar's image where images are pulled.
const PUBLISHED_DAPRD: &str = "ghcr.io/dapr/daprd:1.18.9";

/// Shows it, or cleans up.
pub(crate) fn run(workspace: &Path, demo: &Demo) -> Result<()> {
    let _lock = demo.context.is_none().then(Lock::command).transpose()?;
    match (&demo.context, demo.down) {
        (None, true) => Cluster::new(workspace)?.down(Progress),
        (None, false) => local(workspace),
        (Some(context), down) => {
            let (registry, tag) = (demo.registry.clone(), demo.tag.clone());
            let images = Images {
                registry,
                tag,
                daprd: PUBLISHED_DAPRD.to_owned(),
            };
            let stage = Stage {
                kube: Kube::context(context),
                workspace,
                images,
            };
            stage.install().ensure_ours()?;
            // Also before another run: a release that was upgraded counts as the user's.
            stage.clean()?;
            if down {
                return Ok(());
            }
            stage.show(&format!(
                "  kubectl --context {context} get pods -A\n  cargo xtask demo --context {context} --down\n"
            ))
        }
    }
}

/// Starts the local cluster with 1 or 2 nodes and loads the images of this checkout into it.
pub(crate) fn prepare(workspace: &Path, profile: Profile, nodes: u8) -> Result<(Cluster, Images)> {
    let cluster = Cluster::new(workspace)?;
    cluster.check()?;
    let mut groups = vec![Group::Kubernetes, Group::Daprd];
    let etcd = match profile {
        // The cluster's own may have been downloaded, which saves more than a minute.
        Profile::Dev => "etcd",
        Profile::Release => {
            groups.push(Group::Etcd);
            "scheduler/etcd"
        }
    };
    let tools = both(
        || {
            let tools = Tools::ensure(workspace, &groups, Progress)?;
            cluster.up(nodes, Progress)?;
            Ok(tools)
        },
        || build::services(workspace, profile, Progress),
    )?;
    let tag = build::tag(workspace, profile)?;
    let mut needed = images::programs(&profile.folder(workspace), &tools.path(etcd), LOCAL, &tag)?;
    let daprd = images::daprd(&tools)?;
    let name = daprd.name.clone();
    needed.extend([daprd, images::redis()?]);
    images::load(&cluster, &needed, Progress)?;
    Ok((
        cluster,
        Images {
            registry: LOCAL.to_owned(),
            tag,
            daprd: name,
        },
    ))
}

/// Does both at once, so that one has the processors while the other waits for the network.
pub(crate) fn both<T>(
    one: impl FnOnce() -> Result<T>,
    other: impl FnOnce() -> Result<()> + Send,
) -> Result<T> {
    thread::scope(|scope| {
        let other = scope.spawn(other);
        let done = one();
        let other = other
            .join()
            .map_err(|_| anyhow!("a part of the preparations panicked"))?;
        other.and(done)
    })
}

fn local(workspace: &Path) -> Result<()> {
    let profile = Profile::quickest(workspace);
    let (cluster, images) = prepare(workspace, profile, 1)?;
    let stage = Stage {
        kube: Kube::local(&cluster),
        workspace,
        images,
    };
    stage.install().remove_pending()?;
    let (tools, programs) = (workspace.join(".cache/bin"), profile.folder(workspace));
    let (tools, programs) = (tools.display(), programs.display());
    let kubeconfig = cluster.kubeconfig();
    stage.show(&format!(
        "  export KUBECONFIG={}\n  export PATH=$PATH:{tools}:{programs}\n{NEXT}",
        kubeconfig.display()
    ))
}

struct Stage<'a> {
    kube: Kube,
    workspace: &'a Path,
    images: Images,
}

// === impl Stage ===

impl Stage<'_> {
    fn show(&self, next: &str) -> Result<()> {
        let begun = Instant::now();
        Progress.step("install the chart", || self.install().up())?;
        let apps = self.apps();
        Progress.step("start the applications", || apps.up())?;
        let proofs = prove(&apps);
        println!(
            "\nWhat runs where\n\n{}\n{}",
            self.kube.control_plane().pod_table(),
            self.kube.pod_table()
        );
        println!("What was shown in {:.0} s\n", begun.elapsed().as_secs_f32());
        for (claim, proof) in &proofs {
            let (mark, text) = match proof {
                Ok(text) => ("ok", text.clone()),
                Err(error) => ("FAILED", format!("{error:#}")),
            };
            println!("  {mark:<6}  {claim:<38}  {text}");
        }
        println!("\nWhat to try next\n\n{next}");
        if proofs.iter().any(|(_, proof)| proof.is_err()) {
            bail!("some steps failed; the sidecars' and services' logs say more");
        }
        Ok(())
    }

    fn clean(&self) -> Result<()> {
        Progress.step("remove the applications", || self.apps().down())?;
        Progress.step("remove the release", || self.install().down())
    }

    fn install(&self) -> Install<'_> {
        Install {
            kube: &self.kube,
            workspace: self.workspace,
            images: &self.images,
        }
    }

    fn apps(&self) -> Apps<'_> {
        let image = format!("{}/testapp:{}", self.images.registry, self.images.tag);
        Apps {
            kube: &self.kube,
            image,
        }
    }
}

fn prove(apps: &Apps<'_>) -> Vec<(&'static str, Result<String>)> {
    let show = |(claim, step): &(&'static str, fn(&Apps<'_>) -> Result<String>)| {
        (*claim, Progress.step(claim, || step(apps)))
    };
    STEPS.iter().map(show).collect()
}

const NEXT: &str = "
  trilby console                                       all of it as web pages, at the URL that it prints
  trilby check --all                                   what could be better
  kubectl get pods -A                                  everything that runs
  kubectl -n dapr-system logs deploy/dapr-operator     what a service says
  kubectl apply -f config/samples                      one of each kind; `trilby check` then says what they lack
  kubectl -n trilby-demo logs deploy/back -c daprd     what a sidecar says
  cargo xtask demo                                     again, without building what is built
  cargo xtask demo --down                              remove everything
";
