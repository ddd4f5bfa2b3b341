//! Reads manifests from files, directories and standard input.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use trilby_check_core::{FileLocation, UnreadSource};
use trilby_runtime::chain;

/// Maximum size of a manifest file, in bytes.
const MAX_FILE_BYTES: u64 = 64 << 20;

/// Extensions of the files that are read from a directory.
const EXTENSIONS: [&str; 3] = ["yaml", "yml", "json"];

/// An object from a manifest file, with its location.
pub(crate) type Declared = (FileLocation, Value);

/// The contents of the manifest files.
#[derive(Default)]
pub(crate) struct Manifests {
    pub(crate) objects: Vec<Declared>,
    /// Files or documents that are not valid YAML.
    pub(crate) broken: Vec<UnreadSource>,
}

// === impl Manifests ===

impl Manifests {
    /// Adds a file, or all manifests in a directory tree. Symbolic links to directories are not
    /// followed, which prevents cycles.
    pub(crate) fn read(&mut self, path: &Path) -> Result<()> {
        if path == Path::new("-") {
            self.parse(&read(io::stdin())?, "stdin");
        } else if path.is_dir() {
            let entries = fs::read_dir(path)?.map(|entry| Ok(entry?.path()));
            let mut paths: Vec<PathBuf> = entries.collect::<io::Result<_>>()?;
            paths.sort();
            for path in paths.iter().filter(|path| is_manifest_or_directory(path)) {
                self.read(path)?;
            }
        } else {
            let context = || format!("failed to read {}", path.display());
            let text = File::open(path).map_err(Into::into).and_then(read);
            self.parse(&text.with_context(context)?, &path.display().to_string());
        }
        Ok(())
    }

    fn parse(&mut self, text: &str, file: &str) {
        for (line, from, document) in documents(text) {
            let place = FileLocation {
                file: file.to_owned(),
                line,
            };
            match trilby_config::yaml::from_str(document) {
                Ok(object) => {
                    let items = items(object).into_iter();
                    self.objects.extend(items.map(|item| (place.clone(), item)));
                }
                Err(_) => self.broken.push(broken(file, from, document)),
            }
        }
    }
}

/// Describes the parse error of a document, with line numbers relative to the file. `from` is the
/// line on which the document starts.
fn broken(file: &str, from: usize, document: &str) -> UnreadSource {
    let above = "\n".repeat(from - 1);
    let read = trilby_config::yaml::from_str::<Value>(&(above + document));
    let error = read.err().map_or_else(String::new, |error| chain(&error));
    let is_template = document.contains("{{");
    let hint = if is_template {
        "; to check a Helm chart, run: helm template . | trilby check -f -"
    } else {
        ""
    };
    UnreadSource {
        source: file.to_owned(),
        cause: error + hint,
        not_checked: Vec::new(),
    }
}

/// Returns true if a directory entry is a manifest file or a subdirectory.
fn is_manifest_or_directory(path: &Path) -> bool {
    let extension = path.extension().unwrap_or_default();
    let is_folder = path
        .symlink_metadata()
        .is_ok_and(|metadata| metadata.is_dir());
    is_folder || (path.is_file() && EXTENSIONS.iter().any(|known| extension == *known))
}

fn read(source: impl Read) -> Result<String> {
    let mut text = String::new();
    let read = source.take(MAX_FILE_BYTES + 1).read_to_string(&mut text)?;
    ensure!(
        read as u64 <= MAX_FILE_BYTES,
        "the input is larger than 64 MiB"
    );
    Ok(text)
}

/// Splits a YAML stream into documents. Returns three values for each document: the line number
/// where its content starts, the line number where the document starts, and its text.
fn documents(text: &str) -> Vec<(usize, usize, &str)> {
    let mut found = Vec::new();
    let mut from = (1, 0);
    let mut first = None;
    let mut at = 0;
    for (number, line) in (1..).zip(text.split_inclusive('\n')) {
        if line.trim_end() == "---" || line.starts_with("--- ") {
            found.extend(first.take().map(|first| (first, from.0, &text[from.1..at])));
            from = (number, at);
        } else if !line.trim().is_empty() && !line.starts_with('#') {
            first.get_or_insert(number);
        }
        at += line.len();
    }
    found.extend(first.map(|first| (first, from.0, &text[from.1..])));
    found
}

/// Returns the items of a list, such as the output of `kubectl get -o yaml`, or else the object
/// itself.
fn items(mut object: Value) -> Vec<Value> {
    match object.get_mut("items").map(Value::take) {
        Some(Value::Array(items)) => items,
        _ => vec![object],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tracks_start_lines_of_documents() {
        let text = "# of a chart\n---\n# Source: x\n\na: 1\nb: |\n  ---\n--- \n---\nc: 2\n";
        let found = documents(text);
        let lines: Vec<_> = found
            .iter()
            .map(|&(content, start, _)| (content, start))
            .collect();
        assert_eq!(lines, [(5, 2), (10, 9)]);
        let first: Value = trilby_config::yaml::from_str(found[0].2).unwrap();
        assert_eq!(first["b"], "---\n");
    }
}
