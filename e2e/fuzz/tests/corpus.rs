//! Replays the seed and regression inputs through the fuzz targets.

#![expect(clippy::unwrap_used, reason = "tests fail by panicking")]

use std::{
    fs, panic,
    path::{Path, PathBuf},
};

fn entries(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap();
    let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

fn corpus() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus")
}

/// Checks that the corpus has exactly one directory per target. `cargo xtask fuzz` takes the target
/// names from these directories.
#[test]
fn targets_match_corpus_directories() {
    let expected = trilby_fuzz::TARGETS.map(|(name, _)| corpus().join(name));
    assert_eq!(entries(&corpus()), expected);
}

#[test]
fn invariants_hold_for_all_inputs() {
    let mut failed = Vec::new();
    for (name, target) in trilby_fuzz::TARGETS {
        for path in entries(&corpus().join(name)) {
            // Identifies the input if it hangs or overflows the stack.
            println!("replaying {}", path.display());
            let input = fs::read(&path).unwrap();
            if panic::catch_unwind(|| target(&input)).is_err() {
                failed.push(path);
            }
        }
    }
    assert!(failed.is_empty(), "these inputs failed: {failed:#?}");
}
