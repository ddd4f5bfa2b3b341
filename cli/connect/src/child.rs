//! Starts and stops the command of `trilby connect`.

use std::{ffi::OsString, process::ExitStatus, time::Duration};

use anyhow::{Context, Result};
use tokio::{process::Command, time::timeout};
use trilby_model::shared::key::app_of_token;
use trilby_runtime::request_exit;

use crate::{
    environment::{APP_API_TOKEN, Environment},
    report::report,
};

/// Time for calls in flight before the command is asked to exit. After Ctrl-C, the command has its
/// own signal from the terminal, and usually exits within this time.
const DRAIN_TIME: Duration = Duration::from_secs(2);
/// Time that the command gets to exit before it is killed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// The running command, if the user gave one.
pub(crate) struct Child(Option<tokio::process::Child>);

impl Child {
    /// Starts `command` with `environment` and with `app_token` in `APP_API_TOKEN`. If the command is
    /// empty, prints the variables instead, except the token of an API key.
    pub(crate) fn start(
        command: &[OsString],
        environment: Environment,
        app_token: Option<String>,
    ) -> Result<Self> {
        let Some((program, args)) = command.split_first() else {
            let printed = environment
                .iter()
                .filter(|(_, value)| app_of_token(value).is_none());
            let lines: Vec<_> = printed
                .map(|(name, value)| format!("  {name}={value}"))
                .collect();
            report(format_args!(
                "start your process with these variables:\n{}",
                lines.join("\n")
            ));
            return Ok(Self(None));
        };
        let mut command = Command::new(program);
        command.args(args).envs(environment).kill_on_drop(true);
        command.envs(app_token.map(|token| (APP_API_TOKEN, token)));
        let child = command.spawn();
        let child = child.with_context(|| format!("failed to start {}", program.display()))?;
        Ok(Self(Some(child)))
    }

    /// Waits until the command exits, and returns its exit code. Without a command, waits forever.
    pub(crate) async fn wait(&mut self) -> Result<u8> {
        let Some(child) = &mut self.0 else {
            return std::future::pending().await;
        };
        let status = child.wait().await;
        Ok(exit_code(status.context("failed to wait for the command")?))
    }

    /// Lets calls in flight complete, stops the command, and returns its exit code.
    pub(crate) async fn stop(&mut self) -> Result<u8> {
        if let Ok(code) = timeout(DRAIN_TIME, self.wait()).await {
            return code;
        }
        let Some(child) = &mut self.0 else {
            return Ok(0);
        };
        let has_exited = child.id().is_some_and(request_exit)
            && timeout(EXIT_TIMEOUT, child.wait()).await.is_ok();
        if !has_exited {
            child.kill().await.context("failed to kill the command")?;
        }
        self.wait().await
    }
}

/// Returns the exit code of a process, or 1 if a signal terminated it.
fn exit_code(status: ExitStatus) -> u8 {
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    code.unwrap_or(1)
}
