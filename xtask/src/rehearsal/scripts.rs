//! Runs the scripts in `packaging/release`, with a local key instead of the workflow's identity.

use std::{
    env,
    ffi::OsString,
    fmt, fs,
    io::{BufRead, BufReader},
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process_group};
use trilby_packaging::files;
use trilby_test_process::output;
use trilby_test_tools::{Progress, Tools, debian};

use super::Registry;
use crate::helpers::COSIGN;

pub(super) const FOLDER: &str = "packaging/release";
/// The list of published references, relative to the working directory.
pub(super) const DIGESTS: &str = "assets/DIGESTS";

/// These flags keep cosign from using Sigstore's public services.
const SIGN_FLAGS: &str = "--yes --key=cosign.key --use-signing-config=false --tlog-upload=false";
const VERIFY_FLAGS: &str = "--key=cosign.pub --insecure-ignore-tlog";
/// The number of images after which a script is killed.
const KILL_AFTER: usize = 3;

/// A script that the workflow runs. The script that creates the GitHub release cannot run here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Assemble,
    Push,
    Sign,
    Tag,
    Verify,
}

/// The working directory and the environment of the scripts.
#[derive(Clone)]
pub(super) struct Scripts {
    source: PathBuf,
    folder: PathBuf,
    path: OsString,
    registry: String,
    checksums: String,
}

// === impl Step ===

impl Step {
    const ALL: [Self; 5] = [
        Self::Assemble,
        Self::Push,
        Self::Sign,
        Self::Tag,
        Self::Verify,
    ];
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.sh", format!("{self:?}").to_lowercase())
    }
}

// === impl Scripts ===

impl Scripts {
    /// Installs the scripts' tools, creates a key pair, and records the artifacts' checksums.
    pub(super) fn new(
        workspace: &Path,
        folder: &Path,
        registry: &Registry,
        tools: &Tools,
    ) -> Result<Self> {
        let packages = [("/usr/bin/skopeo", "skopeo"), ("/usr/bin/jq", "jq")];
        debian::ensure(&packages, Progress)?;
        let programs = [COSIGN.path(workspace)?, tools.path("helm")];
        let folders = programs.iter().filter_map(|program| program.parent());
        let inherited = env::var_os("PATH").unwrap_or_default();
        let folders = folders.map(PathBuf::from);
        let insecure = format!(
            "[[registry]]\nlocation = \"{}\"\ninsecure = true\n",
            registry.address
        );
        files::write(&folder.join(".config/containers/registries.conf"), insecure)?;
        let scripts = Self {
            source: workspace.join(FOLDER),
            folder: folder.to_owned(),
            path: env::join_paths(folders.chain(env::split_paths(&inherited)))?,
            registry: registry.prefix(),
            checksums: String::new(),
        };
        output(scripts.command("cosign").arg("generate-key-pair"))?;
        scripts.with_current_checksums()
    }

    /// Returns scripts that trust the artifacts as they are now.
    pub(super) fn with_current_checksums(&self) -> Result<Self> {
        let mut checksums = self.command(self.source.join("checksums.sh"));
        Ok(Self {
            checksums: output(checksums.arg("artifacts"))?,
            ..self.clone()
        })
    }

    pub(super) fn run(&self, step: Step) -> Result<()> {
        output(&mut self.script(step)).map(drop)
    }

    pub(super) fn run_all(&self) -> Result<()> {
        Step::ALL.into_iter().try_for_each(|step| self.run(step))
    }

    /// Starts the release from the beginning, and kills `last` and its children while it works.
    pub(super) fn run_until_killed_in(&self, last: Step) -> Result<()> {
        let mut earlier = Step::ALL.into_iter().take_while(|step| *step != last);
        earlier.try_for_each(|step| self.run(step))?;
        let mut script = self.script(last);
        script.process_group(0).stdin(Stdio::null());
        let mut child = script.stdout(Stdio::piped()).spawn()?;
        let stdout = child.stdout.take().context("the script has no output")?;
        // Each script prints one line for each image.
        let mut lines = BufReader::new(stdout).lines();
        let is_working = lines.nth(KILL_AFTER - 1).is_some();
        kill_process_group(Pid::from_child(&child), Signal::KILL)?;
        let status = child.wait()?;
        ensure!(
            is_working && status.code().is_none(),
            "{last} exited before it was killed ({status})"
        );
        Ok(())
    }

    /// Returns the images and charts of the last attempt, as `REPOSITORY:TAG@DIGEST`.
    pub(super) fn references(&self) -> Result<Vec<String>> {
        let digests = fs::read_to_string(self.folder.join(DIGESTS))?;
        Ok(digests.lines().map(str::to_owned).collect())
    }

    /// Verifies an image or a chart by its tag, as `docs/guides/verify-release.md` describes.
    pub(super) fn verify_signature(&self, name: &str) -> Result<()> {
        let mut cosign = self.command("cosign");
        output(cosign.args(["verify", name]).args(VERIFY_FLAGS.split(' '))).map(drop)
    }

    /// Verifies the files of the release, as `docs/guides/verify-release.md` describes.
    pub(super) fn verify_assets(&self) -> Result<()> {
        let mut cosign = self.command("cosign");
        cosign.args(["verify-blob", "assets/SHA256SUMS"]);
        cosign.arg("--bundle=assets/SHA256SUMS.sigstore.json");
        output(cosign.args(VERIFY_FLAGS.split(' ')))?;
        let mut sha256sum = Command::new("sha256sum");
        sha256sum.current_dir(self.folder.join("assets"));
        output(sha256sum.args(["--check", "SHA256SUMS"])).map(drop)
    }

    fn script(&self, step: Step) -> Command {
        self.command(self.source.join(step.to_string()))
    }

    fn command(&self, program: impl Into<PathBuf>) -> Command {
        let mut command = Command::new(program.into());
        command
            .current_dir(&self.folder)
            .env("PATH", &self.path)
            .env("REGISTRY", &self.registry)
            .env("CHECKSUMS", &self.checksums)
            .env("SIGN_FLAGS", SIGN_FLAGS)
            .env("VERIFY_FLAGS", VERIFY_FLAGS)
            .env_remove("SUFFIX")
            .env("COSIGN_PASSWORD", "")
            // The tools read this directory's settings instead of the user's credentials.
            .env("HOME", &self.folder);
        command
    }
}
