//! Times the commands of `trilby` that read a whole cluster, and the pages of its console.
//!
//! ```text
//! for each Size: a copy of the seed + one crowded namespace + the chart's objects -> API server
//!   for each run, for each build: commands and their controls, console pages -> Figures
//! for each build: a table of the medians
//! ```

mod commands;
mod console;
mod crowd;
mod sidecars;

use std::{
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context, Result};
use trilby_test_process::summary;
use trilby_test_tools::ApiServer;
use trilby_testbed::sandboxed;

use super::{Paths, admin::Admin, chart::Chart, layout::Size, prepare_sandbox, seed};
use crate::{
    figures::{Figure, format_value},
    service::Implementation,
};

/// The clusters and the builds of the CLI benchmark.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct CliFlags {
    /// Use a cluster of this size; can be repeated
    #[arg(long = "size", value_name = "SIZE", default_values = ["tiny", "small", "full"])]
    sizes: Vec<Size>,
    /// Report the median of this many runs
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..))]
    runs: u8,
    /// Run `trilby` from this directory [default: target/release]
    #[arg(long, value_name = "DIRECTORY")]
    trilby: Option<PathBuf>,
    /// Also measure the `trilby` in this directory, in alternating runs
    #[arg(long, value_name = "DIRECTORY")]
    baseline: Option<PathBuf>,
}

/// A build of `trilby`, and its results.
struct Build {
    name: &'static str,
    program: PathBuf,
    /// The medians in each cluster so far.
    columns: Vec<Vec<Figure>>,
}

/// Runs the benchmark, and prints a table for each build.
pub(crate) async fn run(workspace: &Path, flags: &CliFlags) -> Result<ExitCode> {
    let paths = Paths::new(workspace, flags.trilby.clone())?;
    sandboxed(Box::pin(async {
        prepare_sandbox()?;
        tokio::select! {
            result = measure(&paths, flags) => result.map(|()| true),
            error = sidecars::serve() => Err(error),
        }
    }))
    .await
}

async fn measure(paths: &Paths, flags: &CliFlags) -> Result<()> {
    let default = paths.workspace.join(Implementation::Trilby.folder());
    let mut builds = vec![Build::new(
        "trilby",
        paths.trilby.as_ref().unwrap_or(&default),
    )];
    builds.extend(
        flags
            .baseline
            .iter()
            .map(|folder| Build::new("baseline", folder)),
    );
    for &size in &flags.sizes {
        let folder = paths.output.join(format!("{size}-cli"));
        let server = start_cluster(paths, &folder, size).await?;
        let manifests = crowd::write_manifests(&folder, size)?;
        let mut rounds = vec![Vec::new(); builds.len()];
        for run in 1..=flags.runs {
            for (build, rounds) in builds.iter().zip(&mut rounds) {
                eprintln!("Run {run} of {} in the {size} cluster", build.name);
                let output = folder.join(build.name);
                fs::create_dir_all(&output)?;
                let program = &build.program;
                let mut figures = commands::measure(program, &server, &manifests, &output).await?;
                figures.extend(console::measure(program, &server, &output).await?);
                rounds.push(figures);
            }
        }
        for (build, rounds) in builds.iter_mut().zip(rounds) {
            build.columns.push(Figure::medians(&rounds));
        }
        drop(server);
        fs::remove_dir_all(ApiServer::data_directory(&folder))?;
    }
    for build in &builds {
        println!("\n## {}, in milliseconds\n", build.program.display());
        summary::table(build.name, build.table(&flags.sizes));
    }
    Ok(())
}

async fn start_cluster(paths: &Paths, folder: &Path, size: Size) -> Result<ApiServer> {
    seed::copy(&seed::ensure(paths, size).await?, folder)?;
    let server = ApiServer::start(&paths.workspace, folder)?;
    for name in ["apikeys", "sharedinstances"] {
        let file = paths
            .workspace
            .join(format!("charts/dapr/crds/{name}.yaml"));
        server.overwrite(name, &fs::read_to_string(file)?)?;
    }
    server.await_crds()?;
    let created = crowd::create(&Admin::connect(&server).await?, size).await;
    created.context("failed to fill the crowded namespace")?;
    // The chart comes last, because no process serves its webhooks.
    Chart::install(paths, Implementation::Trilby, &server)?;
    Ok(server)
}

/// Groups the figures that share a cell.
fn rows(figures: &[Figure]) -> impl Iterator<Item = &[Figure]> {
    figures.chunk_by(|one, other| row_name(one) == row_name(other))
}

/// Returns the name of a figure up to its `#`.
fn row_name(figure: &Figure) -> &str {
    figure.measure.split('#').next().unwrap_or_default()
}

// === impl Build ===

impl Build {
    fn new(name: &'static str, folder: &Path) -> Self {
        Self {
            name,
            program: folder.join("trilby"),
            columns: Vec::new(),
        }
    }

    /// Returns a table with a column for each size.
    fn table(&self, sizes: &[Size]) -> String {
        let mut lines = vec!["| Milliseconds |".to_owned(), "|---|".to_owned()];
        let first = self.columns.first().into_iter();
        lines.extend(
            first
                .flat_map(|figures| rows(figures))
                .map(|row| format!("| {} |", row_name(&row[0]))),
        );
        for (size, figures) in sizes.iter().zip(&self.columns) {
            let pods: usize = size.workloads().map(|workload| workload.replicas()).sum();
            let header = format!(" {} pods |", pods + crowd::pods(*size));
            let cells = rows(figures).map(|row| {
                let values = row.iter().map(|figure| format_value(figure.value));
                format!(" {} |", values.collect::<Vec<_>>().join(" / "))
            });
            let cells = [header, "--:|".to_owned()].into_iter().chain(cells);
            for (line, cell) in lines.iter_mut().zip(cells) {
                line.push_str(&cell);
            }
        }
        lines.join("\n")
    }
}
