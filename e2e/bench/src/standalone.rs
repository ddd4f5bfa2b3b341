//! Compares self-hosted control planes: the single `trilby dev` process and Dapr's three equivalent
//! processes.

use std::{fs, path::Path, time::Duration};

use anyhow::{Context, Result};
use tokio::time::{Instant, sleep};
use trilby_test_process::free_ports;

use crate::{running::Launch, usage};

/// Delay between a process becoming healthy and the measurement of its idle resource usage. The
/// process finishes its startup work in this time.
const SETTLE_TIME: Duration = Duration::from_secs(5);

/// A process to start, and the port of its `/healthz` endpoint.
type Process = (Launch, u16);

/// Leaves each control plane idle for `idle_time`, measures its resource usage, and prints a table.
pub(crate) async fn run(workspace: &Path, idle_time: Duration) -> Result<()> {
    println!(
        "{:<28}{:>10}{:>10}{:>10}{:>11}{:>10}",
        "", "files MiB", "start ms", "RSS MiB", "anonymous", "CPU ms"
    );
    let folder = tempfile::tempdir()?;
    let trilby = trilby(workspace, folder.path())?;
    let dapr = dapr(workspace, folder.path())?;
    measure("trilby dev --mtls", &trilby, idle_time).await?;
    measure("Dapr (three processes)", &dapr, idle_time).await
}

async fn measure(name: &str, processes: &[Process], idle_time: Duration) -> Result<()> {
    let mut size = 0;
    let mut started = Vec::new();
    let started_at = Instant::now();
    for (launch, healthz) in processes {
        let program = fs::metadata(&launch.program);
        size += program
            .with_context(|| format!("failed to read the size of {}", launch.program.display()))?
            .len();
        started.push(launch.start_healthy(*healthz).await?.0);
    }
    let elapsed = started_at.elapsed().as_millis();
    sleep(SETTLE_TIME).await;
    let cpu = || {
        started
            .iter()
            .map(|process| usage::cpu(process.pid()))
            .sum::<Result<Duration>>()
    };
    let before = cpu()?;
    sleep(idle_time).await;
    let used = cpu()?.saturating_sub(before).as_millis();
    let [mut resident, mut anonymous] = [0, 0];
    for process in &started {
        let memory = usage::memory(process.pid())?;
        resident += memory.resident;
        anonymous += memory.anonymous;
    }
    let size = size >> 20;
    let [resident, anonymous] = [resident, anonymous].map(|kib| kib >> 10);
    println!("{name:<28}{size:>10}{elapsed:>10}{resident:>10}{anonymous:>11}{used:>10}");
    Ok(())
}

fn trilby(workspace: &Path, folder: &Path) -> Result<Vec<Process>> {
    let [placement, scheduler, sentry, etcd, healthz, metrics] = free_ports()?;
    let arguments = format!(
        "dev --mtls --ephemeral --placement-port={placement} --scheduler-port={scheduler} \
         --sentry-port={sentry} --etcd-port={etcd} --healthz-port={healthz} --metrics-port={metrics}"
    );
    let program = workspace.join("target/release/trilby");
    Ok(vec![launch(&program, folder, &arguments, healthz)])
}

fn dapr(workspace: &Path, folder: &Path) -> Result<Vec<Process>> {
    let keys = folder.display();
    fs::write(folder.join("config.yaml"), "")?;
    let [sentry, placement, scheduler, peers, etcd, raft] = free_ports()?;
    let tls = format!(
        "--tls-enabled --trust-domain=localhost --trust-anchors-file={keys}/ca.crt --sentry-address=127.0.0.1:{sentry}"
    );
    let processes = [
        (
            "sentry",
            format!(
                "--port={sentry} --issuer-credentials={keys} --trust-domain=localhost --config={keys}/config.yaml"
            ),
        ),
        (
            "placement",
            format!("--port={placement} --id=a --initial-cluster=a=127.0.0.1:{raft} {tls}"),
        ),
        (
            "scheduler",
            format!(
                "--port={scheduler} --override-broadcast-host-port=127.0.0.1:{scheduler} --etcd-data-dir={keys}/data --etcd-client-port={etcd} \
                 --etcd-initial-cluster=dapr-scheduler-server-0=https://127.0.0.1:{peers} \
                 --identity-directory-write={keys}/tls {tls}"
            ),
        ),
    ];
    let process = |(name, arguments): (&str, String)| {
        let [healthz, metrics] = free_ports()?;
        let arguments = format!("{arguments} --healthz-port={healthz} --metrics-port={metrics}");
        let program = workspace.join(".cache/bin/original").join(name);
        Ok(launch(&program, folder, &arguments, healthz))
    };
    processes.into_iter().map(process).collect()
}

fn launch(program: &Path, folder: &Path, arguments: &str, healthz: u16) -> Process {
    let name = program.file_name().unwrap_or_default();
    let launch = Launch {
        // Keep the log outside the credentials folder, because Dapr's sentry restarts on every
        // write to that folder.
        log: folder.with_extension(name),
        ..Launch::in_directory(program, folder, arguments)
    };
    (launch, healthz)
}
