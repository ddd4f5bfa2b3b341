use rustix::process::{Pid, Signal, kill_process};
use std::{fs, path::Path};

/// Kills container shims whose containerd has exited, and the processes in their containers.
///
/// `socket` is the path of a containerd's socket, or a directory with several sockets. Only the
/// current PID namespace is searched, because a cluster in another PID namespace uses the same
/// path.
pub(crate) fn kill(socket: &Path) {
    let socket = socket.to_string_lossy();
    let namespace = |id: &str| fs::read_link(format!("/proc/{id}/ns/pid")).ok();
    let mut processes = processes();
    processes.retain(|process| namespace(&process.id.to_string()) == namespace("self"));
    let is_cluster_shim = |process: &&Process| {
        process.command.starts_with("/usr/bin/containerd-shim")
            && process.command.contains(&*socket)
    };
    for shim in processes.iter().filter(is_cluster_shim) {
        let children = processes.iter().filter(|process| process.parent == shim.id);
        children.chain([shim]).for_each(Process::kill);
    }
}

struct Process {
    id: i32,
    parent: i32,
    command: String,
}

impl Process {
    fn read(id: i32) -> Option<Self> {
        let stat = fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
        let parent = stat.rsplit_once(") ")?.1.split(' ').nth(1)?.parse().ok()?;
        let command = fs::read_to_string(format!("/proc/{id}/cmdline")).ok()?;
        Some(Self {
            id,
            parent,
            command: command.replace('\0', " "),
        })
    }

    fn kill(&self) {
        Pid::from_raw(self.id).map(|pid| kill_process(pid, Signal::KILL).ok());
    }
}

fn processes() -> Vec<Process> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries
        .filter_map(|entry| Process::read(entry.file_name().to_str()?.parse().ok()?))
        .collect()
}
