//! The faults that slow a disk or a network link down. They work with Dapr's programs too.

use std::{process::Command, time::Duration};

use anyhow::Result;
use tokio::time::sleep;
use trilby_test_process::Process;
use trilby_testbed::{Link, Node, SlowRoute, Testbed};

/// Delays each `fsync` of the nodes' processes for `duration`.
pub(super) async fn delay_syncs(
    testbed: &Testbed,
    nodes: &[Node],
    delay: Duration,
    duration: Duration,
) -> Result<()> {
    let mut strace = Command::new("strace");
    let inject = format!(
        "--inject=fsync,fdatasync:delay_enter={}ms",
        delay.as_millis()
    );
    strace.args([
        "--follow-forks",
        "--trace=fsync,fdatasync",
        "--signal=none",
        &inject,
    ]);
    for &node in nodes {
        // Dapr's scheduler runs etcd in its own process.
        let scheduler = testbed.member(node)?.pid()?;
        let etcd = testbed.etcd_pid(node).unwrap_or(scheduler);
        strace.arg(format!("--attach={etcd}"));
    }
    let mut strace = Process::start(&mut strace, &testbed.log("strace"))?;
    sleep(duration).await;
    strace.check_alive()?;
    // strace hangs after SIGTERM if a delayed process has been killed. The kernel detaches it anyway.
    strace.kill()
}

/// Sends all packets between the nodes over `link` for `duration`.
pub(super) async fn degrade_links(
    testbed: &Testbed,
    nodes: &[Node],
    link: Link,
    duration: Duration,
) -> Result<()> {
    let mut selectors = Vec::new();
    for from in nodes {
        let others = nodes.iter().filter(|to| *to != from);
        selectors.extend(others.map(|to| format!("iif {from} to {}", to.ip())));
    }
    let mut route = SlowRoute::start(link, selectors, &testbed.log("slow-route"))?;
    sleep(duration).await;
    route.bypass()?;
    sleep(2 * link.delay).await;
    Ok(())
}
