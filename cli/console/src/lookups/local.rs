//! Finds the sidecars that run on this host.

use std::fs;

use sysinfo::{Process, ProcessRefreshKind, ProcessesToUpdate, System, UpdateKind};
use tokio::task::spawn_blocking;
use trilby_console_core::LocalSidecar;

/// Returns one sidecar of each app, sorted by app ID.
pub(crate) async fn local_sidecars() -> Vec<LocalSidecar> {
    let listed = spawn_blocking(from_processes).await;
    listed.unwrap_or_else(|error| {
        tracing::debug!(%error, "failed to find local sidecars");
        Vec::new()
    })
}

fn from_processes() -> Vec<LocalSidecar> {
    let details = ProcessRefreshKind::nothing().without_tasks();
    let mut system = match System::new() {
        Ok(system) => system,
        Err(error) => {
            tracing::debug!(%error, "failed to list processes");
            return Vec::new();
        }
    };
    system.refresh_processes_specifics(
        ProcessesToUpdate::All,
        true,
        details.with_cmd(UpdateKind::Always),
    );
    let processes = system.processes().values();
    let daprds = processes.filter(|process| {
        ["daprd", "daprd.exe"]
            .iter()
            .any(|name| process.name() == *name)
    });
    let sidecars = daprds
        .filter(|process| is_reachable(process))
        .filter_map(|process| {
            let arguments = process
                .cmd()
                .iter()
                .map(|word| word.to_string_lossy().into_owned());
            LocalSidecar::from_arguments(&arguments.collect::<Vec<_>>())
        });
    let mut sidecars: Vec<_> = sidecars.collect();
    sidecars.sort_by(|a, b| a.app_id.cmp(&b.app_id));
    sidecars.dedup_by(|a, b| a.app_id == b.app_id);
    sidecars
}

/// Returns false for a process in another network namespace, such as a sidecar in a container. Only
/// Linux has these namespaces.
fn is_reachable(process: &Process) -> bool {
    let network = |pid: &str| fs::read_link(format!("/proc/{pid}/ns/net")).ok();
    network(&process.pid().to_string()) == network("self")
}
