//! Explains each change of a namespace's table in the debug log.
//!
//! Actors move when a host joins or leaves the ring of their type. That happens some time after
//! its cause, when a dissemination round completes. This module remembers the cause until then.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use tracing::{Level, debug};
use trilby_placement_core::{Command, Event, Host, Namespace, Operation, Release, Rings, StreamId};

/// An observer of one namespace's events and commands.
pub(crate) struct TableLog {
    sidecars: HashMap<StreamId, Sidecar>,
    /// The latest cause of each host, by host name. A host that has just connected has none.
    causes: HashMap<String, Cause>,
    table: Arc<Rings>,
    version: u64,
}

struct Sidecar {
    name: String,
    app_id: String,
    actor_types: BTreeSet<String>,
}

/// An event that can change the rings of a host.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    Reported,
    Terminating,
    Closed,
    Lost,
    Unresponsive,
    Gone,
    LeaseExpired,
    Expired,
}

// === impl TableLog ===

impl TableLog {
    /// Starts observing `core`. Returns `None` unless debug logs are enabled.
    pub(crate) fn if_enabled(core: &Namespace) -> Option<Self> {
        tracing::enabled!(Level::DEBUG).then(|| Self {
            sidecars: HashMap::new(),
            causes: HashMap::new(),
            table: Arc::clone(core.settled()),
            version: core.version(),
        })
    }

    /// Logs an event. Call this before the namespace handles the event.
    pub(crate) fn event(&mut self, event: &Event) {
        match event {
            Event::Opened { stream, host } => self.connect(*stream, host),
            Event::Received { stream, host } => self.receive(*stream, host),
            Event::Closed { stream } => self.disconnect(*stream, Cause::Closed),
            Event::Lost { stream } => self.disconnect(*stream, Cause::Lost),
            Event::Terminating { addresses } => self.terminate(addresses),
            Event::Gone { .. } | Event::Identified { .. } | Event::Replicated { .. } => {}
        }
    }

    /// Logs the commands that `core` has just returned, and the changes of its table.
    pub(crate) fn commands(&mut self, commands: &[Command], core: &Namespace) {
        for command in commands {
            match command {
                Command::Close { stream, .. } => self.disconnect(*stream, Cause::Unresponsive),
                Command::Hold { name, .. } => {
                    let actor_types = core.settled().types_of(name).join(",");
                    debug!(host = name, actor_types, "holding unreachable host");
                }
                Command::Release { name, cause } => self.release(name, *cause),
                Command::Send { .. } | Command::Replicate { .. } => {}
            }
        }
        let version = core.version();
        if !Arc::ptr_eq(&self.table, core.settled()) {
            self.settle(core.settled(), version);
        }
        if std::mem::replace(&mut self.version, version) != version {
            debug!(version, "started dissemination round");
        }
    }

    /// Logs that this replica closes all streams.
    pub(crate) fn stop(&mut self, reason: &str) {
        for (_, sidecar) in self.sidecars.drain() {
            sidecar.log("host disconnected", Some(reason));
        }
    }

    fn connect(&mut self, stream: StreamId, host: &Host) {
        let sidecar = Sidecar::from(host);
        sidecar.log("host connected", None);
        self.causes.remove(&sidecar.name);
        self.sidecars.insert(stream, sidecar);
    }

    fn receive(&mut self, stream: StreamId, host: &Host) {
        if !matches!(host.operation, Operation::Report | Operation::Unknown) {
            return;
        }
        let reported = Sidecar::from(host);
        if let Some(sidecar) = self.sidecars.get_mut(&stream)
            && sidecar.actor_types != reported.actor_types
        {
            reported.log("host changed its actor types", None);
            self.causes.insert(reported.name.clone(), Cause::Reported);
            *sidecar = reported;
        }
    }

    fn disconnect(&mut self, stream: StreamId, cause: Cause) {
        let Some(sidecar) = self.sidecars.remove(&stream) else {
            return;
        };
        sidecar.log("host disconnected", Some(cause.as_str()));
        if !sidecar.actor_types.is_empty() {
            self.causes.insert(sidecar.name, cause);
        }
    }

    fn terminate(&mut self, addresses: &BTreeSet<IpAddr>) {
        for sidecar in self.sidecars.values() {
            let address = sidecar.name.parse::<SocketAddr>();
            if !sidecar.actor_types.is_empty()
                && address.is_ok_and(|address| addresses.contains(&address.ip()))
            {
                self.causes.insert(sidecar.name.clone(), Cause::Terminating);
            }
        }
    }

    fn release(&mut self, name: &str, release: Release) {
        let cause = match release {
            Release::Gone => Cause::Gone,
            Release::Stopped => Cause::LeaseExpired,
            Release::Expired => Cause::Expired,
            Release::Reconnected => return,
        };
        self.causes.insert(name.to_owned(), cause);
    }

    /// Logs each difference between the previous table and `table`.
    fn settle(&mut self, table: &Arc<Rings>, version: u64) {
        let previous = std::mem::replace(&mut self.table, Arc::clone(table));
        let before = app_ids(&previous);
        let after = app_ids(table);
        for (key @ (actor_type, host), app_id) in &before {
            if !after.contains_key(key) {
                let reason = Cause::for_removal(self.causes.get(*host).copied());
                debug!(
                    actor_type,
                    host, app_id, version, reason, "removed host from actor type"
                );
            }
        }
        for (key @ (actor_type, host), app_id) in &after {
            if !before.contains_key(key) {
                let reason = Cause::for_addition(self.causes.get(*host).copied());
                debug!(
                    actor_type,
                    host, app_id, version, reason, "added host to actor type"
                );
            }
        }
        let connected = self.sidecars.values().map(|sidecar| sidecar.name.as_str());
        let known: BTreeSet<_> = after
            .keys()
            .map(|(_, host)| *host)
            .chain(connected)
            .collect();
        self.causes.retain(|host, _| known.contains(host.as_str()));
    }
}

/// Returns the app ID of each entry of a table, by actor type and host name.
fn app_ids(table: &Rings) -> BTreeMap<(&str, &str), &str> {
    let entries = table.entries();
    entries
        .map(|(actor_type, host)| ((actor_type, host.name.as_str()), host.id.as_str()))
        .collect()
}

// === impl Sidecar ===

impl Sidecar {
    fn log(&self, message: &str, reason: Option<&str>) {
        let actor_types: Vec<_> = self.actor_types.iter().map(String::as_str).collect();
        let actor_types = actor_types.join(",");
        debug!(
            host = self.name,
            app_id = self.app_id,
            actor_types,
            reason,
            "{message}"
        );
    }
}

impl From<&Host> for Sidecar {
    fn from(host: &Host) -> Self {
        Self {
            name: host.name.clone(),
            app_id: host.id.clone(),
            actor_types: host.entities.iter().cloned().collect(),
        }
    }
}

// === impl Cause ===

impl Cause {
    /// Returns why a host with this latest cause has joined a ring.
    fn for_addition(latest: Option<Self>) -> &'static str {
        match latest {
            Some(Self::Reported) => Self::Reported.as_str(),
            Some(Self::Terminating) => "the actor type has only terminating hosts",
            _ => "the host connected",
        }
    }

    /// Returns why a host with this latest cause has left a ring.
    fn for_removal(latest: Option<Self>) -> &'static str {
        latest.map_or("the host reconnected without the actor type", Self::as_str)
    }

    const fn as_str(self) -> &'static str {
        match self {
            Self::Reported => "the host changed its actor types",
            Self::Terminating => "the host's pod is terminating",
            Self::Closed => "the host's stream closed",
            Self::Lost => "the connection to the host was lost",
            Self::Unresponsive => "the host did not acknowledge a table in time",
            Self::Gone => "the unreachable host has stopped",
            Self::LeaseExpired => "the lease of the unreachable host has expired",
            Self::Expired => "the host was unreachable for too long",
        }
    }
}

#[cfg(test)]
mod tests;
