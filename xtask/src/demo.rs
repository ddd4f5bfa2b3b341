//! `cargo xtask demo`: installs Trilby with sample apps and demonstrates its features.

use std::{path::Path, thread, time::Instant};

use anyhow::{Result, anyhow, bail};
use clap::{Args, builder::NonEmptyStringValueParser};
use trilby_cluster::{Cluster, Group, Lock, Progress, Tools, images};
use trilby_e2e::{Apps, Images, Install, Kube, hosted, rollout, steps::STEPS};

use crate::{
    build::{self, Profile},
    images::{REGISTRY, base, registry, tag},
};

/// Arguments of `cargo xtask demo`.
#[derive(Debug, Args)]
pub(crate) struct Demo {
    /// Use this kubeconfig context instead of the local cluster. The cluster must not have Dapr
    /// installed and must be able to pull images
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    context: Option<String>,
    /// Registry to pull Trilby's images from. Requires --context
    #[arg(long, default_value = REGISTRY, value_parser = registry, requires = "context")]
    registry: String,
    /// Tag of Trilby's images. Requires --context
    #[arg(long, default_value = env!("CARGO_PKG_VERSION"), value_parser = tag, requires = "context")]
    tag: String,
    /// Remove everything that the demo created, including the local cluster
    #[arg(long)]
    down: bool,
}

/// Registry prefix of images that are loaded into the nodes instead of pulled.
const LOCAL: &str = "docker.io/local";
/// Sidecar image for clusters that pull their images.
const PUBLISHED_DAPRD: &str = "ghcr.io/dapr/daprd:1.18.11";

/// Runs the demo, or cleans up after it.
pub(crate) fn run(workspace: &Path, demo: &Demo) -> Result<()> {
    let _lock = demo.context.is_none().then(Lock::command).transpose()?;
    match (&demo.context, demo.down) {
        (None, true) => Cluster::new(workspace)?.down(Progress),
        (None, false) => local(workspace),
        (Some(context), down) => {
            let registry = demo.registry.clone();
            let tag = demo.tag.clone();
            let images = Images {
                registry,
                tag,
                daprd: PUBLISHED_DAPRD.to_owned(),
            };
            let environment = Environment {
                kube: Kube::context(context),
                workspace,
                images,
            };
            environment.install().ensure_owned_by_demo()?;
            // Also clean up before a new run, because an upgraded release would be treated as the
            // user's own.
            environment.clean()?;
            if down {
                return Ok(());
            }
            environment.show(&format!(
                "  kubectl --context {context} get pods -A\n  cargo xtask demo --context {context} --down\n"
            ))
        }
    }
}

/// Starts the local cluster with 1 or 2 nodes and loads the images of this checkout into it.
pub(crate) fn prepare(workspace: &Path, profile: Profile, nodes: u8) -> Result<(Cluster, Images)> {
    let cluster = Cluster::new(workspace)?;
    cluster.check()?;
    let base = base(workspace)?;
    let groups = [Group::Kubernetes, Group::Daprd, Group::Etcd];
    let tools = concurrently(
        || {
            let tools = Tools::ensure(workspace, &groups, Progress)?;
            cluster.up(nodes, Progress)?;
            Ok(tools)
        },
        || build::services(workspace, profile, Progress),
    )?;
    let tag = build::tag(workspace, profile)?;
    let etcd = tools.path("scheduler/etcd");
    let mut needed = base.program_images(&profile.folder(workspace), &etcd, LOCAL, &tag)?;
    let daprd = images::daprd(&tools)?;
    let name = daprd.name.clone();
    needed.extend([daprd, images::redis()?]);
    cluster.load(&needed, Progress)?;
    Ok((
        cluster,
        Images {
            registry: LOCAL.to_owned(),
            tag,
            daprd: name,
        },
    ))
}

/// Runs two tasks concurrently. One task can then use the CPU while the other waits for the
/// network.
pub(crate) fn concurrently<T>(
    one: impl FnOnce() -> Result<T>,
    other: impl FnOnce() -> Result<()> + Send,
) -> Result<T> {
    thread::scope(|scope| {
        let other = scope.spawn(other);
        let done = one();
        let other = other
            .join()
            .map_err(|_| anyhow!("a setup thread panicked"))?;
        other.and(done)
    })
}

fn local(workspace: &Path) -> Result<()> {
    let profile = Profile::Dev;
    let (cluster, images) = prepare(workspace, profile, 1)?;
    let daprd = Tools::ensure(workspace, &[Group::Daprd], Progress)?;
    cluster.load(&[images::next_daprd(&daprd)?], Progress)?;
    let environment = Environment {
        kube: Kube::local(&cluster),
        workspace,
        images,
    };
    environment.install().remove_pending()?;
    let tools = workspace.join(".cache/bin");
    let programs = profile.folder(workspace);
    let tools = tools.display();
    let programs = programs.display();
    let kubeconfig = cluster.kubeconfig();
    environment.show(&format!(
        "  export KUBECONFIG={}\n  export PATH=$PATH:{tools}:{programs}\n{NEXT}",
        kubeconfig.display()
    ))
}

struct Environment<'a> {
    kube: Kube,
    workspace: &'a Path,
    images: Images,
}

// === impl Environment ===

impl Environment<'_> {
    fn show(&self, next: &str) -> Result<()> {
        let start = Instant::now();
        Progress.step("install the chart", || self.install().up())?;
        let apps = self.apps();
        Progress.step("start the sample apps", || apps.up())?;
        let mut results = run_steps(&apps);
        // The demo builds the CLI only for the local cluster. On other clusters, an upgraded release would count as the user's own.
        if self.kube.is_local() {
            let title = "a local process receives a call";
            let programs = Profile::Dev.folder(self.workspace);
            results.push((
                title,
                Progress.step(title, || hosted::demonstrate(&programs, &apps)),
            ));
            let title = "sidecars move to a new image";
            let step = || rollout::demonstrate(&self.install(), &apps, images::NEXT_DAPRD);
            results.push((title, Progress.step(title, step)));
        }
        println!(
            "\nPods\n\n{}\n{}",
            self.kube.control_plane().pod_table(),
            self.kube.pod_table()
        );
        println!("Results ({:.0} s)\n", start.elapsed().as_secs_f32());
        for (name, result) in &results {
            let (mark, text) = match result {
                Ok(text) => ("ok", text.clone()),
                Err(error) => ("FAILED", format!("{error:#}")),
            };
            println!("  {mark:<6}  {name:<38}  {text}");
        }
        println!("\nNext steps\n\n{next}");
        if results.iter().any(|(_, result)| result.is_err()) {
            bail!(
                "some demo steps failed; see the logs of the sidecars and control plane services"
            );
        }
        Ok(())
    }

    fn clean(&self) -> Result<()> {
        Progress.step("remove the sample apps", || self.apps().down())?;
        Progress.step("uninstall the Helm release", || self.install().down())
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

fn run_steps(apps: &Apps<'_>) -> Vec<(&'static str, Result<String>)> {
    let show = |(name, step): &(&'static str, fn(&Apps<'_>) -> Result<String>)| {
        (*name, Progress.step(name, || step(apps)))
    };
    STEPS.iter().map(show).collect()
}

const NEXT: &str = "
  trilby console                                       start the web console and print its URL
  trilby check --all                                   list problems and recommendations
  trilby rollout status                                show the result of the sidecar rollout
  trilby listen laptop -n trilby-demo                  print the calls to the app `laptop`
  kubectl get pods -A                                  list all pods
  kubectl -n dapr-system logs deploy/dapr-operator     show the operator's logs
  kubectl apply -f config/samples                      create sample resources to try `trilby check` on
  kubectl -n trilby-demo logs deploy/back -c daprd     show a sidecar's logs
  cargo xtask demo                                     run the demo again, reusing the build
  cargo xtask demo --down                              remove everything
";
