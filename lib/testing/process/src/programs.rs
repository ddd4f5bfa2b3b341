//! Locates the workspace binaries that a test runs.

use std::{env, path::PathBuf};

/// The environment variable that names the directory of the binaries under test.
pub const PROGRAMS_VARIABLE: &str = "TRILBY_PROGRAMS";

/// Returns the directory of the binaries under test. [`PROGRAMS_VARIABLE`] selects it. By default,
/// a test runs the binaries of its own Cargo profile.
///
/// # Panics
/// Panics if the variable is not set and the caller is not a test that Cargo has built.
#[expect(clippy::expect_used, reason = "only tests call this function")]
pub fn programs_folder() -> PathBuf {
    if let Some(folder) = env::var_os(PROGRAMS_VARIABLE) {
        return folder.into();
    }
    let test = env::current_exe().expect("failed to find the test's executable");
    // Cargo puts a test executable in `build/PACKAGE/HASH/out`, below the directory with the binaries.
    let folder = test.ancestors().nth(5);
    folder
        .expect("the test is not in Cargo's build directory")
        .to_owned()
}

/// Returns the path of a binary in [`programs_folder`].
///
/// # Panics
/// Panics if the binary has not been built.
pub fn program(name: &str) -> PathBuf {
    let program = programs_folder().join(name);
    assert!(
        program.exists(),
        "{} is missing; build it with `cargo build`",
        program.display()
    );
    program
}
