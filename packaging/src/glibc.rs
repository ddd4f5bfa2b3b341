//! Checks that a binary can run with the glibc of the base layer.

use crate::command::output;
use anyhow::{Result, ensure};
use std::path::Path;
use std::process::Command;

/// Major and minor number of a glibc release.
pub(crate) type Version = (u32, u32);

/// Parses the major and minor number from a version such as `2.2.5` or `2.41-12+deb13u5`.
pub(crate) fn parse(text: &str) -> Option<Version> {
    let mut numbers = text.split(['.', '-']).map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

/// Fails if `program` requires a newer glibc than `available`.
pub(crate) fn check(program: &Path, available: Version) -> Result<()> {
    let mut readelf = Command::new("readelf");
    let versions = output(readelf.args(["--version-info", "--wide"]).arg(program))?;
    let required = newest(&versions).unwrap_or_default();
    ensure!(
        required <= available,
        "{} requires glibc {}.{}, but the base layer has glibc {}.{}: build on an older \
         distribution, such as Debian 12",
        program.display(),
        required.0,
        required.1,
        available.0,
        available.1
    );
    Ok(())
}

/// Returns the newest glibc version in the output of `readelf`. Returns `None` for a static binary.
fn newest(versions: &str) -> Option<Version> {
    let words = versions.split_whitespace();
    words
        .filter_map(|word| parse(word.strip_prefix("GLIBC_")?))
        .max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compares_versions_numerically() {
        let versions = "Name: GLIBC_2.9 Name: GLIBC_2.34 Name: GLIBC_ABI_DT_RELR Name: GCC_4.2.0";
        assert_eq!(newest(versions), Some((2, 34)));
        assert_eq!(parse("2.41-12+deb13u5"), Some((2, 41)));
    }

    #[test]
    fn rejects_binary_that_requires_newer_glibc() {
        let program = std::env::current_exe().unwrap();
        check(&program, (3, 0)).unwrap();
        let error = check(&program, (2, 1)).unwrap_err().to_string();
        assert!(error.contains("the base layer has glibc 2.1"), "{error}");
    }
}
