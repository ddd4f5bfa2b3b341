//! Keeps one tunnel open to each pod of a shared instance.

use std::time::Duration;

use anyhow::{Context, Result};
use futures::{
    FutureExt, StreamExt,
    future::{Fuse, FusedFuture, LocalBoxFuture},
    stream::FuturesUnordered,
};
use http::StatusCode;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use trilby_model::printable;
use trilby_runtime::chain;
use trilby_tunnel::{Hello, InstanceState, Link, Refusal, Welcome};

use crate::{local_app::LocalApp, reconnection::Reconnection, report::report, route::Route};

/// Timeout for opening a tunnel.
const OPEN_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum length of a printed message, in characters. A message can contain a server's text.
const MAX_MESSAGE_CHARS: usize = 500;

/// A check of each [`Welcome`]. An error ends the session.
type Check = fn(&Hello, &Welcome) -> Result<()>;

/// The tunnels of one client.
pub struct Session<'a> {
    route: &'a Route,
    app: &'a LocalApp,
    hello: Hello,
    check: Check,
    instance: watch::Sender<InstanceState>,
    reconnection: Reconnection,
}

impl<'a> Session<'a> {
    /// Creates a session that delivers the calls from `route` to `app`.
    pub fn new(route: &'a Route, app: &'a LocalApp, hello: Hello) -> Self {
        Self {
            route,
            app,
            hello,
            check: |_, _| Ok(()),
            instance: watch::Sender::default(),
            reconnection: Reconnection::new(),
        }
    }

    pub(crate) fn checking(self, check: Check) -> Self {
        Self { check, ..self }
    }

    /// Opens the tunnels, and opens them again when they close.
    ///
    /// # Errors
    /// Fails if the instance refuses the client for a reason that a retry cannot change, such as a
    /// revoked key.
    pub async fn run(mut self) -> Result<!> {
        let mut tunnels = FuturesUnordered::new();
        let mut opening = Fuse::terminated();
        let mut instance = self.instance.subscribe();
        let mut probing = self.app.probe().boxed();
        loop {
            if opening.is_terminated() && self.lacks_tunnel() {
                opening = self.open().fuse();
            }
            tokio::select! {
                opened = &mut opening => match opened {
                    Ok((link, welcome)) => tunnels.push(self.opened(link, welcome)?),
                    Err(error) => self.failed(error)?,
                },
                Some((pod, cause)) = tunnels.next() => self.closed(&pod, &cause),
                // This cannot fail, because the session owns the sender.
                _ = instance.changed() => {}
                never = &mut probing => return Ok(never),
            }
        }
    }

    fn lacks_tunnel(&self) -> bool {
        let connected = &self.hello.connected;
        connected.is_empty() || !self.instance.borrow().pods.is_subset(connected)
    }

    fn open(&self) -> LocalBoxFuture<'a, Result<(Link, Welcome)>> {
        let route = self.route;
        let hello = self.hello.clone();
        let delay = self.reconnection.delay();
        Box::pin(async move {
            sleep(delay).await;
            let opened = timeout(OPEN_TIMEOUT, route.open(&hello)).await;
            opened.context("timed out opening a tunnel")?
        })
    }

    /// Returns a future that serves the new tunnel, and then returns its pod and why it closed.
    fn opened(
        &mut self,
        link: Link,
        welcome: Welcome,
    ) -> Result<LocalBoxFuture<'a, (String, String)>> {
        (self.check)(&self.hello, &welcome)?;
        self.announce(&welcome);
        self.hello.connected.insert(welcome.pod.clone());
        self.reconnection.opened();
        let app = self.app;
        let instance = self.instance.clone();
        Ok(Box::pin(async move {
            let (stream, running) = link.start(app.states(), instance);
            let cause = tokio::select! {
                error = running => chain(&error),
                () = app.serve(stream, &welcome.protocol) => "the tunnel was closed".to_owned(),
            };
            (welcome.pod, cause)
        }))
    }

    fn announce(&self, welcome: &Welcome) {
        let share = match (welcome.app_has_pods, self.hello.replace) {
            (false, _) => "",
            (true, false) => " alongside the app's pods",
            (true, true) => " instead of the app's pods",
        };
        let Welcome {
            pod,
            name,
            protocol,
            ..
        } = welcome;
        let message =
            format!("connected to pod {pod} as {name}; receiving {protocol} calls{share}");
        report(printable(&message, MAX_MESSAGE_CHARS));
    }

    fn closed(&mut self, pod: &str, cause: &str) {
        self.hello.connected.remove(pod);
        self.reconnection.closed();
        let message = format!("disconnected from pod {pod}: {cause}");
        report(printable(&message, MAX_MESSAGE_CHARS));
    }

    fn failed(&mut self, error: anyhow::Error) -> Result<()> {
        let failure = match error.downcast_ref().and_then(Refusal::status) {
            Some(StatusCode::BAD_REQUEST | StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) => {
                return Err(error);
            }
            Some(StatusCode::CONFLICT) => self.reconnection.duplicate(),
            _ => {
                let cause = printable(&chain(&*error), MAX_MESSAGE_CHARS);
                self.reconnection.failed(&cause)
            }
        };
        if let Some(failure) = failure {
            report(format_args!("{failure}; retrying"));
        }
        Ok(())
    }
}
