//! Reads the resource usage of a process and its children from `/proc` (proc(5)), and the disk
//! usage of a directory.

use std::{fs, os::unix::fs::MetadataExt, path::Path, time::Duration};

use anyhow::{Context, Result};

/// Memory usage of a process, in KiB.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Memory {
    /// Resident memory (`VmRSS`), including shared file pages.
    pub resident: u64,
    /// Resident memory that is neither shared nor backed by a file (`RssAnon`).
    pub anonymous: u64,
}

/// Returns the memory of a process and its children. Shared pages count once for each process.
///
/// # Errors
/// Fails if one of the processes has exited.
pub fn memory(pid: u32) -> Result<Memory> {
    let mut sum = Memory::default();
    for pid in family(pid)? {
        let status = read(pid, "status")?;
        let memory = parse_status(&status);
        let memory =
            memory.with_context(|| format!("failed to parse the memory usage of process {pid}"))?;
        sum.resident += memory.resident;
        sum.anonymous += memory.anonymous;
    }
    Ok(sum)
}

/// Returns the proportional set size (PSS) of one process, in KiB. A page that several processes
/// share counts as an equal part for each.
///
/// # Errors
/// Fails if the process has exited.
pub fn proportional_memory(pid: u32) -> Result<u64> {
    parse_kib(&read(pid, "smaps_rollup")?, "Pss:")
        .with_context(|| format!("failed to parse the PSS of process {pid}"))
}

/// Returns the sum of the peak resident memory (`VmHWM`) of a process and its children, in KiB.
///
/// # Errors
/// Fails if one of the processes has exited.
pub fn peak_memory(pid: u32) -> Result<u64> {
    let peak = |pid| {
        parse_kib(&read(pid, "status")?, "VmHWM:")
            .with_context(|| format!("failed to parse the peak memory of process {pid}"))
    };
    family(pid)?.into_iter().map(peak).sum()
}

/// Returns the total CPU time of a process and its children, including exited threads. The
/// resolution is one clock tick.
///
/// # Errors
/// Fails if the process or one of its children has exited.
pub fn cpu(pid: u32) -> Result<Duration> {
    family(pid)?.into_iter().map(cpu_without_children).sum()
}

/// Like [`cpu`], but does not count child processes.
///
/// # Errors
/// Fails if the process has exited.
pub fn cpu_without_children(pid: u32) -> Result<Duration> {
    let ticks = parse_stat(&read(pid, "stat")?)
        .with_context(|| format!("failed to parse the CPU time of process {pid}"))?;
    let per_second = rustix::param::clock_ticks_per_second();
    Ok(Duration::from_millis(ticks * 1000 / per_second))
}

/// Returns the ID of a process, followed by the IDs of its children. The kernel lists each child
/// under the thread that started that child.
///
/// # Errors
/// Fails if the process has exited.
pub fn family(pid: u32) -> Result<Vec<u32>> {
    let mut family = vec![pid];
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        // The thread may have exited in the meantime.
        let children = fs::read_to_string(thread?.path().join("children")).unwrap_or_default();
        for child in children.split_whitespace() {
            family.push(child.parse()?);
        }
    }
    Ok(family)
}

/// Returns the disk space allocated under `path`, in bytes. Skips files that are deleted while the
/// directory is being scanned.
pub fn disk(path: &Path) -> u64 {
    let own = fs::metadata(path).map_or(0, |metadata| metadata.blocks() * 512);
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    own + entries.map(|entry| disk(&entry.path())).sum::<u64>()
}

fn read(pid: u32, file: &str) -> Result<String> {
    let path = format!("/proc/{pid}/{file}");
    fs::read_to_string(&path).with_context(|| format!("failed to read {path}"))
}

fn parse_status(status: &str) -> Option<Memory> {
    Some(Memory {
        resident: parse_kib(status, "VmRSS:")?,
        anonymous: parse_kib(status, "RssAnon:")?,
    })
}

fn parse_kib(status: &str, name: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    line.trim().strip_suffix(" kB")?.parse().ok()
}

/// Returns the sum of user and system time, in clock ticks (fields 14 and 15 of `/proc/PID/stat`).
/// Parsing starts after the command name, because that name can contain any character.
fn parse_stat(stat: &str) -> Option<u64> {
    let mut fields = stat.rsplit_once(") ")?.1.split(' ').skip(11);
    let user: u64 = fields.next()?.parse().ok()?;
    let system: u64 = fields.next()?.parse().ok()?;
    Some(user + system)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::Process;

    #[test]
    fn parses_memory_from_status() {
        let status = "Name:\tx\nVmRSS:\t    2228 kB\nRssAnon:\t     156 kB\n";
        let memory = Memory {
            resident: 2228,
            anonymous: 156,
        };
        assert_eq!(parse_status(status), Some(memory));
        assert_eq!(parse_status("Name:\tx\n"), None);
    }

    #[test]
    fn parses_stat_with_parenthesis_in_command_name() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194304 100 0 0 0 30 12 0 0 20 0 1 0 99";
        assert_eq!(parse_stat(stat), Some(42));
    }

    #[test]
    fn reads_usage_of_current_process() {
        let memory = memory(std::process::id()).unwrap();
        assert!(memory.resident > memory.anonymous && memory.anonymous > 0);
        assert!(peak_memory(std::process::id()).unwrap() > memory.anonymous);
        cpu(std::process::id()).unwrap();
    }

    #[test]
    fn family_includes_child_processes() {
        let child = Process::spawn(Command::new("sleep").arg("60")).unwrap();
        let family = family(std::process::id()).unwrap();
        assert!(family.contains(&child.pid()), "{family:?}");
    }
}
