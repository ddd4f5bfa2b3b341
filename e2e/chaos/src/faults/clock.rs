//! The fault that moves the wall clock of a node.

use std::{process::Command, time::Duration};

use anyhow::{Result, ensure};
use jiff::SignedDuration;
use tokio::time::sleep;
use trilby_test_process::{Signal, output, signal, usage};
use trilby_testbed::{Node, Testbed};

const SCRIPT: &str = include_str!("step_clock.py");

/// Moves the wall clock of the node's processes by `offset`, and corrects it after `duration`.
pub(super) async fn step(
    testbed: &Testbed,
    node: Node,
    offset: SignedDuration,
    duration: Duration,
) -> Result<()> {
    ensure!(cfg!(target_arch = "x86_64"), "clock steps require x86-64");
    set_offset(testbed, node, offset)?;
    sleep(duration).await;
    set_offset(testbed, node, SignedDuration::ZERO)
}

fn set_offset(testbed: &Testbed, node: Node, offset: SignedDuration) -> Result<()> {
    let pids = usage::family(testbed.member(node)?.pid()?)?;
    let signal_all = |kind| pids.iter().try_for_each(|&pid| signal(pid, kind));
    let mut python = Command::new("python3");
    python.args(["-c", SCRIPT, &offset.as_secs().to_string()]);
    python.args(pids.iter().map(u32::to_string));
    // A running thread could execute half of a new instruction.
    signal_all(Signal::STOP)?;
    output(&mut python)?;
    signal_all(Signal::CONT)
}
