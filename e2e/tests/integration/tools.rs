//! Locates the third-party programs that tests run.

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
