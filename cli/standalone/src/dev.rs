//! `trilby dev`: all of it on a laptop, for the `dapr` command as it is.

mod dapr_home;
mod flags;
mod greeting;
mod ports;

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

/// Between two looks at whether all parts are ready.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// Runs until it is interrupted. If it runs already, says so and returns at once.
///
/// # Errors
/// Says what keeps it from starting, and what to do.
pub fn run(flags: Flags) -> Result<ExitCode> {
    let begun = Instant::now();
    let ephemeral = flags.ephemeral.then(tempfile::tempdir).transpose()?;
    let data = match &ephemeral {
        Some(folder) => folder.path().to_owned(),
        None => flags.data_dir()?,
    };
    let home = DaprHome::find()?;
    if flags.components {
        home.write_components(&data)?;
    }
    if let Some(process) = ports::check(&flags.needed_ports())? {
        ensure!(
            !flags.needs_a_start(),
            "trilby dev is running already, and can't change its settings: end it with `kill {process}`"
        );
        println!("trilby dev is running already, as process {process}");
        return Ok(ExitCode::SUCCESS);
    }
    let control_plane = ControlPlane::new(&flags.settings(&data))?;
    let greeting = Greeting { flags, data, home };
    Ok(trilby_runtime::run(
        control_plane.service(),
        async move |process| -> Result<()> {
            Box::pin(control_plane.start(process.clone())).await?;
            let ready = greet_when_ready(process.clone(), greeting, begun);
            process.spawn_until_stopping("greeting", ready);
            Ok(())
        },
    ))
}

async fn greet_when_ready(process: Process, greeting: Greeting, begun: Instant) {
    while !process.health().is_healthy() {
        sleep(CHECK_INTERVAL).await;
    }
    greeting.print(begun.elapsed());
}
