//! Reads manifests from files, directories and standard input.

use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::{Context, Result};
use serde_json::Value;
use trilby_check_core::{FactSource, FileLocation, UnreadSource};
use trilby_files::yaml::{self, Manifest};

/// The API groups of which the checks know every kind.
const OWN_GROUPS: [&str; 2] = ["dapr.io", "trilby.dev"];

/// Extensions of the files that are read from a directory.
const EXTENSIONS: [&str; 3] = ["yaml", "yml", "json"];

/// An object from a manifest file, with its location.
pub(crate) type Declared = (FileLocation, Value);

/// The contents of the manifest files.
#[derive(Default)]
pub(crate) struct Manifests {
    pub(crate) objects: Vec<Declared>,
    /// Documents that kubectl cannot apply, because of their syntax or their kind.
    pub(crate) broken: Vec<UnreadSource>,
}

// === impl Manifests ===

impl Manifests {
    /// Adds a file, or all manifests in a directory tree. Symbolic links to directories are not
    /// followed, which prevents cycles.
    pub(crate) fn read(&mut self, path: &Path) -> Result<()> {
        if path == Path::new("-") {
            let text = trilby_files::read_from(io::stdin());
            self.parse(&text.context("failed to read stdin")?, "stdin");
        } else if path.is_dir() {
            let entries = fs::read_dir(path)?.map(|entry| Ok(entry?.path()));
            let mut paths: Vec<PathBuf> = entries.collect::<io::Result<_>>()?;
            paths.sort();
            for path in paths.iter().filter(|path| is_manifest_or_directory(path)) {
                self.read(path)?;
            }
        } else {
            let context = || format!("failed to read {}", path.display());
            let text = trilby_files::read(path);
            self.parse(&text.with_context(context)?, &path.display().to_string());
        }
        Ok(())
    }

    fn parse(&mut self, text: &str, file: &str) {
        let hint = if text.contains("{{") {
            "; to check a Helm chart, run: helm template . | trilby check -f -"
        } else {
            ""
        };
        for document in yaml::manifests(text) {
            match document {
                Ok(manifest) => self.add(manifest, file),
                Err(error) => self.reject(file, format!("{error}{hint}")),
            }
        }
    }

    fn add(&mut self, Manifest { line, value }: Manifest, file: &str) {
        for object in items(value) {
            if let Some(cause) = unknown_kind(&object) {
                self.reject(file, format!("line {line}: {cause}"));
            } else {
                let file = file.to_owned();
                self.objects.push((FileLocation { file, line }, object));
            }
        }
    }

    fn reject(&mut self, file: &str, cause: String) {
        self.broken.push(UnreadSource {
            source: file.to_owned(),
            cause,
            not_checked: Vec::new(),
        });
    }
}

/// Describes the mistake if the API group of Dapr or Trilby does not have the object's kind. No
/// check would look at such an object.
fn unknown_kind(object: &Value) -> Option<String> {
    let (group, _) = object["apiVersion"].as_str()?.split_once('/')?;
    if !OWN_GROUPS.contains(&group) {
        return None;
    }
    let kind = object["kind"].as_str().unwrap_or_default();
    let types = FactSource::all().map(FactSource::resource_type);
    let types = types.filter(|known| known.group == group);
    let kinds: Vec<_> = types.map(|known| known.kind).collect();
    if kinds.contains(&kind.strip_suffix("List").unwrap_or(kind)) {
        return None;
    }
    let remedy = match kinds.iter().find(|known| known.eq_ignore_ascii_case(kind)) {
        Some(known) => format!("did you mean {known}?"),
        None => format!("use one of {}", kinds.join(", ")),
    };
    Some(format!(
        "{group} has no kind {kind:?}, so the API server rejects the object; {remedy}"
    ))
}

/// Returns true if a directory entry is a manifest file or a subdirectory.
fn is_manifest_or_directory(path: &Path) -> bool {
    let extension = path.extension().unwrap_or_default();
    let is_folder = path
        .symlink_metadata()
        .is_ok_and(|metadata| metadata.is_dir());
    is_folder || (path.is_file() && EXTENSIONS.iter().any(|known| extension == *known))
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

    fn parse(text: &str) -> Manifests {
        let mut manifests = Manifests::default();
        manifests.parse(text, "file");
        manifests
    }

    #[test]
    fn tracks_start_lines_of_documents() {
        let text = "# of a chart\n---\n# Source: x\n\na: 1\nb: |\n  ---\n--- \n---\nc: 2\n";
        let objects = parse(text).objects;
        let lines: Vec<_> = objects.iter().map(|(place, _)| place.line).collect();
        assert_eq!(lines, [5, 10]);
        assert_eq!(objects[0].1["b"], "---\n");
    }

    #[test]
    fn reports_unknown_kinds_only_in_the_groups_of_dapr_and_trilby() {
        let manifests = parse(
            "{apiVersion: dapr.io/v1alpha1, kind: component}\n---\n\
             {apiVersion: trilby.dev/v1alpha1, kind: Key}\n---\n\
             {apiVersion: dapr.io/v1alpha1, kind: MCPServer}\n---\n\
             {apiVersion: example.com/v1, kind: component}",
        );
        assert_eq!(manifests.objects.len(), 2);
        let [case, other] = [0, 1].map(|index| &manifests.broken[index].cause);
        assert!(case.starts_with("line 1: ") && case.ends_with("did you mean Component?"));
        assert!(other.starts_with("line 3: ") && other.contains("ApiKey"));
    }
}
