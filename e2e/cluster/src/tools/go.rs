//! Builds from source. All modules are downloaded at once, for that takes as long as to compile
//! them; but one build at a time has the processors.

use super::build::{Build, Program};
use crate::command::{followed, output};
use crate::module::DaprModule;
use crate::parallel;
use crate::paths::Paths;
use crate::progress::Progress;
use anyhow::{Context, Result};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Mutex;

/// Builds the programs that are missing or of another version.
pub(super) fn ensure(
    builds: impl Iterator<Item = &'static Build>,
    paths: &Paths,
    progress: Progress,
) -> Result<()> {
    let turn = Mutex::new(());
    let orders = builds.filter_map(|build| Order::new(build, paths));
    parallel::try_for_each(orders, |order| {
        let packages = order.download(progress)?;
        let _turn = turn.lock();
        order.build(packages, progress)
    })
}

/// What is lacking of a build.
struct Order<'a> {
    build: &'static Build,
    programs: Vec<Program>,
    paths: &'a Paths,
    /// For people: the program, or the module if there are several.
    name: &'static str,
}

// === impl Order ===

impl<'a> Order<'a> {
    fn new(build: &'static Build, paths: &'a Paths) -> Option<Self> {
        let programs = build.lacking(paths);
        let name = match *programs {
            [] => return None,
            [one] => one.name,
            _ => build.module,
        };
        Some(Self {
            build,
            programs,
            paths,
            name,
        })
    }

    /// Brings the sources, and counts the packages that they are made of.
    fn download(&self, progress: Progress) -> Result<usize> {
        progress.step(&format!("download the source of {}", self.name), || {
            if !self.build.components.is_empty() {
                let module = DaprModule::find(&self.paths.source(""))?;
                module.copy(&self.folder(), self.build.components)?;
            }
            let mut list = self.go("list")?;
            // What `go test` calls `-c`, for it only compiles.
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
            followed(&mut go, |_| {
                done += 1;
                count.set(done, packages);
            })
        })?;
        if let [_, ..] = self.build.components {
            let (name, components) = (self.name, self.build.components.join(" "));
            progress.note(&format!("{name} has no components but these: {components}"));
        }
        self.programs
            .iter()
            .try_for_each(|it| it.record(self.paths))
    }

    fn packages(&self) -> impl Iterator<Item = &'static str> {
        self.programs.iter().map(|program| program.package)
    }

    /// The module's folder, or that of the copy of Dapr's which lacks the other components.
    fn folder(&self) -> PathBuf {
        match self.build.components {
            [] => self.build.folder(self.paths),
            _ => self.paths.source(".cache/dapr"),
        }
    }

    /// A file for one program, a folder for several, which the last separator says.
    fn target(&self) -> PathBuf {
        let first = self
            .programs
            .first()
            .map(|program| program.file(self.paths));
        let file = first.unwrap_or_default();
        match &*self.programs {
            [_] => file,
            _ => file.with_file_name(""),
        }
    }

    fn go(&self, verb: &str) -> Result<Command> {
        let mut go = Command::new(program()?);
        go.current_dir(self.folder()).arg(verb);
        go.env("CGO_ENABLED", "0").env_remove("GOFLAGS");
        Ok(go)
    }
}

/// Where Go is: on the path, or where its own installer puts it.
fn program() -> Result<&'static str> {
    ["go", "/usr/local/go/bin/go", "/usr/lib/go/bin/go"]
        .into_iter()
        .find(|go| output(Command::new(go).arg("version")).is_ok())
        .context(
            "Go is needed to build the cluster's parts and was not found: \
             install Go 1.26 or newer and put it on the PATH",
        )
}
