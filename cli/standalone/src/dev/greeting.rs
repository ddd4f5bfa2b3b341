//! What a person reads when all parts are ready.

use std::{
    env,
    io::{Write, stdout},
    path::{Path, PathBuf},
    time::Duration,
};

use super::{dapr_home::DaprHome, flags::Flags};
use crate::command_lines::trust_anchors;

/// Where everything is, and what to do next.
pub(super) struct Greeting {
    pub(super) flags: Flags,
    pub(super) data: PathBuf,
    pub(super) home: DaprHome,
}

// === impl Greeting ===

impl Greeting {
    pub(super) fn print(&self, taken: Duration) {
        // Nobody may be left to read it.
        let _ = stdout().write_all(self.text(taken).as_bytes());
    }

    fn text(&self, taken: Duration) -> String {
        let Flags { listen, ports, .. } = &self.flags;
        let part = |name: &str, port: u16, note: &str| {
            let line = format!("{name:<10} {:<17} {note}", format!("{listen}:{port}"));
            format!("{}\n", line.trim_end())
        };
        let kept = if self.flags.ephemeral {
            "jobs are not kept".to_owned()
        } else {
            format!("jobs are kept in {}", short(&self.data))
        };
        let mut text =
            part("placement", ports.placement, "") + &part("scheduler", ports.scheduler, &kept);
        if self.flags.mtls {
            text += &part("sentry", ports.sentry, "");
            text += &self.certificates();
        }
        if self.flags.is_reached_by_others() {
            text += "whoever reaches these ports controls actors and jobs without authentication\n";
        }
        for remedy in self.home.lacks(self.flags.mtls) {
            text += remedy;
            text += "\n";
        }
        let next = self.next();
        text + &format!("ready in {} ms; next: {next}\n", taken.as_millis())
    }

    /// What daprd needs to know, in its environment and its Configuration.
    fn certificates(&self) -> String {
        let anchors = trust_anchors(&self.data);
        format!(
            "sidecars without certificates are refused: set spec.mtls.enabled in ~/.dapr/config.yaml, and\n  \
             export NAMESPACE=default DAPR_TRUST_ANCHORS=\"$(cat '{}')\"\n",
            anchors.display()
        )
    }

    /// The command for a first app; it has to be told of ports that are not the usual ones.
    fn next(&self) -> String {
        let ports = &self.flags.ports;
        let chosen = [
            ("--placement-host-address", ports.placement, 50005),
            ("--scheduler-host-address", ports.scheduler, 50006),
        ];
        let others = chosen.into_iter().filter(|(_, port, usual)| port != usual);
        let others = others.map(|(flag, port, _)| format!("{flag} localhost:{port} "));
        let others: String = others.collect();
        format!("dapr run --app-id hello {others}-- ./hello")
    }
}

/// A path as people write it.
fn short(path: &Path) -> String {
    let home = env::home_dir().unwrap_or_default();
    let below = path
        .strip_prefix(home)
        .map(|below| Path::new("~").join(below));
    below
        .unwrap_or_else(|_| path.to_owned())
        .display()
        .to_string()
}
