//! Downloads files with curl and verifies them against pinned digests.

use crate::command::output;
use anyhow::{Result, bail, ensure};
use sha2::{Digest, Sha256, Sha512};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// Environment variable with the URL of a mirror. The mirror URL replaces `https://` in each
/// download address.
const MIRROR: &str = "TRILBY_MIRROR";
/// Maximum duration of a whole download, in seconds.
const DEADLINE_SECS: &str = "1800";
/// Time without progress after which a required download fails.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the prefix for download URLs, without a final slash. Append `/HOST/PATH` to get a
/// complete URL.
pub fn site() -> String {
    std::env::var(MIRROR).unwrap_or_else(|_| "https:/".to_owned())
}

/// Downloads `url` to the file `to`. The caller must [`verify`] the file before using it.
///
/// # Errors
/// Fails on an HTTP error, or if the download takes more than 30 minutes. Also fails if the
/// connection attempt or the transfer stalls for `stall_timeout`.
pub fn fetch(url: &str, to: &Path, stall_timeout: Duration) -> Result<()> {
    let seconds = stall_timeout.as_secs().to_string();
    let mut curl = Command::new("curl");
    curl.args(["--fail", "--location", "--silent", "--show-error"]);
    curl.args(["--connect-timeout", &seconds, "--max-time", DEADLINE_SECS]);
    curl.args(["--speed-limit", "1", "--speed-time", &seconds]);
    output(curl.arg("--output").arg(to).arg(url)).map(drop)
}

/// Verifies that a file has the `expected` digest. A digest is `sha256:` or `sha512:`, followed by
/// hex digits.
///
/// # Errors
/// Fails if the file has a different digest. A mismatch can indicate tampering, so callers must
/// return the error instead of trying another source.
pub fn verify(file: &Path, expected: &str) -> Result<()> {
    let content = fs::read(file)?;
    let found = match expected.split_once(':') {
        Some(("sha256", _)) => format!("sha256:{}", hex::encode(Sha256::digest(content))),
        Some(("sha512", _)) => format!("sha512:{}", hex::encode(Sha512::digest(content))),
        _ => bail!("invalid digest {expected}"),
    };
    ensure!(
        found == expected,
        "digest mismatch for {}: got {found}, expected {expected}",
        file.display()
    );
    Ok(())
}
