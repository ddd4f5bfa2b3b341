//! What a process uses with those that it started, as the kernel tells it (proc(5)).

use std::{fs, time::Duration};

use anyhow::{Context, Result};

/// Memory of a process, in KiB.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Memory {
    /// `VmRSS`: everything that is in memory, shared file pages too.
    pub resident: u64,
    /// `RssAnon`: what no other process shares and no file backs.
    pub anonymous: u64,
}

/// Returns the memory of a process and its children. Shared pages count once for each process.
///
/// # Errors
/// If one of the processes has exited.
pub fn memory(pid: u32) -> Result<Memory> {
    let mut sum = Memory::default();
    for pid in family(pid)? {
        let status = read(pid, "status")?;
        let memory = parse_status(&status);
        let memory = memory.with_context(|| format!("the memory of process {pid}"))?;
        sum.resident += memory.resident;
        sum.anonymous += memory.anonymous;
    }
    Ok(sum)
}

/// Time on a processor since the start, of all threads, ended ones too; exact to a clock tick.
///
/// # Errors
/// If the process or one of its children has exited.
pub fn cpu(pid: u32) -> Result<Duration> {
    let mut ticks = 0;
    for pid in family(pid)? {
        let stat = read(pid, "stat")?;
        ticks += parse_stat(&stat).with_context(|| format!("the CPU time of process {pid}"))?;
    }
    let per_second = rustix::param::clock_ticks_per_second();
    Ok(Duration::from_millis(ticks * 1000 / per_second))
}

/// Returns the ID of a process, followed by the IDs of its children. The kernel lists children by
/// the thread that started them.
///
/// # Errors
/// If the process has exited.
pub fn family(pid: u32) -> Result<Vec<u32>> {
    let mut family = vec![pid];
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        // A thread may have ended meanwhile.
        let children = fs::read_to_string(thread?.path().join("children")).unwrap_or_default();
        for child in children.split_whitespace() {
            family.push(child.parse()?);
        }
    }
    Ok(family)
}

fn read(pid: u32, file: &str) -> Result<String> {
    let path = format!("/proc/{pid}/{file}");
    fs::read_to_string(&path).with_context(|| format!("read {path}"))
}

fn parse_status(status: &str) -> Option<Memory> {
    let kib = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name))?;
        line.trim().strip_suffix(" kB")?.parse().ok()
    };
    Some(Memory {
        resident: kib("VmRSS:")?,
        anonymous: kib("RssAnon:")?,
    })
}

/// Fields 14 and 15, user and system. Counted behind the program's name, which may hold anything.
fn parse_stat(stat: &str) -> Option<u64> {
    let mut fields = stat.rsplit_once(") ")?.1.split(' ').skip(11);
    let user: u64 = fields.next()?.parse().ok()?;
    let system: u64 = fields.next()?.parse().ok()?;
    Some(user + system)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_kernel_s_words() {
        let status = "Name:\tx\nVmRSS:\t    2228 kB\nRssAnon:\t     156 kB\n";
        let memory = Memory {
            resident: 2228,
            anonymous: 156,
        };
        assert_eq!(parse_status(status), Some(memory));
        assert_eq!(parse_status("Name:\tx\n"), None);
    }

    #[test]
    fn counts_behind_the_name() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194304 100 0 0 0 30 12 0 0 20 0 1 0 99";
        assert_eq!(parse_stat(stat), Some(42));
    }

    #[test]
    fn this_process_has_used_memory() {
        let memory = memory(std::process::id()).unwrap();
        assert!(memory.resident > memory.anonymous && memory.anonymous > 0);
        cpu(std::process::id()).unwrap();
    }

    #[test]
    fn children_count_with_their_parent() {
        let mut child = std::process::Command::new("sleep")
            .arg("60")
            .spawn()
            .unwrap();
        let family = family(std::process::id()).unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
        assert!(family.contains(&child.id()), "{family:?}");
    }
}
