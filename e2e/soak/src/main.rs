//! The soak test (docs/testing/method.md). `cargo xtask soak` starts the cluster and this program.
//!
//! ```text
//! customers --> the shop --> sidecars and a shared instance --> a control plane with high availability
//!   changes, in rounds --> Timeline --+
//!   samples of each pod --> Samples --+--> problems, tables and plots
//! ```

mod changes;
mod plot;
mod probe;
mod resources;
mod samples;
mod timeline;
mod trend;
mod verdict;

use std::{
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Result, anyhow, ensure};
use clap::Parser;
use trilby_cluster::Cluster;
use trilby_e2e::{
    Images, Install, Kube,
    shop::{self, Customers, Shop},
};
use trilby_packaging::files;
use trilby_test_process::summary;

use crate::{
    changes::{BOUND_APP, Stage},
    samples::Samples,
    timeline::Timeline,
};

const NAMESPACE: &str = "soak";
const OUTPUT: &str = "target/soak";
/// The lifetime of workload certificates. With the default of a day, none would expire.
const CERTIFICATE_MINUTES: u64 = 15;
const SAMPLE_INTERVAL: Duration = Duration::from_secs(20);

/// Run the shop for hours while the local cluster changes
#[derive(Debug, Parser)]
struct Flags {
    /// Duration of the load
    #[arg(long)]
    minutes: u64,
    /// Root of the Trilby repository
    #[arg(long)]
    workspace: PathBuf,
}

fn main() -> Result<()> {
    let flags = Flags::parse();
    let cluster = Cluster::new(&flags.workspace)?;
    let kube = Kube::local(&cluster).in_namespace(NAMESPACE);
    let install = Install {
        kube: &kube,
        workspace: &flags.workspace,
        images: &Images::from_environment()?,
    };
    deploy(&install)?;
    let stage = Stage {
        cluster: &cluster,
        install: &install,
        customers: &Customers::find(&kube)?,
    };
    let (timeline, samples) = apply_load(&stage, Duration::from_mins(flags.minutes))?;
    let plots = flags.workspace.join(OUTPUT).join("plots.svg");
    files::write(&plots, plot::render(&samples)?)?;
    let problems = verdict::report(&stage, &timeline, &samples, flags.minutes)?;
    problems.iter().for_each(summary::problem);
    ensure!(
        problems.is_empty(),
        "the soak test found the problems above"
    );
    Ok(())
}

fn deploy(install: &Install<'_>) -> Result<()> {
    let kube = install.kube;
    let shop = Shop::install(install.workspace, kube)?;
    install.up_with(&[
        "global.ha.enabled=true",
        &format!("global.mtls.workloadCertTTL={CERTIFICATE_MINUTES}m"),
        // Restores the default, which the other tests override.
        "global.sharedInstances.apiKeys=false",
    ])?;
    kube.run(&["create", "namespace", NAMESPACE])?;
    shop.deploy(kube)?;
    shop::change_mode(kube, &[BOUND_APP], "shared-deployment")?;
    // With automatic scaling, the in-memory Component of each round would remove a replica.
    kube.run(&["scale", "sharedinstance", BOUND_APP, "--replicas=2"])?;
    changes::scale(kube, changes::REPLICAS)
}

/// Starts the customers. Then changes the cluster and takes samples for `duration`.
fn apply_load(stage: &Stage<'_>, duration: Duration) -> Result<(Timeline, Samples)> {
    stage.customers.start()?;
    stage.customers.start_coupons()?;
    let start = Instant::now();
    let end = start + duration;
    thread::scope(|scope| {
        let changing = scope.spawn(|| changes::repeat(stage, end));
        let mut samples = Samples::default();
        while !changing.is_finished() {
            samples.add(start.elapsed(), probe::all(stage.install.kube));
            thread::sleep(SAMPLE_INTERVAL);
        }
        let timeline = changing.join();
        Ok((timeline.map_err(|_| anyhow!("a change panicked"))?, samples))
    })
}
