//! `trilby connect` and `trilby listen`: deliver an app's calls to a process on this host.
//!
//! ```text
//! daprd -> proxy ══ tunnel ══> session -> local app
//!            ^                               |
//!            +── Gateway or port forwarding ─+   (calls to the Dapr API)
//! ```
//!
//! - [`Route`] reaches the app's shared instance with an API key or with a kubeconfig.
//! - [`Session`] keeps one tunnel open to each pod of the instance.
//! - [`LocalApp`] passes the calls from the tunnels to the local process.

mod child;
mod environment;
mod flags;
mod listen;
mod local_app;
mod port_forward;
mod random;
mod reconnection;
mod report;
mod route;
mod session;

use anyhow::{Context, Result};
use trilby_runtime::Signals;

use child::Child;
use environment::APP_API_TOKEN;
pub use flags::{ConnectFlags, ListenFlags};
pub use local_app::LocalApp;
use random::random_id;
pub use route::Route;
pub use session::Session;

/// Runs `trilby connect`, and returns the exit code of the command that it started.
///
/// # Errors
/// Fails if the shared instance refuses the client, or if the command cannot be started.
///
/// # Panics
/// Panics if the async runtime cannot be created.
#[tokio::main(flavor = "current_thread")]
pub async fn connect(flags: &ConnectFlags) -> Result<u8> {
    let mut signals = Signals::new().context("failed to install the signal handlers")?;
    let route = Route::select(&flags.client).await?;
    let (mut environment, forwarding) = route.environment().await?;
    let generated = || (!flags.command.is_empty()).then(random_id);
    let token = std::env::var(APP_API_TOKEN).ok().or_else(generated);
    let app = flags
        .app_port
        .map(|port| LocalApp::new(port, token.as_deref()));
    let app = app.transpose()?;
    environment.push(("APP_ID", flags.client.app.app_id().to_owned()));
    environment.extend(flags.app_port.map(|port| ("APP_PORT", port.to_string())));
    let mut child = Child::start(&flags.command, environment, token)?;
    let receiving = async {
        match &app {
            Some(app) => Session::new(&route, app, flags.client.hello()?).run().await,
            None => std::future::pending().await,
        }
    };
    // The tunnels stay open while the command stops, so that calls in flight complete.
    let supervising = async {
        tokio::select! {
            code = child.wait() => return code,
            () = signals.next() => app.iter().for_each(LocalApp::drain),
        }
        child.stop().await
    };
    let result = tokio::select! {
        Err(error) = receiving => Err(error),
        Err(error) = forwarding => Err(error),
        code = supervising => return code,
    };
    child.stop().await.and(result)
}

/// Runs `trilby listen` until it is interrupted, and returns the exit code.
///
/// # Errors
/// Fails if the shared instance refuses the client, or if printing would take calls from pods.
///
/// # Panics
/// Panics if the async runtime cannot be created.
#[tokio::main(flavor = "current_thread")]
pub async fn listen(flags: &ListenFlags) -> Result<u8> {
    let mut signals = Signals::new().context("failed to install the signal handlers")?;
    let route = Route::select(&flags.client).await?;
    let (app, printing) = listen::printer(flags).await?;
    let session = Session::new(&route, &app, flags.client.hello()?);
    let session = session.checking(listen::check);
    tokio::select! {
        Err(error) = session.run() => Err(error),
        result = printing => result.map(|()| 0),
        () = signals.next() => Ok(0),
    }
}
