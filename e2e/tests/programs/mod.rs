//! The programs that tests run.

use std::path::{Path, PathBuf};

use trilby_cluster::{Group, Progress, Tools};

/// A program of others, made before the tests or now.
pub(crate) fn tool(group: Group, name: &str) -> PathBuf {
    tools(&[group]).path(name)
}

/// The same for several.
pub(crate) fn tools(groups: &[Group]) -> Tools {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let workspace = workspace.canonicalize().unwrap();
    Tools::ensure(&workspace, groups, Progress).unwrap()
}

/// A program of the workspace, built beside this test.
pub(crate) fn program(name: &str) -> PathBuf {
    let test = std::env::current_exe().unwrap();
    let program = test.parent().and_then(|folder| folder.parent());
    let program = program.map(|folder| folder.join(name)).unwrap();
    assert!(
        program.exists(),
        "{name} is missing: `cargo xtask images` builds it"
    );
    program
}
