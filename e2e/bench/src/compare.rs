//! Sends the same pods to Trilby's injector and Dapr's injector, and compares the responses.
//!
//! ```text
//! cases.yaml -> Case -> review -> Trilby, Dapr -> ReviewResult
//!                                   |  second review, and a dry run on the API server
//!                                   v
//!                Finding: differences, order, validity, faults -> Summary -> exit code
//! ```

mod cases;
mod difference;
mod dry_run;
mod finding;
mod injector;
mod summary;

use std::{fs, path::Path};

use anyhow::{Context, Result, ensure};
use trilby_test_process::summary::{outcome, problem};
use trilby_test_tools::Progress;

use self::{
    cases::{Case, Cases},
    dry_run::DryRun,
    finding::Finding,
    injector::Injector,
    summary::Summary,
};
use crate::{service::Implementation, stage::Stage};

/// The two injectors under comparison, and the API server that validates their patched pods.
struct Injectors<'a> {
    dapr: Injector,
    trilby: Injector,
    dry_run: &'a DryRun,
}

/// Compares the injectors on all cases and prints a summary.
pub(crate) async fn run(workspace: &Path) -> Result<()> {
    let workspace =
        fs::canonicalize(workspace).context("failed to open the workspace directory")?;
    let cases = Cases::read()?;
    Progress.note("starting an API server and both injectors");
    let stage = Stage::start(&workspace, &Implementation::BOTH).await?;
    stage.create("objects", &cases.manifest())?;
    let dry_run = DryRun::new(stage.kubeconfig()).await?;
    Progress.note("reviewing the pods");
    let mut findings = Vec::new();
    for same_settings in cases.all().chunk_by(|a, b| a.injector == b.injector) {
        findings.extend(compare_cases(&stage, &dry_run, same_settings).await?);
    }
    print_summary(&Summary::new(&findings, &cases.intended))
}

/// Starts both injectors with the settings that all `cases` have in common. Then compares the
/// injectors' responses for each case.
async fn compare_cases(stage: &Stage, dry_run: &DryRun, cases: &[Case]) -> Result<Vec<Finding>> {
    let settings = cases.first().map(|case| case.injector.clone());
    let settings = settings.unwrap_or_default();
    let injectors = Injectors {
        dapr: Injector::start(stage, Implementation::Dapr, &settings).await?,
        trilby: Injector::start(stage, Implementation::Trilby, &settings).await?,
        dry_run,
    };
    let mut findings = Vec::new();
    for case in cases {
        let mut case = case.clone();
        if case.requests_components() {
            case.pod["metadata"]["ownerReferences"] = dry_run.owners(&case.namespace).await?;
        }
        let finding = Finding::of(&injectors, &case).await;
        findings
            .push(finding.with_context(|| format!("failed to compare case \"{}\"", case.name))?);
    }
    Ok(findings)
}

fn print_summary(summary: &Summary<'_>) -> Result<()> {
    print!("{summary}");
    let problems = summary.problems();
    problems.iter().for_each(problem);
    outcome(summary.outcome());
    ensure!(problems.is_empty(), "found the problems above");
    Ok(())
}
