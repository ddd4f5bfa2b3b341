//! `cargo xtask docs`: builds the documentation site. Also checks spelling, Markdown and links.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Result, ensure};
use clap::Args;
use trilby_test_process::output;

use crate::helpers::{LYCHEE, MARKDOWNLINT, MDBOOK, MERMAID, TYPOS, run_command};

/// The folder of the built site, as set in `docs/book.toml`.
const SITE: &str = "target/docs";
/// A visitor reads about this many words. Code blocks do not count.
const MAX_README_WORDS: usize = 650;

/// The arguments of `cargo xtask docs`.
#[derive(Debug, Args)]
pub(crate) struct Docs {
    /// Serve the site on localhost:3000, and rebuild it when a page changes
    #[arg(long)]
    serve: bool,
}

pub(crate) fn run(workspace: &Path, args: &Docs) -> Result<()> {
    mdbook(workspace, if args.serve { "serve" } else { "build" })
}

/// Checks the spelling of all files, and the style and links of all Markdown files.
pub(crate) fn check(workspace: &Path) -> Result<()> {
    let mut typos = TYPOS.command(workspace)?;
    run_command(
        typos.args(["--config", ".config/typos.toml"]),
        "fix the spelling, or add the word to .config/typos.toml",
    )?;
    readme_length(workspace)?;
    let pages = markdown_files(workspace)?;
    let mut markdownlint = MARKDOWNLINT.command(workspace)?;
    run_command(
        markdownlint
            .args(["--config", ".config/docs.markdownlint.yaml"])
            .args(&pages),
        "fix the Markdown problems listed above",
    )?;
    mdbook(workspace, "build")?;
    links(workspace, &pages)
}

fn readme_length(workspace: &Path) -> Result<()> {
    let text = fs::read_to_string(workspace.join("README.md"))?;
    let outside_code = text.split("```").step_by(2);
    let words = outside_code.flat_map(str::split_whitespace);
    let count = words
        .filter(|word| word.contains(char::is_alphabetic))
        .count();
    ensure!(
        count <= MAX_README_WORDS,
        "README.md has {count} words, but the limit is {MAX_README_WORDS}: move text into docs"
    );
    Ok(())
}

fn mdbook(workspace: &Path, action: &str) -> Result<()> {
    output(MERMAID.command(workspace)?.args(["install", "docs"]))?;
    let mut mdbook = MDBOOK.command(workspace)?;
    mdbook.env(
        "MDBOOK_PREPROCESSOR__MERMAID__COMMAND",
        MERMAID.path(workspace)?,
    );
    run_command(mdbook.args([action, "docs"]), "fix the error above")
}

/// Checks the links and their fragments, both in the Markdown files and on the built site.
///
/// The check does not use the network. Links to this repository and to the documentation site are
/// checked against the local files. Links to other sites are not checked.
fn links(workspace: &Path, pages: &[PathBuf]) -> Result<()> {
    let root = workspace.display();
    let mut lychee = LYCHEE.command(workspace)?;
    lychee.args(["--offline", "--include-fragments", "--no-progress"]);
    for remap in [
        format!(
            "{}/(blob|tree)/main/ file://{root}/",
            env!("CARGO_PKG_REPOSITORY")
        ),
        format!("{}/ file://{root}/{SITE}/", env!("CARGO_PKG_HOMEPAGE")),
    ] {
        lychee.args(["--remap", &remap]);
    }
    // The page for 404 errors has absolute links, and the print page repeats all other pages.
    lychee.args(["--exclude-path", r"(404|print)\.html$"]);
    lychee.args(pages).arg(format!("{SITE}/**/*.html"));
    run_command(&mut lychee, "fix the broken links listed above")
}

/// Returns the Markdown files that git does not ignore.
pub(crate) fn markdown_files(workspace: &Path) -> Result<Vec<PathBuf>> {
    source_files(workspace, "*.md")
}

/// Returns the files that match a pattern, and that git does not ignore.
pub(crate) fn source_files(workspace: &Path, pattern: &str) -> Result<Vec<PathBuf>> {
    let mut git = Command::new("git");
    git.current_dir(workspace);
    git.args([
        "ls-files",
        "--cached",
        "--others",
        "--exclude-standard",
        pattern,
    ]);
    let files = output(&mut git)?;
    let files = files.lines().map(PathBuf::from);
    Ok(files.filter(|file| workspace.join(file).exists()).collect())
}
