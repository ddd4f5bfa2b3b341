//! A test driver that passes events to a namespace one at a time.

use std::time::Duration;

use trilby_placement_core::{
    Address, Command, Event, Host, Namespace, Operation, Settings, StateTable, Step, StreamId,
};

/// How long a stream may take to acknowledge a LOCK, UPDATE or UNLOCK.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(8);
/// The smallest time step in these tests.
pub(crate) const TIME_STEP: Duration = Duration::from_millis(1);
/// The maximum time that an unreachable host keeps its actors.
pub(crate) const HOLD_TIMEOUT: Duration = Duration::from_mins(2);
/// The settings of a single replica with default flags.
pub(crate) const SETTINGS: Settings = Settings {
    timeout: TIMEOUT,
    window: Duration::ZERO,
    unreachable_host_timeout: HOLD_TIMEOUT,
    replicated: false,
};
/// The time at which a script starts.
pub(crate) const START: Duration = Duration::from_secs(1000);

/// A namespace with a fake clock. Methods return the resulting commands as text. Each placement
/// order is formatted as `stream:order version`.
pub(crate) struct Script {
    pub(crate) namespace: Namespace,
    pub(crate) now: Duration,
}

impl Script {
    pub(crate) fn new() -> Self {
        Self::with_window(Duration::ZERO)
    }

    pub(crate) fn with_window(window: Duration) -> Self {
        Self::of(Namespace::new(Settings { window, ..SETTINGS }))
    }

    pub(crate) fn of(namespace: Namespace) -> Self {
        Self {
            namespace,
            now: START,
        }
    }

    /// Creates a script for a new leader. The previous leader's table listed the hosts in `names`
    /// for actor type `x`.
    pub(crate) fn new_leader(names: &[&str], warm_up: Duration) -> Self {
        let address = |name: &str| Address {
            name: name.into(),
            id: "app".into(),
            port: 0,
            is_verified: false,
        };
        let table = names.iter().map(|name| (address(name), vec!["x".into()]));
        Self::of(Namespace::with_table(
            SETTINGS,
            table.collect(),
            |_| None,
            START,
            START + warm_up,
        ))
    }

    /// Creates a script in which host 1 serves actor type `a` and has completed its dissemination
    /// round.
    pub(crate) fn with_one_host() -> Self {
        let mut script = Self::new();
        script.join(1, &["a"]);
        script.complete(&[1], 1);
        script
    }

    /// Creates a script in which host 1 has the table, and the round for host 2 has just started.
    pub(crate) fn with_second_joining() -> Self {
        let mut script = Self::with_one_host();
        script.join(2, &["a"]);
        script
    }

    pub(crate) fn event(&mut self, event: Event) -> String {
        sent(&without_resets(self.commands(event)))
    }

    pub(crate) fn commands(&mut self, event: Event) -> Vec<Command> {
        let mut commands = self.namespace.handle(self.now, event);
        commands.extend(self.namespace.flush(self.now));
        commands
    }

    pub(crate) fn join(&mut self, stream: u64, types: &[&str]) -> String {
        let host = host(stream, types, Operation::Report);
        self.event(Event::Opened {
            stream: StreamId(stream),
            host,
        })
    }

    pub(crate) fn report(&mut self, stream: u64, types: &[&str]) -> String {
        let host = host(stream, types, Operation::Report);
        self.event(Event::Received {
            stream: StreamId(stream),
            host,
        })
    }

    pub(crate) fn acknowledge(
        &mut self,
        stream: u64,
        operation: Operation,
        version: u64,
    ) -> String {
        let host = Host {
            operation,
            version: Some(version),
            ..Host::default()
        };
        self.event(Event::Received {
            stream: StreamId(stream),
            host,
        })
    }

    /// Sends a message without an operation, as sidecars before Dapr 1.17 do.
    pub(crate) fn message_without_operation(&mut self, stream: u64, types: &[&str]) -> String {
        let host = host(stream, types, Operation::Unknown);
        self.event(Event::Received {
            stream: StreamId(stream),
            host,
        })
    }

    pub(crate) fn close(&mut self, stream: u64) -> String {
        self.event(Event::Closed {
            stream: StreamId(stream),
        })
    }

    pub(crate) fn after(&mut self, pause: Duration) -> String {
        self.now += pause;
        let mut commands = self.namespace.tick(self.now);
        commands.extend(self.namespace.flush(self.now));
        sent(&without_resets(commands))
    }

    /// Acknowledges all three steps of `version` on all `streams`. Returns the commands that follow
    /// the last acknowledgment.
    pub(crate) fn complete(&mut self, streams: &[u64], version: u64) -> String {
        let steps = [Operation::Lock, Operation::Update, Operation::Unlock];
        let all = steps
            .iter()
            .flat_map(|step| streams.iter().map(|stream| (*stream, *step)));
        all.fold(String::new(), |_, (stream, step)| {
            self.acknowledge(stream, step, version)
        })
    }

    pub(crate) fn listed(&self) -> Vec<String> {
        let state = StateTable::from(&self.namespace);
        state.hosts.into_iter().map(|host| host.name).collect()
    }
}

pub(crate) fn host(stream: u64, types: &[&str], operation: Operation) -> Host {
    Host {
        name: format!("host-{stream}"),
        entities: types.iter().map(ToString::to_string).collect(),
        id: "app".into(),
        namespace: "default".into(),
        operation,
        ..Host::default()
    }
}

/// Removes the initial LOCK and reset of each stream from `commands`. The `reset` module tests
/// these placement orders separately.
fn without_resets(mut commands: Vec<Command>) -> Vec<Command> {
    let step = |command: &Command| match command {
        Command::Send { order, .. } => Some(order.step),
        _ => None,
    };
    while let Some(at) = commands
        .iter()
        .position(|command| step(command) == Some(Step::Reset))
    {
        commands.drain(at - 1..=at);
    }
    commands
}

pub(crate) fn sent(commands: &[Command]) -> String {
    let words = commands.iter().map(|command| match command {
        Command::Send { stream, order } => {
            let step = match order.step {
                Step::Lock => "lock",
                Step::Reset => "reset",
                Step::Update => "update",
                Step::Unlock => "unlock",
                Step::Renew => "renew",
            };
            format!("{}:{step} {}", stream.0, order.version)
        }
        Command::Close { stream, timeout } => format!("{}:{timeout}", stream.0),
        Command::Hold { name, .. } => format!("hold {name}"),
        Command::Release { name, cause } => format!("{cause:?} {name}"),
        Command::Replicate { version } => format!("replicate {version}"),
    });
    words.collect::<Vec<_>>().join(", ")
}
