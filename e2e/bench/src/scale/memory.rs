//! Reads the memory of the replicas and of the host from `/proc` (proc(5)).

use std::fs;

use anyhow::{Context, Result, ensure};
use trilby_test_process::usage;

/// The benchmark stops if the host has less available memory than this, in MiB.
const MIN_AVAILABLE: u64 = 1536;
/// The fields of `/proc/PID/status` that [`line`] shows.
const FIELDS: [&str; 4] = ["VmRSS:", "RssAnon:", "RssFile:", "VmHWM:"];

/// Returns one line of text for a process, one for each of its children, and one for their total.
pub(super) fn describe(pid: u32) -> Result<Vec<String>> {
    let mut lines = Vec::new();
    let mut total = [0; FIELDS.len()];
    for pid in usage::family(pid)? {
        let name = fs::read_to_string(format!("/proc/{pid}/comm"))?;
        let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
        let mut own = [0; FIELDS.len()];
        for (index, field) in FIELDS.into_iter().enumerate() {
            own[index] = mebibytes(&status, field)?;
            total[index] += own[index];
        }
        lines.push(line(name.trim(), own));
    }
    if lines.len() > 1 {
        lines.push(line("total", total));
    }
    Ok(lines)
}

/// Fails if the host is about to run out of memory.
pub(super) fn check_available() -> Result<()> {
    let available = mebibytes(&fs::read_to_string("/proc/meminfo")?, "MemAvailable:")?;
    ensure!(
        available >= MIN_AVAILABLE,
        "the host has only {available} MiB of memory left"
    );
    Ok(())
}

fn line(name: &str, [resident, anonymous, file, peak]: [u64; FIELDS.len()]) -> String {
    format!(
        "{name:9} {resident:5} MiB ({anonymous} anonymous, {file} file-backed), peak {peak} MiB"
    )
}

fn mebibytes(text: &str, field: &str) -> Result<u64> {
    let value = text.lines().find_map(|line| line.strip_prefix(field));
    let value = value.and_then(|value| value.trim().strip_suffix(" kB"));
    let value = value.with_context(|| format!("failed to find {field} in /proc"))?;
    Ok(value.parse::<u64>()? / 1024)
}
