//! Compares the CPU time per request of the proxy with that of `haproxy`, for one hop.
//!
//! ```text
//! h2load --TLS 1.3--> the proxy or HAProxy --no TLS--> a backend that responds with a file
//! ```
//!
//! Both peers have one thread and the same certificate. Both check and remove an API token, and
//! reuse their connections to the backend. Only the proxy also enforces the limits and the fair share
//! of its client, chooses a replica, and counts the call in its metrics.
//!
//! The client and the backends are Debian's programs, so the load does not depend on the Cargo profile
//! of the benchmark.

mod protocol;
mod servers;

use std::path::Path;

use anyhow::Result;
use trilby_test_process::{summary, usage};

use crate::figures::{Figure, interleaved_medians};
use protocol::Protocol;
use servers::{Files, Server};

const ROUNDS: usize = 5;
const WARM_UP_REQUESTS: u32 = 2_000;
/// Number of requests in one run. They take many of the clock ticks in which Linux reports CPU time.
const REQUESTS: u32 = 50_000;
/// The goal for the proxy's CPU time, divided by that of `haproxy`.
const GOAL: f64 = 1.1;

/// Measures the release build of the proxy, and reports a table. A missed goal is not a failure.
pub(crate) fn run(workspace: &Path) -> Result<()> {
    let proxy = workspace.join("target/release/proxy");
    let files = Files::create()?;
    let mut lines = vec![
        "| CPU per request, µs | Proxy | HAProxy | Ratio | Goal, at most |".to_owned(),
        "|---|--:|--:|--:|--:|".to_owned(),
    ];
    for protocol in Protocol::ALL {
        eprintln!("measuring: one hop, {}", protocol.name());
        let backend = Server::backend(&files, protocol)?;
        let peers = [
            Server::proxy(&proxy, &files, &backend)?,
            Server::haproxy(&files, protocol, &backend)?,
        ];
        let [proxy, haproxy] = interleaved_medians(ROUNDS, &peers, |peer| {
            Ok(vec![cpu_per_request(&files, protocol, peer)?])
        })?;
        lines.push(proxy[0].row_with_goal(&haproxy[0], GOAL));
    }
    summary::table("hop", lines.join("\n"));
    Ok(())
}

fn cpu_per_request(files: &Files, protocol: Protocol, peer: &Server) -> Result<Figure> {
    protocol.load(peer.port, &files.message, WARM_UP_REQUESTS)?;
    let before = usage::cpu(peer.process.pid())?;
    protocol.load(peer.port, &files.message, REQUESTS)?;
    let used = usage::cpu(peer.process.pid())?.saturating_sub(before);
    let micros = used.as_secs_f64() * 1e6 / f64::from(REQUESTS);
    Ok(Figure::new(protocol.name(), "µs", micros))
}
