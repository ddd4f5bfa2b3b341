//! The logic of placement: a state machine for host membership and dissemination rounds.
//!
//! ```text
//!   stream opened, message, stream closed            LOCK, UPDATE, UNLOCK to a stream
//!            ──────────────►  [Namespace]  ──────────────►  [Outbox] of that stream
//!      current time, deadline     │                         close an unresponsive stream
//!                                 └── [Hosts]: what each stream reported, and the [Table]
//!                                     of hosts per actor type, built from those reports
//! ```
//!
//! A *host* is a sidecar that hosts actors, and the *table* lists the hosts of each actor type. A
//! *dissemination round* sends a new table to all sidecars of a namespace.
//!
//! Each [`Namespace`] is one tenant, and tenants share no state. This crate is a *core*: it
//! performs no I/O and does not read the clock. The *shell* (`trilby-placement`) passes in the
//! current time as a [`Now`] and executes the returned [`Command`]s.

pub mod address;
mod authorize;
pub mod host;
pub mod hosts;
pub mod namespace;
pub mod order;
pub mod outbox;
pub mod peers;
pub mod rings;
pub mod roster;
pub mod state;
pub mod stream;
pub mod table;

pub use address::{Address, MESSAGE_LIMIT};
pub use authorize::{AuthorizeError, Client, authorize};
pub use host::{Host, Operation};
pub use hosts::Hosts;
pub use namespace::{Command, Counts, Event, Namespace, Now, Release, RoundTimeout, Settings};
pub use order::{Order, Step};
pub use outbox::Outbox;
pub use peers::{Peers, PeersError};
pub use rings::Rings;
pub use roster::{Change, Roster, Update};
pub use state::{StateTable, StateTables};
pub use stream::StreamId;
pub use table::Table;
