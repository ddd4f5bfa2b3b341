//! The task that runs daprd's [`Lifecycle`]: it gathers the inputs, and performs the actions.

mod takeover;

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use futures::{
    FutureExt, Stream, StreamExt,
    future::{BoxFuture, Fuse, FusedFuture},
};
use tokio::{
    sync::{broadcast::Receiver, watch},
    time::{Instant, sleep_until},
};
use trilby_proxy_core::lifecycle::{Action, Input, Lifecycle, Phase, Policy};

use crate::{
    daprd::Daprd,
    forwarder::Forwarder,
    server::ConnectionLifetime,
    tasks::{ListenError, listen},
};

/// The settings of the life cycle.
#[derive(Clone, Debug)]
pub struct Settings {
    /// When daprd restarts and retires.
    pub policy: Policy,
    /// The listen address for `app_port`.
    pub app_address: String,
    /// The port on which daprd expects its app.
    pub app_port: u16,
    /// IP address of this pod, if it is known. Other apps call daprd at this address.
    pub own: Option<IpAddr>,
    /// Timeout for connecting to a sidecar.
    pub connect: Duration,
}

/// An action that takes time. It is terminated, and never ready, while it is not in progress.
type Ongoing<T> = Fuse<BoxFuture<'static, T>>;

/// Starts, restarts and retires the daprd of this replica.
pub struct Supervisor {
    settings: Settings,
    lifecycle: Lifecycle,
    forwarder: Arc<Forwarder>,
    daprd: Daprd,
    lifetime: ConnectionLifetime,
    observations: Receiver<Input>,
    successors: watch::Sender<Vec<SocketAddr>>,
    serving: Ongoing<()>,
    probing: Ongoing<()>,
    stopping_daprd: Ongoing<bool>,
    passing_on: Ongoing<()>,
}

impl Supervisor {
    /// Creates a supervisor whose app port is closed. `lifetime` applies to the connections of that
    /// port.
    pub fn new(
        settings: Settings,
        forwarder: Arc<Forwarder>,
        daprd: Daprd,
        lifetime: ConnectionLifetime,
    ) -> Self {
        Self {
            lifecycle: Lifecycle::new(settings.policy),
            observations: forwarder.observations(),
            successors: watch::Sender::default(),
            serving: Fuse::terminated(),
            probing: Fuse::terminated(),
            stopping_daprd: Fuse::terminated(),
            passing_on: Fuse::terminated(),
            settings,
            forwarder,
            daprd,
            lifetime,
        }
    }

    /// Runs until the proxy stops and daprd's calls have completed. `discovery` provides the
    /// introduction, the endpoints and the sidecars.
    ///
    /// # Errors
    /// Fails if the app port cannot be opened.
    pub async fn run(mut self, discovery: impl Stream<Item = Input>) -> Result<(), ListenError> {
        let mut discovery = Box::pin(discovery.fuse());
        while let Some(input) = self.next(&mut discovery).await {
            self.step(input)?;
        }
        if !self.serving.is_terminated() {
            self.serving.await;
        }
        Ok(())
    }

    /// Drives the ongoing actions until there is an input. Returns `None` when the proxy stops.
    async fn next(&mut self, discovery: &mut (impl Stream<Item = Input> + Unpin)) -> Option<Input> {
        let deadline = self.lifecycle.deadline();
        let until = deadline.map_or_else(Instant::now, Instant::from_std);
        loop {
            tokio::select! {
                () = self.lifetime.stopping.cancelled() => return None,
                Some(input) = discovery.next() => return Some(input),
                observed = self.observations.recv() => {
                    // An error means that older observations were overwritten.
                    if let Ok(input) = observed {
                        return Some(input);
                    }
                }
                () = sleep_until(until), if deadline.is_some() => return Some(Input::Deadline),
                () = &mut self.probing => return Some(Input::AppListens),
                true = &mut self.stopping_daprd => return Some(Input::DaprdStopping),
                () = &mut self.serving => {}
                () = &mut self.passing_on => {}
            }
        }
    }

    fn step(&mut self, input: Input) -> Result<(), ListenError> {
        let before = self.lifecycle.phase();
        let actions = self.lifecycle.step(input, Instant::now().into_std());
        if self.lifecycle.phase() != before {
            log(self.lifecycle.phase());
        }
        self.successors
            .send_replace(self.lifecycle.pods().successors());
        for action in actions {
            self.perform(action)?;
        }
        if !self.lifecycle.awaits_app() {
            self.probing = Fuse::terminated();
        } else if self.probing.is_terminated() {
            let forwarder = self.forwarder.clone();
            self.probing = ongoing(async move { forwarder.wait_for_app().await });
        }
        Ok(())
    }

    fn perform(&mut self, action: Action) -> Result<(), ListenError> {
        let settings = &self.settings;
        match action {
            Action::SetEndpoints(endpoints) => self.forwarder.set_endpoints(endpoints),
            Action::OpenAppPort => {
                let listener = listen("forwarder", &settings.app_address, settings.app_port)?;
                let serving = self
                    .forwarder
                    .clone()
                    .serve(listener, self.lifetime.clone());
                self.serving = ongoing(serving);
            }
            // Each connection has its own task, so this closes only the listener.
            Action::CloseAppPort => self.serving = Fuse::terminated(),
            Action::StopDaprd => self.stopping_daprd = ongoing(self.daprd.clone().stop()),
            Action::TakeOverPort(port) => {
                let successors = self.successors.subscribe();
                let passing_on = takeover::run(settings.own, port, successors, settings.connect);
                self.passing_on = ongoing(passing_on);
            }
            Action::ReleasePort => self.passing_on = Fuse::terminated(),
        }
        Ok(())
    }
}

impl std::fmt::Debug for Supervisor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Supervisor")
            .field("lifecycle", &self.lifecycle)
            .finish_non_exhaustive()
    }
}

fn ongoing<T>(action: impl Future<Output = T> + Send + 'static) -> Ongoing<T> {
    action.boxed().fuse()
}

fn log(phase: Phase) {
    match phase {
        Phase::Stranded => {
            tracing::info!("restarting daprd, so that it takes no work until a pod listens");
        }
        Phase::Retired => tracing::info!("stopping daprd, because the app has moved to sidecars"),
        _ => tracing::debug!(?phase, "daprd's life cycle has entered another phase"),
    }
}
