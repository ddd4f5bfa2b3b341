//! Decides when the daprd of a replica starts, restarts and retires.
//!
//! The proxy has three means to control an unmodified daprd (Dapr: `pkg/runtime/runtime.go`):
//!
//! - **It holds daprd's startup requests** until the app responds. daprd takes no messages, jobs or
//!   actors meanwhile. This needs no decision here, and has no side effects.
//! - **It keeps the app port closed.** daprd then takes no work either, but also fails all service
//!   invocations, in both directions. The port is therefore closed only if nothing else helps.
//! - **It asks daprd to exit.** The kubelet starts it again.
//!
//! ```text
//!                             an event expires              daprd stops, and will
//!            may start           without a pod              send no startup request
//! Waiting ──────────────> Serving ────────────> Stranded ──────────────────────────> Suspended
//!                          ^   ^                    │                                    │
//!                          │   └─ startup request ──┘                                    │
//!                          └───────────────────────── the app listens ───────────────────┘
//!
//!             sidecars replace              the delay expires, or
//!              the bound pods                the last pod exits
//! any phase ──────────────────> Retiring ──────────────────────> Retired
//! ```
//!
//! Retirement ends if a bound pod returns.

use std::time::{Duration, Instant};

use crate::{
    app_pods::{AppPods, has_ready},
    endpoint::Endpoint,
};

/// The life cycle of one replica's daprd.
#[derive(Debug)]
pub struct Lifecycle {
    policy: Policy,
    phase: Phase,
    pods: AppPods,
    is_introduced: bool,
    is_app_port_open: bool,
    /// True once daprd has sent a request for whose response it waits before it takes work. A gRPC
    /// app without a pub/sub Component gets no such request.
    sends_startup_request: bool,
}

/// The settings of a [`Lifecycle`].
#[derive(Clone, Copy, Debug)]
pub struct Policy {
    /// How long daprd serves the last bound pods after they have begun to terminate.
    pub retirement_delay: Duration,
    /// True if daprd restarts when an event expires without a pod.
    pub restarts_when_stranded: bool,
}

/// A phase of daprd's life cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The app port is closed until the other replicas know this one, because its actors could not
    /// save their state. Next to sidecars, it also stays closed until a bound pod listens, because
    /// daprd would take a share of the jobs.
    Waiting,
    /// daprd may take work.
    Serving,
    /// daprd was asked to exit, because it takes events for which no pod listens. Brokers repeat or
    /// discard a message that stays unacknowledged. The next daprd leaves the work in the broker
    /// and the scheduler until the app responds, as a missing sidecar would.
    Stranded,
    /// The app port is closed until the app listens, because no startup request would hold the next
    /// daprd.
    Suspended,
    /// The app has moved to sidecars, and daprd serves the last bound pods.
    Retiring {
        /// The time at which daprd must exit. It gives up its actors and subscriptions only then,
        /// so it must exit before the last bound pod does.
        until: Instant,
    },
    /// daprd was asked to exit, and its callers are passed on to the sidecars.
    Retired,
}

/// Something that the proxy has observed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// The other replicas know this one, or the wait for them has timed out.
    Introduced,
    /// All endpoints that daprd calls, other than tunnels.
    Endpoints(Vec<Endpoint>),
    /// All pods of the app that have a sidecar, with daprd's internal gRPC port.
    Sidecars(Vec<Endpoint>),
    /// An endpoint accepts connections. See [`Lifecycle::awaits_app`].
    AppListens,
    /// daprd has sent a request that it sends before it takes any work.
    StartupRequest,
    /// An event is overdue, or daprd has canceled it, while no pod listened.
    EventExpired,
    /// daprd has accepted the request to exit. Its API allowlist can deny that request.
    DaprdStopping,
    /// The time of [`Lifecycle::deadline`] has come.
    Deadline,
}

/// Something that the proxy must do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Send daprd's calls to these endpoints.
    SetEndpoints(Vec<Endpoint>),
    /// Listen on daprd's app port.
    OpenAppPort,
    /// Stop listening on daprd's app port. The connections of the exiting daprd stay open.
    CloseAppPort,
    /// Ask daprd to exit, and report [`Input::DaprdStopping`] if it accepts.
    StopDaprd,
    /// Listen on this internal gRPC port once daprd has closed it, and pass each connection on to
    /// one of the [successors](AppPods::successors).
    TakeOverPort(u16),
    /// Close that port, so that the kubelet can start daprd again.
    ReleasePort,
}

// === impl Lifecycle ===

impl Lifecycle {
    /// Creates the life cycle of a daprd that has not started yet.
    pub fn new(policy: Policy) -> Self {
        Self {
            policy,
            phase: Phase::Waiting,
            pods: AppPods::default(),
            is_introduced: false,
            is_app_port_open: false,
            sends_startup_request: false,
        }
    }

    /// Returns the current phase.
    pub const fn phase(&self) -> Phase {
        self.phase
    }

    /// Returns the app's pods.
    pub const fn pods(&self) -> &AppPods {
        &self.pods
    }

    /// Returns true while the caller must probe the endpoints, and report [`Input::AppListens`].
    pub const fn awaits_app(&self) -> bool {
        self.is_introduced && matches!(self.phase, Phase::Waiting | Phase::Suspended)
    }

    /// Returns the time at which the caller must report [`Input::Deadline`].
    pub const fn deadline(&self) -> Option<Instant> {
        match self.phase {
            Phase::Retiring { until } => Some(until),
            _ => None,
        }
    }

    /// Applies an input, and returns the actions to perform in order.
    pub fn step(&mut self, input: Input, now: Instant) -> Vec<Action> {
        let mut actions = Vec::new();
        match input {
            Input::Introduced => self.is_introduced = true,
            Input::Endpoints(endpoints) => {
                self.pods.set_bound(endpoints);
                actions.push(Action::SetEndpoints(self.pods.endpoints()));
            }
            Input::Sidecars(pods) => {
                self.pods.set_sidecars(pods);
                actions.push(Action::SetEndpoints(self.pods.endpoints()));
            }
            Input::AppListens if self.awaits_app() => self.serve(&mut actions),
            Input::StartupRequest => {
                self.sends_startup_request = true;
                if self.phase == Phase::Stranded {
                    self.phase = Phase::Serving;
                }
            }
            Input::EventExpired
                if self.phase == Phase::Serving && self.policy.restarts_when_stranded =>
            {
                self.phase = Phase::Stranded;
                actions.push(Action::StopDaprd);
            }
            Input::DaprdStopping
                if self.phase == Phase::Stranded && !self.sends_startup_request =>
            {
                self.phase = Phase::Suspended;
                self.is_app_port_open = false;
                actions.push(Action::CloseAppPort);
            }
            Input::AppListens | Input::EventExpired | Input::DaprdStopping | Input::Deadline => {}
        }
        match self.pods.successors().first() {
            // A caller uses one port for all addresses of an app.
            Some(successor) => self.retire(successor.port(), now, &mut actions),
            None => self.stay(&mut actions),
        }
        actions
    }

    fn serve(&mut self, actions: &mut Vec<Action>) {
        self.phase = Phase::Serving;
        self.is_app_port_open = true;
        actions.push(Action::OpenAppPort);
    }

    /// Advances while sidecars have replaced the bound pods.
    fn retire(&mut self, port: u16, now: Instant, actions: &mut Vec<Action>) {
        let until = match self.phase {
            Phase::Retired => return,
            Phase::Retiring { until } => until,
            _ => now + self.policy.retirement_delay,
        };
        if now < until && has_ready(&self.pods.endpoints()) {
            self.phase = Phase::Retiring { until };
        } else {
            self.phase = Phase::Retired;
            actions.extend([Action::StopDaprd, Action::TakeOverPort(port)]);
        }
    }

    /// Advances while the app needs the instance.
    fn stay(&mut self, actions: &mut Vec<Action>) {
        if self.phase == Phase::Retired {
            actions.push(Action::ReleasePort);
        }
        if matches!(self.phase, Phase::Retiring { .. } | Phase::Retired) {
            self.phase = if self.is_app_port_open {
                Phase::Serving
            } else {
                Phase::Waiting
            };
        }
        if self.phase == Phase::Waiting && self.is_introduced && !self.pods.may_rely_on_sidecars() {
            self.serve(actions);
        }
    }
}
