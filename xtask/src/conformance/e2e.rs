//! `cargo xtask conformance --e2e`: runs Dapr's end-to-end suites on the local cluster.
//!
//! Each suite is a Go test binary that deploys Dapr's test apps and calls them through node ports.

mod environment;
mod model;
mod registry;
mod suite;

use std::{
    path::Path,
    sync::{Mutex, mpsc},
    thread,
};

use anyhow::{Result, ensure};
use trilby_test_process::summary;
use trilby_test_tools::{Group, Progress, Tools};

use crate::build::Profile;
use environment::{Environment, NAMESPACES};
pub(super) use model::Model;
use suite::{Outcome, Suite};

/// Number of suites that run at the same time. The suites mostly wait.
const CONCURRENT_SUITES: usize = 3;

/// Runs the suites of `groups` whose name contains `filter`, and leaves the cluster running.
pub(super) fn run(
    workspace: &Path,
    profile: Profile,
    model: Model,
    groups: &[Group],
    filter: &str,
) -> Result<()> {
    let programs = |folder: &'static str| {
        let all = groups.iter().flat_map(|group| group.programs());
        all.filter_map(move |path| Some((path.strip_prefix(folder)?, path)))
    };
    let mut selected: Vec<_> = programs("dapr-e2e/suites/").collect();
    selected.retain(|(name, _)| name.contains(filter) && model.runs(name));
    ensure!(!selected.is_empty(), "no suite has {filter} in its name");
    let tools = Tools::ensure(workspace, groups, Progress)?;
    let apps = programs("dapr-e2e/apps/").map(|(name, path)| (name, tools.path(path)));
    let environment = Environment::start(workspace, profile, model, apps)?;
    let suites = selected.into_iter().map(|(name, path)| Suite {
        name,
        skipped: model.skipped_cases(name).collect(),
        program: tools.path(path),
        folder: workspace.join(".cache/conformance/e2e").join(name),
    });
    let outcomes = thread::scope(|scope| {
        let (_sender, running) = mpsc::channel();
        let kube = &environment.kube;
        scope.spawn(move || model.configure_instances(kube, &NAMESPACES, &running));
        run_concurrently(suites, &environment)
    });
    report(&outcomes)?;
    environment.remove()
}

fn run_concurrently(
    suites: impl Iterator<Item = Suite> + Send,
    environment: &Environment,
) -> Vec<Outcome> {
    let queue = Mutex::new(suites);
    let next = || queue.lock().ok()?.next();
    let work = || {
        let outcomes = std::iter::from_fn(next).map(|suite| suite.run(environment));
        outcomes
            .inspect(|outcome| eprintln!("  {outcome}"))
            .collect::<Vec<_>>()
    };
    thread::scope(|scope| {
        let workers = [(); CONCURRENT_SUITES].map(|()| scope.spawn(work));
        let results = workers.into_iter().map(thread::ScopedJoinHandle::join);
        results
            .flat_map(|result| result.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}

/// Prints the totals. Returns an error if a suite failed.
fn report(outcomes: &[Outcome]) -> Result<()> {
    let failed = outcomes.iter().filter(|outcome| outcome.failure.is_some());
    let failed: Vec<&str> = failed.map(|outcome| outcome.name).collect();
    let cases: usize = outcomes.iter().map(|outcome| outcome.cases).sum();
    let total = outcomes.len();
    let passed = outcomes.len() - failed.len();
    summary::outcome(format!(
        "{passed} of {total} suites passed, with {cases} test cases."
    ));
    ensure!(
        failed.is_empty(),
        "these suites failed: {}; their logs are in .cache/conformance/e2e",
        failed.join(", ")
    );
    Ok(())
}
