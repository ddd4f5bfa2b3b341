//! Checks the files in languages other than Rust with their usual linters.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Result;
use trilby_test_tools::{Progress, go_command, python, runtimes};

use crate::{
    docs::source_files,
    helpers::{npm_installer, run_command},
};

/// The files that are not checked. A list works in a shallow clone, which has no older commit.
const EXEMPT: &str = include_str!("../../lint/exempt.txt");
const ESLINT: [&str; 3] = ["eslint@10.17.0", "@eslint/js@10.0.1", "globals@17.16.0"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Language {
    Python,
    JavaScript,
    Shell,
    Go,
    Java,
}

/// Runs the linters of each language, even if one fails. Installs only those that have a file to check.
pub(super) fn check(workspace: &Path) -> Result<()> {
    let mut files = source_files(workspace, "*")?;
    files.retain(|file| !EXEMPT.lines().any(|exempt| Path::new(exempt) == file));
    let scripts = files.into_iter().filter_map(|file| {
        let text = fs::read_to_string(workspace.join(&file)).unwrap_or_default();
        Some((Language::of(&file, &text)?, file))
    });
    let scripts: Vec<_> = scripts.collect();
    let results = Language::ALL.map(|language| {
        let own = scripts.iter().filter(|(found, _)| *found == language);
        let files: Vec<_> = own.map(|(_, file)| file.as_path()).collect();
        match language {
            _ if files.is_empty() => Ok(()),
            Language::Python => check_python(workspace, &files),
            Language::JavaScript => check_javascript(workspace, &files),
            Language::Shell => check_shell(workspace, &files),
            Language::Go => check_go(workspace, &files),
            Language::Java => check_java(workspace, &files),
        }
    });
    results.into_iter().collect()
}

fn check_python(workspace: &Path, files: &[&Path]) -> Result<()> {
    let ruff = |args: &[&str], remedy| {
        let mut ruff = from_pypi(workspace, "ruff")?;
        run_command(ruff.args(args).arg("--no-cache").args(files), remedy)
    };
    let mut results = vec![
        ruff(&["check"], "fix the findings of Ruff above"),
        ruff(&["format", "--diff"], "apply the changes above"),
    ];
    // One run would refuse two programs that are both named `main.py`.
    for file in files {
        let mut mypy = from_pypi(workspace, "mypy")?;
        mypy.args(["--check-untyped-defs", "--cache-dir=.cache/helpers/mypy"]);
        // The packages of the apps are not installed, and an imported file may be exempt.
        mypy.args(["--ignore-missing-imports", "--follow-imports=silent"]);
        results.push(run_command(mypy.arg(file), "fix the type errors above"));
    }
    results.into_iter().collect()
}

fn check_shell(workspace: &Path, files: &[&Path]) -> Result<()> {
    let mut shellcheck = from_pypi(workspace, "shellcheck")?;
    shellcheck.args(["--external-sources", "--source-path=SCRIPTDIR"]);
    run_command(
        shellcheck.args(files),
        "fix the findings of ShellCheck above",
    )
}

fn check_javascript(workspace: &Path, files: &[&Path]) -> Result<()> {
    let root = install_eslint(workspace)?;
    let mut eslint = Command::new(root.join("bin/eslint"));
    eslint.current_dir(workspace);
    eslint.env("NODE_PATH", root.join("lib/node_modules"));
    eslint.args(["--config=xtask/lint/eslint.config.cjs", "--max-warnings=0"]);
    run_command(eslint.args(files), "fix the findings of ESLint above")
}

fn check_go(workspace: &Path, files: &[&Path]) -> Result<()> {
    for module in projects(workspace, files, "go.mod") {
        let mut go = go_command(workspace)?;
        // The module may need a newer toolchain than the pinned one.
        go.env("GOTOOLCHAIN", "auto").current_dir(module);
        run_command(
            go.args(["vet", "./..."]),
            "fix the findings of go vet above",
        )?;
    }
    Ok(())
}

/// Each project turns on the compiler's lints, and fails on a warning.
fn check_java(workspace: &Path, files: &[&Path]) -> Result<()> {
    runtimes::check_java()?;
    for project in projects(workspace, files, "pom.xml") {
        let mut maven = Command::new("mvn");
        maven.current_dir(project).args(["--quiet", "compile"]);
        run_command(&mut maven, "fix the findings of javac above")?;
    }
    Ok(())
}

/// Returns the nearest directory above each file that contains `manifest`.
fn projects(workspace: &Path, files: &[&Path], manifest: &str) -> BTreeSet<PathBuf> {
    let project = |file: &&Path| {
        let mut folders = file.ancestors().map(|folder| workspace.join(folder));
        folders.find(|folder| folder.join(manifest).is_file())
    };
    files.iter().filter_map(project).collect()
}

fn install_eslint(workspace: &Path) -> Result<PathBuf> {
    let root = workspace.join(".cache/helpers").join(ESLINT[0]);
    if !root.join("bin/eslint").is_file() {
        Progress.step("install eslint", || {
            fs::create_dir_all(&root)?;
            trilby_test_process::output(&mut npm_installer(&root, &ESLINT)?)
        })?;
    }
    Ok(root)
}

fn from_pypi(workspace: &Path, program: &str) -> Result<Command> {
    let python = python::ensure(workspace, "lint", "xtask/lint/requirements.txt")?;
    let mut command = Command::new(python.with_file_name(program));
    command.current_dir(workspace);
    Ok(command)
}

// === impl Language ===

impl Language {
    const ALL: [Self; 5] = [
        Self::Python,
        Self::JavaScript,
        Self::Shell,
        Self::Go,
        Self::Java,
    ];

    /// Recognizes a script by its extension, or else by the interpreter in its first line. Minified
    /// files come from other projects.
    fn of(file: &Path, text: &str) -> Option<Self> {
        if file.to_string_lossy().ends_with(".min.js") {
            return None;
        }
        let named = |name: &str| match name {
            "py" | "python" | "python3" => Some(Self::Python),
            "js" | "cjs" | "mjs" | "node" => Some(Self::JavaScript),
            "sh" | "bash" => Some(Self::Shell),
            "go" => Some(Self::Go),
            "java" => Some(Self::Java),
            _ => None,
        };
        if let Some(extension) = file.extension() {
            return named(extension.to_str()?);
        }
        let interpreter = text.lines().next()?.strip_prefix("#!")?;
        interpreter.split(['/', ' ']).find_map(named)
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("app/main.py", "", Some(Language::Python))]
    #[case("app/main.mjs", "", Some(Language::JavaScript))]
    #[case("bin/run", "#!/usr/bin/env bash\n", Some(Language::Shell))]
    #[case("bin/run", "#!/bin/sh -e\n", Some(Language::Shell))]
    #[case("debian/rules", "#!/usr/bin/make -f\n", None)]
    #[case("assets/htmx.min.js", "", None)]
    #[case("LICENSE", "run sh\n", None)]
    fn recognizes_scripts(
        #[case] file: &str,
        #[case] text: &str,
        #[case] expected: Option<Language>,
    ) {
        assert_eq!(Language::of(file.as_ref(), text), expected);
    }
}
