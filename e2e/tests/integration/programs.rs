//! Locates the executables that tests run.

use std::path::{Path, PathBuf};

use trilby_test_tools::{Group, Progress, Tools};

/// Returns the path of a third-party tool. `group` is the set of tools that includes this tool. The
/// group is installed first if necessary.
pub(crate) fn tool(group: Group, name: &str) -> PathBuf {
    tools(&[group]).path(name)
}

/// Installs these groups of third-party tools if necessary, and returns their locations.
pub(crate) fn tools(groups: &[Group]) -> Tools {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let workspace = workspace.canonicalize().unwrap();
    Tools::ensure(&workspace, groups, Progress).unwrap()
}

/// Returns the path of a workspace binary that was built with the same profile as this test.
pub(crate) fn program(name: &str) -> PathBuf {
    let test = std::env::current_exe().unwrap();
    let program = test.parent().and_then(|folder| folder.parent());
    let program = program.map(|folder| folder.join(name)).unwrap();
    assert!(
        program.exists(),
        "{name} is missing; build it with `cargo build`"
    );
    program
}
