use anyhow::{Result, bail};
use std::path::{Path, PathBuf};
use std::process::Command;

/// A program that needs only the C library and the dynamic loader.
const DYNAMIC_PROGRAM: &str = "/bin/true";

/// Returns the shared libraries and the dynamic loader that a binary needs. The list is empty for a
/// static binary.
pub(crate) fn libraries(program: &Path) -> Result<Vec<PathBuf>> {
    let ldd = Command::new("ldd")
        .arg(program)
        .env("LC_ALL", "C")
        .output()?;
    let stdout = String::from_utf8_lossy(&ldd.stdout).into_owned();
    // `ldd` reports a position-independent Go binary as static, although it needs the loader.
    if stdout.trim() == "statically linked" && program != Path::new(DYNAMIC_PROGRAM) {
        return libraries(Path::new(DYNAMIC_PROGRAM));
    }
    if ldd.status.success() {
        return Ok(parse(&stdout));
    }
    let stderr = String::from_utf8_lossy(&ldd.stderr);
    if stderr.contains("not a dynamic executable") {
        return Ok(Vec::new());
    }
    bail!(
        "failed to list the libraries of {}: {stderr}",
        program.display()
    );
}

/// Parses the output of `ldd`. A line has one of three forms: `NAME => PATH (ADDRESS)` for a
/// library, `PATH (ADDRESS)` for the loader, or `statically linked`.
fn parse(list: &str) -> Vec<PathBuf> {
    let path = |line: &str| {
        line.split_whitespace()
            .find(|word| word.starts_with('/'))
            .map(Into::into)
    };
    list.lines().filter_map(path).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_libraries_and_loader_but_skips_vdso() {
        let list = "\tlinux-vdso.so.1 (0x1)\n\tlibc.so.6 => /lib/x/libc.so.6 (0x2)\n\t/lib64/ld.so (0x3)\n";
        assert_eq!(
            parse(list),
            [Path::new("/lib/x/libc.so.6"), Path::new("/lib64/ld.so")]
        );
        assert!(parse("\tstatically linked\n").is_empty());
    }
}
