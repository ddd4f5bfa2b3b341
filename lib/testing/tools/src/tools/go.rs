//! Builds binaries from Go source. Downloading takes as long as compiling, so all modules are
//! downloaded concurrently. Only one build compiles at a time.

use super::build::{Build, Program};
use crate::checkout::Checkout;
use crate::toolchain::go_command;
use anyhow::Result;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Mutex;
use trilby_packaging::command::{output, stream_stderr};
use trilby_packaging::progress::Progress;
use trilby_test_process::parallel;

/// Builds the binaries that are missing or outdated.
pub(super) fn ensure(
    builds: impl Iterator<Item = &'static Build>,
    checkout: &Checkout,
    progress: Progress,
) -> Result<()> {
    let compiling = Mutex::new(());
    let builds = builds.filter_map(|build| PendingBuild::new(build, checkout));
    parallel::try_for_each(builds, |pending| {
        let packages = pending.download(progress)?;
        let _guard = compiling.lock();
        pending.build(packages, progress)
    })
}

/// The binaries of a [`Build`] that still have to be built.
struct PendingBuild<'a> {
    build: &'static Build,
    programs: Vec<Program>,
    checkout: &'a Checkout,
    /// Name shown in progress output. It is the binary's name, or the module's name if there are
    /// several binaries.
    name: &'static str,
}

// === impl PendingBuild ===

impl<'a> PendingBuild<'a> {
    fn new(build: &'static Build, checkout: &'a Checkout) -> Option<Self> {
        let programs = build.outdated(checkout);
        let name = match *programs {
            [] => return None,
            [one] => one.name,
            _ => build.module,
        };
        Some(Self {
            build,
            programs,
            checkout,
            name,
        })
    }

    /// Downloads the sources and returns the number of Go packages to compile.
    fn download(&self, progress: Progress) -> Result<usize> {
        progress.step(&format!("download the source of {}", self.name), || {
            if let Some(release) = self.build.copy_of {
                let module = release.module(self.checkout.root())?;
                module.copy(&self.folder(), self.build.components)?;
            }
            let mut list = self.go("list")?;
            // `go list` needs `-test` where `go test` takes `-c` (compile only).
            let flags = self.build.flags.iter();
            list.arg("-deps");
            list.args(flags.map(|flag| if *flag == "-c" { "-test" } else { flag }));
            Ok(output(list.args(self.packages()))?.lines().count())
        })
    }

    fn build(&self, packages: usize, progress: Progress) -> Result<()> {
        let testing = self.build.flags.contains(&"-c");
        let mut go = self.go(if testing { "test" } else { "build" })?;
        go.args(self.build.flags);
        go.args(["-v", "-trimpath", "-buildvcs=false", "-o"]);
        go.arg(self.target()).args(self.packages());
        progress.counted(&format!("build {}", self.name), |count| {
            let mut done = 0;
            stream_stderr(&mut go, |_| {
                done += 1;
                count.set(done, packages);
            })
        })?;
        if let [_, ..] = self.build.components {
            let name = self.name;
            let components = self.build.components.join(" ");
            progress.note(&format!(
                "{name} was built with only these components: {components}"
            ));
        }
        for program in &self.programs {
            // `go test` appends this extension if it chooses the file names.
            let file = program.file(self.checkout);
            if testing && self.programs.len() > 1 {
                fs::rename(file.with_extension("test"), file)?;
            }
            program.record(self.checkout)?;
        }
        Ok(())
    }

    fn packages(&self) -> impl Iterator<Item = &'static str> {
        self.programs.iter().map(|program| program.package)
    }

    /// Returns the directory to build in. This is either the module's directory, or a copy of
    /// Dapr's source without the unused components. Each build has its own copy, because builds with
    /// different components can run concurrently.
    fn folder(&self) -> PathBuf {
        match (self.build.copy_of, self.programs.first()) {
            (Some(_), Some(first)) => {
                let copies = self.checkout.source(".cache/dapr");
                copies.join(first.name.replace('/', "-"))
            }
            _ => self.build.folder(self.checkout),
        }
    }

    /// Returns the output path: a file for one binary, or a directory (with a trailing slash) for
    /// several.
    fn target(&self) -> PathBuf {
        let first = self
            .programs
            .first()
            .map(|program| program.file(self.checkout));
        let file = first.unwrap_or_default();
        match &*self.programs {
            [_] => file,
            _ => file.with_file_name(""),
        }
    }

    fn go(&self, verb: &str) -> Result<Command> {
        let mut go = go_command(self.checkout.root())?;
        go.envs(self.build.architecture.map(|name| ("GOARCH", name)));
        go.current_dir(self.folder()).arg(verb);
        go.env("CGO_ENABLED", "0").env_remove("GOFLAGS");
        Ok(go)
    }
}
