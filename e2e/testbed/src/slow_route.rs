//! Delays and drops selected packets. Many kernels of test hosts lack netem, so a script forwards the
//! packets through a TUN device.

use std::{path::Path, process::Command, time::Duration};

use anyhow::Result;
use trilby_test_process::{Process, until};

use crate::{network::ip, testbed::DEADLINE};

const SCRIPT: &str = include_str!("slow_route.py");
/// The name of the TUN device, from which the delayed packets return to the kernel.
pub const SLOW_DEVICE: &str = "trilby-slow";
/// The routing table that leads to that device.
const TABLE: &str = "77";

/// The properties of a network link in one direction.
#[derive(Clone, Copy, Debug)]
pub struct Link {
    /// The time by which each packet is delayed.
    pub delay: Duration,
    /// The share of packets that are dropped, from 0 to 1.
    pub loss: f64,
}

/// A detour for some packets in the current network namespace. Only one can exist at a time. Dropping
/// this value removes it, and discards the packets that are still on their way.
#[derive(Debug)]
pub struct SlowRoute {
    script: Process,
    selectors: Vec<String>,
}

impl SlowRoute {
    /// Sends the packets that match any of the `selectors` of `ip rule` over `link`.
    pub fn start(link: Link, selectors: Vec<String>, log: &Path) -> Result<Self> {
        let mut python = Command::new("python3");
        python.args(["-c", SCRIPT, SLOW_DEVICE]);
        python.args([link.delay.as_secs_f64(), link.loss].map(|number| number.to_string()));
        let script = Process::start(&mut python, log)?;
        let mut route = Self { script, selectors };
        until("the TUN device exists", DEADLINE, || {
            route.script.check_alive()?;
            Ok(ip(&format!("link set dev {SLOW_DEVICE} up")).ok())
        })?;
        ip(&format!(
            "route add default dev {SLOW_DEVICE} table {TABLE}"
        ))?;
        for selector in &route.selectors {
            ip(&format!("rule add {selector} table {TABLE}"))?;
        }
        Ok(route)
    }

    /// Sends further packets the normal way. The packets that are on their way still arrive.
    pub fn bypass(&mut self) -> Result<()> {
        for selector in self.selectors.drain(..) {
            ip(&format!("rule delete {selector} table {TABLE}"))?;
        }
        self.script.check_alive()
    }
}

impl Drop for SlowRoute {
    fn drop(&mut self) {
        // A remaining rule has no effect without the device.
        let _ = self.bypass();
    }
}
