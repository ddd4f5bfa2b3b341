//! Adds `sqlite` name resolution to the user's Configuration file. The default name resolver uses
//! multicast traffic, which VPNs and firewalls often drop.
//!
//! The lines are inserted into the text, because serializing the parsed file would lose its
//! comments, anchors and further documents.

use std::{
    char::REPLACEMENT_CHARACTER,
    fs,
    io::{ErrorKind, Write},
    os::unix::fs::{MetadataExt, fchown},
    path::Path,
};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use trilby_files::yaml::{self, Node};

/// The start of a new Configuration.
const HEADER: &str =
    "apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata:\n  name: daprConfig\n";

/// Adds name resolution to `file` unless it has one. If the file cannot be read or safely edited,
/// leaves it unchanged and returns a warning with the lines to add.
pub(super) fn add(file: &Path, database: &Path) -> Result<Option<String>> {
    let setting = json!({"nameResolution": {
        "component": "sqlite",
        "version": "v1",
        "configuration": {"connectionString": database},
    }});
    let lines = trilby_config::yaml::to_string(&setting)?;
    let name = file.display();
    let written = match trilby_files::read(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            let text = insert(HEADER, None, &lines);
            fs::write(file, text).with_context(|| format!("failed to write {name}"))?;
            Ok(())
        }
        Err(error) => Err(error.into()),
        Ok(text) => edit(&text, &lines, &setting)
            .and_then(|edited| edited.map_or(Ok(()), |text| replace(file, &text))),
    };
    Ok(written.err().map(|error| {
        format!(
            "{name} was not changed: {error:#}. For name resolution without multicast, add these \
             lines to its spec:\n{}",
            indent(&lines, "  ", "\n").trim_end()
        )
    }))
}

/// Returns `text` with the `lines` of `setting`, or `None` if it already has name resolution.
fn edit(text: &str, lines: &str, setting: &Value) -> Result<Option<String>> {
    let Some(configuration) = yaml::settings(text).next().transpose()? else {
        ensure!(text.trim().is_empty(), "it contains no Configuration");
        return Ok(Some(insert(HEADER, None, lines)));
    };
    if configuration.get("spec.nameResolution")?.is_some() {
        return Ok(None);
    }
    // Writing the text back would lose the bytes that could not be decoded.
    if let Some(index) = text
        .lines()
        .position(|line| line.contains(REPLACEMENT_CHARACTER))
    {
        bail!("line {} is not valid UTF-8", index + 1);
    }
    let mut entries = configuration.entries()?.iter();
    let spec = entries.find(|entry| entry.key() == "spec");
    let edited = insert(text, spec.map(Node::line), lines);
    let mut expected = configuration.to_json();
    expected["spec"]["nameResolution"] = setting["nameResolution"].clone();
    let found = yaml::settings(&edited).next().and_then(Result::ok);
    ensure!(
        found.is_some_and(|found| found.to_json() == expected),
        "its layout does not allow inserting lines below `spec:`"
    );
    Ok(Some(edited))
}

/// Inserts `lines` below the line of `spec`, which is counted from 1, or appends them as a new
/// `spec`. The caller has to verify the result.
fn insert(text: &str, spec: Option<usize>, lines: &str) -> String {
    let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
    let text = if text.ends_with('\n') {
        text.to_owned()
    } else {
        format!("{text}{newline}")
    };
    let Some(spec) = spec else {
        return format!("{text}spec:{newline}{}", indent(lines, "  ", newline));
    };
    let mut below = text.split_inclusive('\n');
    let above: String = below.by_ref().take(spec - 1).collect();
    let key = below.next().unwrap_or_default().replacen(": {}", ":", 1);
    let below: String = below.collect();
    let is_content = |line: &&str| !line.trim().is_empty() && !line.trim().starts_with('#');
    let next = below.lines().find(is_content).unwrap_or_default();
    let margin = &next[..next.len() - next.trim_start().len()];
    let margin = if margin.is_empty() { "  " } else { margin };
    [above, key, indent(lines, margin, newline), below].concat()
}

fn indent(lines: &str, margin: &str, newline: &str) -> String {
    lines
        .lines()
        .flat_map(|line| [margin, line, newline])
        .collect()
}

/// Replaces a file atomically, so that a full disk cannot truncate it. Keeps its owner and its
/// permissions, and follows a symbolic link.
fn replace(file: &Path, text: &str) -> Result<()> {
    let file = file.canonicalize()?;
    let old = file.metadata()?;
    ensure!(!old.permissions().readonly(), "it is read-only");
    let mut new = NamedTempFile::new_in(file.with_file_name("."))?;
    new.write_all(text.as_bytes())?;
    fchown(&new, Some(old.uid()), Some(old.gid()))?;
    new.as_file().set_permissions(old.permissions())?;
    new.as_file().sync_all()?;
    new.persist(file)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    /// Returns the content of the file afterward, and the warning.
    fn add_to(bytes: &[u8]) -> (Vec<u8>, Option<String>) {
        let file = NamedTempFile::new().unwrap();
        fs::write(&file, bytes).unwrap();
        let warning = add(file.path(), Path::new("/names.db")).unwrap();
        (fs::read(&file).unwrap(), warning)
    }

    #[rstest]
    #[case::empty_file("")]
    #[case::no_spec("kind: Configuration")]
    #[case::empty_spec("kind: Configuration\nspec:")]
    #[case::comments("# no nameResolution\nspec: # a\n# b\n    tracing: {samplingRate: 0.10}\n")]
    #[case::crlf("spec:\r\n  mtls:\r\n    enabled: yes\r\n")]
    #[case::two_documents("---\nspec:\n  a: $A\n---\nspec:\n  b: 1\n")]
    fn adds_the_setting_and_keeps_every_line(#[case] text: &str) {
        let utf16 = format!("\u{feff}{text}");
        let utf16: Vec<_> = utf16.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), &utf16] {
            let (written, warning) = add_to(bytes);
            assert_eq!(warning, None);
            let written = String::from_utf8(written).unwrap();
            let mut lines = written.lines();
            assert!(
                text.lines().all(|old| lines.any(|new| new == old)),
                "{written}"
            );
            let configuration = yaml::settings(&written).next().unwrap().unwrap().to_json();
            assert_eq!(
                configuration["spec"]["nameResolution"]["component"],
                "sqlite"
            );
        }
    }

    #[rstest]
    #[case::latin1(b"spec:\n  # \xe4\n", "line 2 is not valid UTF-8")]
    #[case::utf16_without_bom(b"s\0p\0e\0c\0:\0", "line 1: control characters")]
    #[case::syntax(b"spec:\n  a: b: c\n", "line 2: mapping values")]
    #[case::list(b"spec: [a]\n", "line 1: spec: expected a mapping")]
    #[case::json(br#"{"spec": {"a": 1}}"#, "its layout")]
    fn leaves_other_files_unchanged_and_says_what_to_add(
        #[case] bytes: &[u8],
        #[case] cause: &str,
    ) {
        let (written, warning) = add_to(bytes);
        assert_eq!(written, bytes);
        let warning = warning.unwrap();
        assert!(warning.contains(cause), "{warning}");
        assert!(warning.contains("connectionString: /names.db"), "{warning}");
    }

    #[test]
    fn keeps_a_symbolic_link_and_the_permissions() {
        let folder = tempfile::tempdir().unwrap();
        let [link, file] = ["link", "file"].map(|name| folder.path().join(name));
        fs::write(&file, "spec: {}\n").unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        let mode = file.metadata().unwrap().mode();
        assert_eq!(add(&link, Path::new("/names.db")).unwrap(), None);
        assert!(fs::read_to_string(&file).unwrap().contains("sqlite"));
        assert_eq!(file.metadata().unwrap().mode(), mode);
    }
}
