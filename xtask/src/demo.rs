//! `cargo xtask demo`: installs Trilby with sample apps and demonstrates its features.

use std::{path::Path, time::Instant};

use anyhow::{Context, Result, ensure};
use clap::{Args, builder::NonEmptyStringValueParser};
use trilby_cluster::{Cluster, Lock, Spec, images};
use trilby_e2e::{
    Apps, Images, Install, Kube, hosted, rollout,
    steps::{SHARED_STEPS, SLOW_STEPS, STEPS, change_model},
};
use trilby_packaging::image::PROGRAMS;
use trilby_test_tools::{Group, Progress, Tools};

use crate::{
    build::Profile,
    images::{REGISTRY, registry, tag},
    local,
};

/// Arguments of `cargo xtask demo`.
#[derive(Debug, Args)]
pub(crate) struct Demo {
    /// Also build the CLI and the optional services, and run the slow steps
    #[arg(long, conflicts_with = "down")]
    all: bool,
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

/// The programs that the demo needs without `--all`.
const CORE_PROGRAMS: [&str; 8] = [
    "operator",
    "injector",
    "sentry",
    "placement",
    "scheduler",
    "shared-instances",
    "proxy",
    "testapp",
];
/// Number of pods of the app that moves to a shared instance.
const MOVED_PODS: u8 = 10;
/// Sidecar image for clusters that pull their images.
const PUBLISHED_DAPRD: &str = "ghcr.io/dapr/daprd:1.18.12";

// === impl Demo ===

impl Demo {
    /// Returns true if the command builds the images and starts the local cluster.
    pub(crate) fn needs_cluster(&self) -> bool {
        self.context.is_none() && !self.down
    }
}

/// Runs the demo, or cleans up after it.
pub(crate) fn run(workspace: &Path, demo: &Demo) -> Result<()> {
    let _lock = demo.context.is_none().then(Lock::command).transpose()?;
    match (&demo.context, demo.down) {
        (None, true) => Cluster::new(workspace)?.down(Progress),
        (None, false) => on_local_cluster(workspace, demo.all),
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
                all: demo.all,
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

fn on_local_cluster(workspace: &Path, all: bool) -> Result<()> {
    let programs: &[&str] = if all { &PROGRAMS } else { &CORE_PROGRAMS };
    let (cluster, images) = local::prepare(workspace, Profile::Dev, programs, Spec::default())?;
    if all {
        let daprd = Tools::ensure(workspace, &[Group::Daprd], Progress)?;
        cluster.load(&[images::next_daprd(&daprd)?], Progress)?;
    }
    let environment = Environment {
        kube: Kube::local(&cluster),
        workspace,
        images,
        all,
    };
    environment.install().remove_pending()?;
    let kubeconfig = cluster.kubeconfig();
    let tools = workspace.join(".cache/bin");
    let programs = Profile::Dev.folder(workspace);
    let cli = if all { NEXT_WITH_CLI } else { NEXT_WITHOUT_CLI };
    environment.show(&format!(
        "  export KUBECONFIG={}\n  export PATH=$PATH:{}:{}\n{cli}{NEXT}",
        kubeconfig.display(),
        tools.display(),
        programs.display()
    ))
}

struct Environment<'a> {
    kube: Kube,
    workspace: &'a Path,
    images: Images,
    /// Whether the optional services are installed and the slow steps run.
    all: bool,
}

// === impl Environment ===

impl Environment<'_> {
    fn show(&self, next: &str) -> Result<()> {
        let start = Instant::now();
        if !self.all {
            // The chart refuses to turn off the key of an earlier demo. A new cluster lacks the CRD.
            let _ = self.kube.run(&["delete", "apikey", "laptop"]);
        }
        let optional = format!("global.sharedInstances.apiKeys={}", self.all);
        Progress.step("install the chart", || self.install().up_with(&[&optional]))?;
        Progress.step("start the sample apps", || self.apps().up())?;
        println!("\nResults\n");
        let failed = self.run_steps();
        println!(
            "\nPods after {} s\n\n{}\n{}",
            start.elapsed().as_secs(),
            self.kube.control_plane().pod_table(),
            self.kube.pod_table()
        );
        println!("From sidecars to a shared instance (about two minutes)\n");
        let memory = change_model(&self.apps(), MOVED_PODS, print_success)
            .context("failed to move an app to a shared instance")?;
        println!("\n{memory}\n{ABOUT_MEMORY}");
        println!("Next steps\n\n{next}");
        ensure!(
            failed == 0,
            "some demo steps failed; see the logs of the sidecars and control plane services"
        );
        Ok(())
    }

    /// Prints the result of each step as soon as it is known. Returns the number of failed steps.
    fn run_steps(&self) -> usize {
        let apps = self.apps();
        let mut failed = 0;
        let mut report = |title: &str, result: Result<String>| match result {
            Ok(evidence) => print_success(title, &evidence),
            Err(error) => {
                failed += 1;
                println!("  FAILED  {title:<38}  {error:#}");
            }
        };
        let slow: &[_] = if self.all { &SLOW_STEPS } else { &[] };
        for (title, step) in STEPS.iter().chain(&SHARED_STEPS).chain(slow) {
            report(title, step(&apps));
        }
        // The demo builds the CLI only for the local cluster. On other clusters, an upgraded
        // release would also count as the user's own.
        if self.all && self.kube.is_local() {
            let programs = Profile::Dev.folder(self.workspace);
            report(
                "a local process receives a call",
                hosted::demonstrate(&programs, &apps),
            );
            let moved = rollout::demonstrate(&self.install(), &apps, &images::next_daprd_name());
            report("sidecars move to a new image", moved);
        }
        failed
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

fn print_success(title: &str, evidence: &str) {
    println!("  ok      {title:<38}  {evidence}");
}

const ABOUT_MEMORY: &str = "
  The memory is that of daprd, the proxies and the relays, without their code, which the processes
  of a node share. docs/benchmarks.md has the total memory and the latencies of release builds.
";
const NEXT_WITHOUT_CLI: &str = "
  cargo xtask demo --all                               add the CLI, its console and the optional features";
const NEXT_WITH_CLI: &str = "
  trilby console                                       start the web console and print its URL
  trilby check --all                                   list problems and recommendations
  trilby rollout status                                show the result of the sidecar rollout
  trilby listen laptop -n trilby-demo                  print the calls to the app `laptop`";
const NEXT: &str = "
  kubectl get pods -A                                  list all pods
  kubectl -n dapr-system logs deploy/dapr-operator     show the operator's logs
  kubectl apply -f config/samples                      create sample resources, then see `kubectl describe`
  kubectl -n trilby-demo logs deploy/back -c daprd     show a sidecar's logs
  cargo xtask demo                                     run the demo again, reusing the build
  cargo xtask demo --down                              remove everything

  To move an app between the deployment models yourself, follow docs/tutorials/change-model.md.
";
