//! Finds the placement pods and their processes on the local host.

use std::{
    fmt, fs,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use trilby_e2e::Kube;
use trilby_test_http::Http;

/// One process of a placement replica. After a restart, the new process is represented by a
/// different `Replica`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Replica {
    process: i32,
    pod: String,
    uid: String,
    address: IpAddr,
}

/// A paused replica. The replica resumes when this value is dropped.
pub(crate) struct Paused(Replica);

/// The fault to inject into a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultKind {
    Kill,
    Pause,
}

/// Timeout for a replica's response. Only a dead or paused replica takes longer.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(300);
const HEALTH: u16 = 8080;

/// Returns the replicas that run on the local host.
pub(crate) fn list(kube: &Kube) -> Vec<Replica> {
    let pods = kube.service_pods("dapr-placement-server").unwrap();
    pods.iter().filter_map(Replica::of).collect()
}

// === impl Replica ===

impl Replica {
    fn of(pod: &Value) -> Option<Self> {
        let name = pod["metadata"]["name"].as_str()?;
        let uid = pod["metadata"]["uid"].as_str()?;
        Some(Self {
            process: process(uid)?,
            uid: uid.to_owned(),
            pod: name.to_owned(),
            address: pod["status"]["podIP"].as_str()?.parse().ok()?,
        })
    }

    /// Returns true if the replica is the leader. The check queries the replica's state endpoint,
    /// which returns data only on the leader.
    pub(crate) fn leads(&self) -> bool {
        let url = format!(
            "http://{}/placement/state",
            SocketAddr::new(self.address, HEALTH)
        );
        let state = Http::with_timeout(RESPONSE_TIMEOUT).send_blocking("GET", &url, "");
        let shown = state.is_ok_and(|state| state.body.trim() != "null");
        shown && process(&self.uid) == Some(self.process)
    }

    /// Kills or pauses the replica. A paused replica resumes when the returned guard is dropped.
    pub(crate) fn inject_fault(&self, kind: FaultKind) -> Option<Paused> {
        if kind == FaultKind::Kill {
            self.signal(Signal::KILL).unwrap();
            return None;
        }
        self.signal(Signal::STOP).unwrap();
        Some(Paused(self.clone()))
    }

    fn signal(&self, signal: Signal) -> rustix::io::Result<()> {
        kill_process(Pid::from_raw(self.process).unwrap(), signal)
    }

    /// Force-deletes the replica's pod. The replacement pod starts without the restart backoff that
    /// a crashed container would have.
    pub(crate) fn replace(&self, kube: &Kube) {
        let args = ["delete", "pod", &self.pod];
        let now = ["--grace-period=0", "--force", "--wait=true"];
        kube.control_plane()
            .run(&[&args[..], &now].concat())
            .unwrap();
    }
}

impl Drop for Paused {
    fn drop(&mut self) {
        // The process may have been killed in the meantime.
        let _ = self.0.signal(Signal::CONT);
    }
}

impl fmt::Display for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.pod)
    }
}

/// Returns the PID of the placement process whose cgroup name contains the pod's UID.
fn process(uid: &str) -> Option<i32> {
    let is_in_pod = |process: &i32| {
        let read = |file| fs::read_to_string(format!("/proc/{process}/{file}")).unwrap_or_default();
        read("comm") == "placement\n" && read("cgroup").contains(uid)
    };
    let entries = fs::read_dir("/proc").ok()?.flatten();
    let processes = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    processes.filter(is_in_pod).max()
}
