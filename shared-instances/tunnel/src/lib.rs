//! The tunnel through which a shared instance calls a process outside the cluster.
//!
//! The client (`trilby connect`) opens a WebSocket to the instance's proxy, so it needs no inbound
//! port. Inside the WebSocket, the roles are reversed: the proxy is an HTTP/2 client, and `trilby
//! connect` is an HTTP/2 server (`docs/adr/0021`).
//!
//! ```text
//! client ── GET /trilby/connect, Hello ──────────────────> proxy
//!        <─ 101, Welcome ─────────────────────────────────
//!        <─ binary messages: HTTP/2 ─────────────────────>
//!        ── text messages: ClientState ──────────────────>
//!        <─ text messages: InstanceState ─────────────────
//!        <─ pings ───────────────────────────────────────>
//! ```

mod handshake;
mod link;

pub use handshake::{Hello, HelloError, PATH, Refusal, Welcome, accept, open};
pub use link::{ClientState, InstanceState, Link, LinkError, Stream};
