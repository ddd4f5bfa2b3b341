//! `trilby dev`: runs a control plane for local development with the unmodified `dapr` CLI.

mod dapr_home;
mod flags;
mod greeting;
mod name_resolution;
mod ports;
mod pubsub;

use std::{
    process::ExitCode,
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use tokio::time::sleep;
use trilby_runtime::Process;

use self::{dapr_home::DaprHome, greeting::Greeting};
use crate::control_plane::ControlPlane;

pub use self::flags::Flags;

/// Interval between readiness checks during startup.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// Runs the control plane until the process is interrupted. If another `trilby dev` is already
/// running, prints that process's ID and returns immediately.
///
/// # Errors
/// Fails if a port that sidecars need is in use, a setting is invalid, or a file cannot be written.
/// Also fails if `trilby dev` is already running and would need a restart to apply the flags.
pub fn run(mut flags: Flags) -> Result<ExitCode> {
    let started = Instant::now();
    let ephemeral = flags.ephemeral.then(tempfile::tempdir).transpose()?;
    let data = match &ephemeral {
        Some(folder) => folder.path().to_owned(),
        None => flags.data_dir()?,
    };
    let home = DaprHome::find()?;
    if flags.components {
        home.add_pubsub(pubsub::is_redis_running())?;
        for warning in home.write_components(&data)? {
            eprintln!("warning: {warning}");
        }
    }
    if let Some(pid) = ports::check(&flags.needed_ports())? {
        ensure!(
            !flags.requires_restart(),
            "trilby dev is already running and must be restarted to apply these flags: stop it \
             with `kill {pid}`"
        );
        println!("trilby dev is already running (PID {pid})");
        if flags.components {
            println!("restart your apps, so that they load the current Components");
        }
        return Ok(ExitCode::SUCCESS);
    }
    flags.give_up_optional_ports_in_use();
    let control_plane = ControlPlane::new(&flags.settings(&data))?;
    let greeting = Greeting { flags, data, home };
    Ok(trilby_runtime::run(
        control_plane.service(),
        async move |process| -> Result<()> {
            Box::pin(control_plane.start(process.clone())).await?;
            let ready = greet_when_ready(process.clone(), greeting, started);
            process.spawn_until_stopping("greeting", ready);
            Ok(())
        },
    ))
}

async fn greet_when_ready(process: Process, greeting: Greeting, started: Instant) {
    while !process.health().is_healthy() {
        sleep(CHECK_INTERVAL).await;
    }
    greeting.print(started.elapsed());
}
