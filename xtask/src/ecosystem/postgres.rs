//! The ecosystem tests of the PostgreSQL job store. They need no Kubernetes.

use std::path::Path;

use anyhow::{Context, Result};
use trilby_test_postgres as postgres;
use trilby_test_process::summary;
use trilby_test_tools::{python, runtimes};

use crate::{build::Profile, helpers::run_command, nextest, parity, test::Scope};

/// The oldest and the newest supported major version, in the releases that conda-forge has.
const VERSIONS: [&str; 2] = ["13.23", "18.6"];
/// Selects the store's contract suite and all other tests of the scheduler that use PostgreSQL.
const FILTER: &str = "package(trilby-scheduler) & test(/(?i)postgres/)";

/// Runs a switchover and a failover of Patroni under the app of the parity suite.
pub(super) fn test_patroni(workspace: &Path) -> Result<()> {
    // The test has no access to the network.
    postgres::ensure(workspace)?;
    // Patroni runs as an unprivileged account.
    runtimes::check_public(&runtimes::python()?)?;
    let python = python::ensure(workspace, "patroni", "e2e/parity/patroni/requirements.txt")?;
    let environment = python.ancestors().nth(2);
    let environment = environment.context("failed to find the virtual environment of Patroni")?;
    let mut test = parity::command(workspace, Profile::Release, &[])?;
    test.arg("--patroni").arg(environment);
    run_command(&mut test, "the logs are in target/parity/patroni")
}

/// Runs the scheduler's tests with each of [`VERSIONS`].
pub(super) fn test_versions(workspace: &Path) -> Result<()> {
    Scope::RELEASE.prepare_process_tests(workspace)?;
    let mut result = Ok(());
    for version in VERSIONS {
        // Otherwise, the download would count toward the timeouts of the first tests.
        postgres::ensure_version(version)?;
        summary::outcome(format!("PostgreSQL {version}:"));
        let mut nextest = nextest::command(workspace, "default", Profile::Release)?;
        nextest.args(["--no-tests=fail", "--filterset", FILTER]);
        nextest.env(postgres::VERSION_VARIABLE, version);
        let tested = nextest::run(workspace, &mut nextest, "see the failed tests above");
        result = result.and(tested.with_context(|| format!("failed with PostgreSQL {version}")));
    }
    result
}
