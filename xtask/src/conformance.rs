//! `cargo xtask conformance`: runs Dapr's integration suite against the release binaries.
//!
//! The suite runs each binary against a mock API server that lacks some features of a real API
//! server. Trilby's services are therefore started through an adapter that adds the missing
//! features (`e2e/conformance`).
//!
//! The suite runs as an unprivileged user, because Dapr's services refuse to run as root in
//! Kubernetes. That user may not be able to read the checkout, so the suite runs from a staging
//! directory.

pub(crate) mod e2e;
mod postgres;
mod report;

use std::{
    fs::{self, File},
    io::{BufRead, BufReader, Write},
    os::unix::{fs::PermissionsExt, process::CommandExt},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use trilby_test_tools::{DaprRelease, Group, Progress, Tools};

use crate::build::{self, Profile};
use report::{Report, SUITE};

/// Default filter, which selects the test cases for the features that Trilby implements. The filter
/// excludes one Helm test case. That case requires the CRD descriptions to match Dapr's source
/// verbatim, but Trilby's wording differs.
const DEFAULT: &str = "^(operator|sentry|placement|injector|scheduler|healthz|ports|actors\
    |helm/(containers|service)|daprd/(workflow|jobs|scheduler|metadata/scheduler|actors))/";
/// The test case that runs after all others. This case and `diskfull` each start a copy of the
/// suite, and both copies choose the same ports (`tests/integration/framework/process/ports`).
const SERIAL_CASE: &str = "daprd/workflow/disk/diskfullmidrun";
/// UID and GID of the Linux user `nobody`.
const NOBODY: u32 = 65534;
/// Name of the wrapper binary that starts each service behind the API server adapter.
const API_SERVER: &str = "behind-api-server";
const SERVICES: [&str; 5] = ["operator", "sentry", "placement", "injector", "scheduler"];
/// Helper binaries that must be configured before the suite can run. Each helper is replaced with
/// `/bin/false`, so the test cases that use a helper fail. Those cases need Dapr's source tree
/// anyway.
const HELPERS: [&str; 2] = ["MCPSTDIOSERVER", "CONTROLLERGEN"];
/// Script that renders the chart for the Helm test cases. The script enables the scheduler, because
/// the test cases expect a scheduler. The script also hides Trilby's extra `dapr-placement`
/// Service, because the test cases count Services. The operator's template has another path than Dapr's.
const RENDERER: &str = r#"#!/bin/sh
for argument; do
    shift
    set -- "$@" "$(printf %s "$argument" | sed 's|charts/dapr_operator/.*_deployment|templates/operator|')"
done
rendered=$(./helm template release-name --include-crds --set global.scheduler.enabled=true "$@") || exit
printf '%s\n' "$rendered" | awk 'BEGIN { RS = "---\n" }
    !(/\nkind: Service\n/ && /\n  name: dapr-placement\n/) { printf "%s%s", separator, $0; separator = RS }'
"#;

/// Arguments of `cargo xtask conformance`.
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each one is a flag")]
pub(crate) struct Conformance {
    /// Regular expression that selects test cases by name, such as `operator/api/getconfiguration`.
    /// With --e2e, a part of a suite's name [default: all that apply to the control plane]
    focus: Option<String>,
    /// Run Dapr's end-to-end suites on the local cluster, instead of its integration suite
    #[arg(long, conflicts_with_all = ["originals", "all_in_one", "postgres", "parallel"])]
    e2e: bool,
    /// Run only the short end-to-end suites
    #[arg(long, requires = "e2e")]
    short: bool,
    /// Run the apps of the end-to-end suites in this deployment model
    #[arg(long, value_enum, default_value_t, requires = "e2e")]
    model: e2e::Model,
    /// Keep the local cluster running after the end-to-end suites
    #[arg(long, requires = "e2e")]
    keep_cluster: bool,
    /// Test Trilby's debug binaries, which build faster than its release binaries
    #[arg(long)]
    debug: bool,
    /// Test Dapr's binaries instead of Trilby's, for comparison
    #[arg(long)]
    originals: bool,
    /// Run placement, scheduler and sentry from the all-in-one `trilby` binary
    #[arg(long, conflicts_with = "originals")]
    all_in_one: bool,
    /// Store the scheduler's jobs in PostgreSQL, and skip the cases that depend on etcd
    #[arg(long, conflicts_with = "originals")]
    postgres: bool,
    /// Number of test cases to run in parallel
    #[arg(long, default_value_t = 4)]
    parallel: u8,
}

// === impl Conformance ===

impl Conformance {
    /// Returns true if the selected suites start the local cluster.
    pub(crate) fn needs_cluster(&self) -> bool {
        self.e2e
    }

    fn profile(&self) -> Profile {
        if self.debug {
            Profile::Dev
        } else {
            Profile::Release
        }
    }

    /// Returns the file name of the suite's log. Each variant has its own log, so that
    /// `cargo xtask qualify` does not overwrite the output of a failed case with a later suite.
    fn log_name(&self) -> String {
        let control_plane = if self.originals { "dapr" } else { "trilby" };
        let store = if self.postgres { "postgres" } else { "etcd" };
        format!("{control_plane}-{store}.log")
    }
}

/// Runs the suite, then prints a table of results by group and a list of the cases that did not pass
/// at once. Returns an error unless the cases that failed twice are those in `expected-failures.txt`.
pub(crate) fn run(workspace: &Path, args: &Conformance) -> Result<()> {
    if args.e2e {
        let filter = args.focus.as_deref().unwrap_or_default();
        let groups: &[Group] = if args.short {
            &[Group::ShortE2eSuites]
        } else {
            &[Group::LongE2eSuites, Group::ShortE2eSuites]
        };
        let run = || e2e::run(workspace, args.profile(), args.model, groups, filter);
        return crate::cluster::while_running(workspace, args.keep_cluster, run);
    }
    let groups = [Group::Daprd, Group::Suite, Group::Helm, Group::Etcd];
    let tools = Tools::ensure(workspace, &groups, Progress)?;
    if args.originals {
        Tools::ensure(workspace, &[Group::Originals], Progress)?;
    } else {
        build::services(workspace, args.profile(), Progress)?;
        let label = "the API server adapter";
        build::programs(workspace, args.profile(), label, &[API_SERVER], Progress)?;
    }
    let staging = StagingDir::prepare(workspace, &tools, args)?;
    if args.all_in_one {
        let trilby = args.profile().folder(workspace).join("trilby");
        for name in ["placement", "scheduler", "sentry"] {
            staging.copy(&trilby, &format!("served/{name}"))?;
        }
    }
    let start_database = || postgres::start(workspace, &staging);
    let _database = args.postgres.then(start_database).transpose()?;
    let log = workspace.join(".cache/conformance").join(args.log_name());
    let report = staging.run(args, &log)?;
    report.publish();
    println!("Log: {}", log.display());
    let unexpected = report.unexpected();
    ensure!(
        unexpected.is_empty(),
        "these test cases have an unexpected result: {}",
        unexpected.join(", ")
    );
    Ok(())
}

/// A directory with everything that the suite needs, readable by an unprivileged user.
struct StagingDir {
    folder: PathBuf,
}

// === impl StagingDir ===

impl StagingDir {
    fn prepare(workspace: &Path, tools: &Tools, args: &Conformance) -> Result<Self> {
        let staging = Self {
            folder: std::env::temp_dir().join("trilby-conformance"),
        };
        let _ = fs::remove_dir_all(&staging.folder);
        for folder in ["tmp", "served"] {
            fs::create_dir_all(staging.folder.join(folder))?;
        }
        fs::create_dir_all(workspace.join(".cache/conformance"))?;
        for name in ["dapr-integration", "helm"] {
            fs::copy(tools.path(name), staging.folder.join(name))?;
        }
        staging.copy(&tools.path("daprd"), "daprd")?;
        staging.copy(&tools.path("scheduler/etcd"), "served/etcd")?;
        for name in SERVICES {
            if args.originals {
                staging.copy(&tools.path("original").join(name), name)?;
            } else {
                let built = args.profile().folder(workspace);
                staging.copy(&built.join(name), &format!("served/{name}"))?;
                staging.copy(&built.join(API_SERVER), name)?;
            }
        }
        staging.copy_charts(workspace, args.originals)?;
        staging.write_renderer()?;
        fs::set_permissions(
            staging.folder.join("tmp"),
            fs::Permissions::from_mode(0o777),
        )?;
        Ok(staging)
    }

    fn copy(&self, from: &Path, to: &str) -> Result<()> {
        let copied = fs::copy(from, self.folder.join(to));
        copied.with_context(|| format!("failed to copy {}", from.display()))?;
        Ok(())
    }

    /// Copies Dapr's CRDs and the chart under test into the staging directory. The suite's mock API
    /// server serves the CRDs. The chart is placed under the module's path, because the test cases
    /// look for it relative to their source path. Go's `-trimpath` flag shortens that source path
    /// to the module's path.
    fn copy_charts(&self, workspace: &Path, originals: bool) -> Result<()> {
        let module = DaprRelease::Baseline.module(workspace)?;
        let dapr_chart = module.chart();
        copy_folder(&dapr_chart.join("crds"), &self.folder.join("crds"))?;
        let chart = if originals {
            dapr_chart
        } else {
            workspace.join("charts/dapr")
        };
        copy_folder(&chart, &self.folder.join(module.path).join("charts/dapr"))
    }

    fn write_renderer(&self) -> Result<()> {
        let file = self.renderer();
        fs::write(&file, RENDERER)?;
        fs::set_permissions(file, fs::Permissions::from_mode(0o755))?;
        Ok(())
    }

    fn renderer(&self) -> PathBuf {
        self.folder.join("helmtemplate")
    }

    /// Runs the test cases, then reruns each unfinished case on its own. Cases can remain
    /// unfinished because a panic in one case aborts the whole suite. Then repeats each failed case
    /// once, because many cases have deadlines that a busy host can miss.
    fn run(&self, args: &Conformance, log: &Path) -> Result<Report> {
        let mut report = if args.originals {
            Report::default()
        } else {
            Report::for_trilby()
        };
        let mut log = File::create(log)?;
        let default = if args.postgres {
            postgres::DEFAULT
        } else {
            DEFAULT
        };
        let focus = args.focus.as_deref().unwrap_or(default);
        for (flag, pattern) in passes(args.postgres) {
            let mut suite = self.command(focus, args.parallel);
            suite.arg(format!("{flag}={pattern}"));
            Self::run_once(suite, &mut report, &mut log)?;
        }
        for name in report.unfinished() {
            Self::run_once(self.command(&format!("^{name}$"), 1), &mut report, &mut log)?;
        }
        for name in report.retries() {
            Self::run_once(self.command(&format!("^{name}$"), 1), &mut report, &mut log)?;
        }
        if report.is_empty() {
            bail!("no test case matches {focus}");
        }
        Ok(report)
    }

    fn run_once(mut suite: Command, report: &mut Report, log: &mut File) -> Result<()> {
        let mut child = suite.spawn().context("failed to start the suite")?;
        let lines = BufReader::new(
            child
                .stdout
                .take()
                .context("failed to capture the suite's output")?,
        )
        .lines();
        for line in lines {
            let line = line?;
            writeln!(log, "{line}")?;
            if let Some(case) = report.read(&line) {
                eprintln!("  {case}");
            }
        }
        child.wait()?;
        Ok(())
    }

    fn command(&self, focus: &str, parallel: u8) -> Command {
        let mut suite = Command::new(self.folder.join("dapr-integration"));
        suite
            .args([
                "-test.v=test2json",
                "-test.timeout=40m",
                "-integration-parallel=true",
            ])
            .args(["-focus", focus])
            .arg(format!("-test.parallel={parallel}"))
            .current_dir(&self.folder)
            .env("HOME", self.folder.join("tmp"))
            .env("TMPDIR", self.folder.join("tmp"))
            .env("DAPR_INTEGRATION_CRD_DIRECTORY", self.folder.join("crds"))
            // With this variable, the suite skips the cases that it considers too slow for GitHub.
            .env_remove("GITHUB_ACTIONS")
            .uid(NOBODY)
            .gid(NOBODY)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        let programs = SERVICES.into_iter().chain(["daprd"]);
        for (name, path) in programs.map(|name| (name.to_uppercase(), self.folder.join(name))) {
            suite.env(format!("DAPR_INTEGRATION_{name}_PATH"), path);
        }
        suite.env("DAPR_INTEGRATION_HELMTEMPLATE_PATH", self.renderer());
        for name in HELPERS {
            suite.env(format!("DAPR_INTEGRATION_{name}_PATH"), "/bin/false");
        }
        suite
    }
}

/// Returns the flag and the pattern that select the test cases for each run of the suite.
fn passes(has_postgres: bool) -> Vec<(&'static str, String)> {
    if has_postgres {
        // The skipped cases include the serial one.
        return vec![("-test.skip", pattern(postgres::skipped()))];
    }
    let serial = pattern([SERIAL_CASE]);
    vec![("-test.skip", serial.clone()), ("-test.run", serial)]
}

/// Returns the pattern with which Go's test flags match exactly these test cases or groups.
fn pattern<'c>(cases: impl IntoIterator<Item = &'c str>) -> String {
    // Go matches each part of a name separately.
    let exactly = |case| format!("^{SUITE}{case}$").replace('/', "$/^");
    let patterns: Vec<_> = cases.into_iter().map(exactly).collect();
    patterns.join("|")
}

/// Copies a directory recursively. File permissions are not preserved.
fn copy_folder(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from).with_context(|| format!("failed to read {}", from.display()))? {
        let entry = entry?;
        let from = entry.path();
        let to = to.join(entry.file_name());
        if from.is_dir() {
            copy_folder(&from, &to)?;
        } else {
            fs::write(to, fs::read(from)?)?;
        }
    }
    Ok(())
}
