//! The summary that `trilby dev` prints once all services are ready.

use std::{
    env,
    io::{Write, stdout},
    path::{Path, PathBuf},
    time::Duration,
};

use super::{dapr_home::DaprHome, flags::Flags};
use crate::command_lines::trust_anchors;

/// Startup summary: the address of each service, missing prerequisites and the next command to run.
pub(super) struct Greeting {
    pub(super) flags: Flags,
    pub(super) data: PathBuf,
    pub(super) home: DaprHome,
}

// === impl Greeting ===

impl Greeting {
    pub(super) fn print(&self, elapsed: Duration) {
        // Ignore errors: standard output may already be closed.
        let _ = stdout().write_all(self.text(elapsed).as_bytes());
    }

    fn text(&self, elapsed: Duration) -> String {
        let Flags { listen, ports, .. } = &self.flags;
        let service_line = |name: &str, port: u16, note: &str| {
            let line = format!("{name:<10} {:<17} {note}", format!("{listen}:{port}"));
            format!("{}\n", line.trim_end())
        };
        let storage = if self.flags.ephemeral {
            "jobs are deleted on exit".to_owned()
        } else {
            format!("jobs are stored in {}", display_path(&self.data))
        };
        let mut text = service_line("placement", ports.placement, "")
            + &service_line("scheduler", ports.scheduler, &storage);
        if self.flags.mtls {
            text += &service_line("sentry", ports.sentry, "");
            text += &self.certificates();
        }
        if self.flags.is_exposed() {
            text += "warning: any client that reaches these ports can control actors and jobs \
                     without authentication\n";
        }
        for remedy in self.home.missing_prerequisites(self.flags.mtls) {
            text += remedy;
            text += "\n";
        }
        let next = self.next();
        text + &format!("ready in {} ms; next: {next}\n", elapsed.as_millis())
    }

    /// Returns instructions for enabling mTLS in daprd's Configuration and environment.
    fn certificates(&self) -> String {
        let anchors = trust_anchors(&self.data);
        format!(
            "sidecars must use mTLS: set spec.mtls.enabled to true in ~/.dapr/config.yaml, and run\n  \
             export NAMESPACE=default DAPR_TRUST_ANCHORS=\"$(cat '{}')\"\n",
            anchors.display()
        )
    }

    /// Returns an example `dapr run` command, with flags for any ports that differ from the
    /// defaults.
    fn next(&self) -> String {
        let ports = &self.flags.ports;
        let chosen = [
            ("--placement-host-address", ports.placement, 50005),
            ("--scheduler-host-address", ports.scheduler, 50006),
        ];
        let others = chosen
            .into_iter()
            .filter(|(_, port, default)| port != default);
        let others = others.map(|(flag, port, _)| format!("{flag} localhost:{port} "));
        let others: String = others.collect();
        format!("dapr run --app-id hello {others}-- ./hello")
    }
}

/// Formats a path for display, abbreviating the home directory as `~`.
fn display_path(path: &Path) -> String {
    let home = env::home_dir().unwrap_or_default();
    let relative = path
        .strip_prefix(home)
        .map(|relative| Path::new("~").join(relative));
    relative
        .unwrap_or_else(|_| path.to_owned())
        .display()
        .to_string()
}
