//! Manifests: files, folders and standard input.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use trilby_check_core::{FileLocation, UnreadSource};
use trilby_runtime::chain;

/// A bigger file is no manifest (bytes).
const LARGEST: u64 = 64 << 20;

/// What a folder is searched for.
const ENDINGS: [&str; 3] = ["yaml", "yml", "json"];

/// An object, and where it is written.
pub(crate) type Declared = (FileLocation, Value);

/// What files say.
#[derive(Default)]
pub(crate) struct Manifests {
    pub(crate) objects: Vec<Declared>,
    /// Files, or parts of them, that are no YAML.
    pub(crate) broken: Vec<UnreadSource>,
}

// === impl Manifests ===

impl Manifests {
    /// Adds a file, or all files of a folder. Links to folders are not followed, so there is an end.
    pub(crate) fn read(&mut self, path: &Path) -> Result<()> {
        if path == Path::new("-") {
            self.parse(&read(io::stdin())?, "stdin");
        } else if path.is_dir() {
            let entries = fs::read_dir(path)?.map(|entry| Ok(entry?.path()));
            let mut paths: Vec<PathBuf> = entries.collect::<io::Result<_>>()?;
            paths.sort();
            for path in paths.iter().filter(|path| is_wanted(path)) {
                self.read(path)?;
            }
        } else {
            let named = || format!("read {}", path.display());
            let text = File::open(path).map_err(Into::into).and_then(read);
            self.parse(&text.with_context(named)?, &path.display().to_string());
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
                    self.objects.extend(items.map(|it| (place.clone(), it)));
                }
                Err(_) => self.broken.push(broken(file, from, document)),
            }
        }
    }
}

/// What is wrong with a document, in lines of its file: `from` is its first.
fn broken(file: &str, from: usize, document: &str) -> UnreadSource {
    let above = "\n".repeat(from - 1);
    let read = trilby_config::yaml::from_str::<Value>(&(above + document));
    let error = read.err().map_or_else(String::new, |error| chain(&error));
    let is_template = document.contains("{{");
    let hint = if is_template {
        "; for a chart: helm template . | trilby check -f -"
    } else {
        ""
    };
    UnreadSource {
        source: file.to_owned(),
        cause: error + hint,
        not_checked: Vec::new(),
    }
}

/// Whether a folder's entry is a manifest, or a folder.
fn is_wanted(path: &Path) -> bool {
    let ending = path.extension().unwrap_or_default();
    let is_folder = path.symlink_metadata().is_ok_and(|it| it.is_dir());
    is_folder || (path.is_file() && ENDINGS.iter().any(|it| ending == *it))
}

fn read(source: impl Read) -> Result<String> {
    let mut text = String::new();
    let read = source.take(LARGEST + 1).read_to_string(&mut text)?;
    ensure!(read as u64 <= LARGEST, "it is larger than 64 MiB");
    Ok(text)
}

/// The documents of a YAML stream, each with the line of its first content, and its own first line.
fn documents(text: &str) -> Vec<(usize, usize, &str)> {
    let (mut found, mut from, mut first, mut at) = (Vec::new(), (1, 0), None, 0);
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

/// Lists are taken apart, as `kubectl get -o yaml` writes them.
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
    fn documents_know_where_they_begin() {
        let text = "# of a chart\n---\n# Source: x\n\na: 1\nb: |\n  ---\n--- \n---\nc: 2\n";
        let found = documents(text);
        let lines: Vec<_> = found.iter().map(|it| (it.0, it.1)).collect();
        assert_eq!(lines, [(5, 2), (10, 9)]);
        let first: Value = trilby_config::yaml::from_str(found[0].2).unwrap();
        assert_eq!(first["b"], "---\n");
    }
}
