//! `trilby status`: how the control plane of this machine is, and its peers.

use std::{
    io::{Write, stdout},
    process::ExitCode,
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};
use clap::Args;
use jiff::Timestamp;
use tokio::runtime::Builder;
use trilby_config::GoDuration;
use trilby_diagnostics::prometheus::series;

use crate::{peer_settings::PeerSettings, probe};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

const JOBS: &str = "trilby_scheduler_jobs";
/// Figures: as people call them, as Prometheus does, and their label `state`.
const FIGURES: [(&str, &str, Option<&str>); 7] = [
    ("sidecars", "dapr_placement_runtimes_total", None),
    ("  with actors", "dapr_placement_actor_runtimes_total", None),
    ("jobs and reminders", JOBS, None),
    ("  overdue", JOBS, Some("overdue")),
    ("  without a sidecar", JOBS, Some("undeliverable")),
    (
        "certificates issued",
        "dapr_sentry_cert_sign_success_total",
        None,
    ),
    ("  refused", "dapr_sentry_cert_sign_failure_total", None),
];
/// Times, of which the earliest counts.
const TIMES: [(&str, &str); 2] = [
    ("next job due", "trilby_scheduler_next_due_timestamp"),
    ("issuer expires", "dapr_sentry_issuercert_expiry_timestamp"),
];

/// Targets of `/healthz`, and what they mean here.
const TARGETS: [(&str, &str); 2] = [
    (
        "scheduler-etcd-embed",
        "the store of jobs (is the disk full, are most machines down, or is port 2380 closed?)",
    ),
    (
        "placement-raft-leadership",
        "a leader of placement (are most machines down, or is port 8201 closed?)",
    ),
];
const ETCD_LEADER: &str = "a leader of etcd (are most machines down, or is port 2380 closed?)";

/// What `trilby status` may be told.
#[derive(Args, Clone, Debug)]
pub struct Flags {
    /// Wait up to this long until all machines are ready
    #[arg(long, value_name = "DURATION", num_args = 0..=1, default_missing_value = "2m")]
    wait: Option<GoDuration>,
    /// Where the control plane listens
    #[arg(long, default_value = "127.0.0.1")]
    host: String,
    /// Port of /healthz
    #[arg(long, default_value_t = 58080, value_name = "PORT")]
    healthz_port: u16,
    /// Port of the metrics
    #[arg(long, default_value_t = 59090, value_name = "PORT")]
    metrics_port: u16,
}

/// One machine of the control plane.
struct Machine {
    name: String,
    metrics: String,
    /// Why it is not ready.
    problem: Option<String>,
}

/// Prints it; a failure means that a machine is not ready.
///
/// # Errors
/// If nobody answers.
pub fn run(flags: &Flags) -> Result<ExitCode> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let (begun, wait) = (Instant::now(), flags.wait.and_then(GoDuration::as_std));
    let are_ready = |all: &[Machine]| all.iter().all(|it| it.problem.is_none());
    let mut machines = runtime.block_on(flags.machines());
    while !machines.as_deref().is_ok_and(are_ready) && Some(begun.elapsed()) < wait {
        sleep(POLL_INTERVAL);
        machines = runtime.block_on(flags.machines());
    }
    let machines = machines?;
    // Nobody may be left to read it.
    let _ = stdout().write_all(report(&machines).as_bytes());
    Ok(u8::from(!are_ready(&machines)).into())
}

// === impl Flags ===

impl Flags {
    async fn machines(&self) -> Result<Vec<Machine>> {
        let own = probe::metrics(&self.host, self.metrics_port).await;
        let own = own.context(
            "neither trilby dev nor trilby server answers, or --host or --metrics-port is wrong",
        )?;
        let (settings, mut machines) = (PeerSettings::parse(&own), Vec::new());
        for (name, host) in settings.peers() {
            machines.push(self.machine(name, host, Some(&settings)).await);
        }
        if machines.is_empty() {
            machines.push(self.machine("control plane", &self.host, None).await);
        }
        Ok(machines)
    }

    async fn machine(&self, name: &str, host: &str, expected: Option<&PeerSettings>) -> Machine {
        let mut metrics = String::new();
        let checked = async {
            metrics = probe::metrics(host, self.metrics_port).await?;
            if let Some(difference) =
                expected.and_then(|it| it.difference(&PeerSettings::parse(&metrics)))
            {
                bail!(difference);
            }
            let unmet = probe::waiting_for(host, self.healthz_port).await?;
            waits_for(unmet, &metrics).map_or(Ok(()), |unmet| bail!("waiting for {unmet}"))
        };
        let problem = checked
            .await
            .err()
            .map(|error| format!("not ready: {error:#}"));
        Machine {
            name: name.to_owned(),
            metrics,
            problem,
        }
    }
}

/// What a machine lacks, by the targets of its health that are not met and by its metrics. The scheduler is
/// healthy without a quorum, since Kubernetes would keep its replicas from finding each other.
fn waits_for(unmet: Option<String>, metrics: &str) -> Option<String> {
    let explain = |unmet: String| TARGETS.iter().fold(unmet, |it, (a, b)| it.replace(a, b));
    let has_no_leader = series(metrics, "etcd_server_has_leader").any(|it| it.1 == 0);
    let leader = || has_no_leader.then(|| ETCD_LEADER.to_owned());
    unmet.map(explain).or_else(leader)
}

fn report(machines: &[Machine]) -> String {
    let all = |name| {
        machines
            .iter()
            .flat_map(move |it| series(&it.metrics, name))
    };
    let states = machines.iter().map(|it| {
        (
            &*it.name,
            it.problem.as_deref().unwrap_or("ready").to_owned(),
        )
    });
    let figures = FIGURES.into_iter().filter_map(|(label, name, state)| {
        let wanted = all(name).filter(|it| state.is_none() || it.0.get("state").copied() == state);
        Some((
            label,
            wanted
                .map(|it| it.1)
                .reduce(i64::saturating_add)?
                .to_string(),
        ))
    });
    let times = TIMES.into_iter().filter_map(|(label, name)| {
        let earliest = Timestamp::from_second(all(name).map(|it| it.1).min()?);
        Some((label, earliest.ok()?.to_string()))
    });
    let lines = states.chain(figures).chain(times);
    let lines: Vec<_> = lines
        .map(|(label, value)| format!("{label:<21} {value}\n"))
        .collect();
    lines.concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_healthy_machine_whose_etcd_has_no_leader_is_not_ready() {
        let waits = |metrics| waits_for(None, metrics);
        assert_eq!(waits("etcd_server_has_leader 0").unwrap(), ETCD_LEADER);
        assert_eq!([waits("etcd_server_has_leader 1"), waits("")], [None, None]);
    }

    #[test]
    fn machines_are_added_up_and_parts_that_are_missing_left_out() {
        let metrics = "# TYPE trilby_scheduler_jobs gauge\n\
                       trilby_scheduler_jobs{state=\"scheduled\"} 2\n\
                       trilby_scheduler_jobs{state=\"overdue\"} 3\n\
                       dapr_sentry_issuercert_expiry_timestamp 60\n";
        let machine = |name: &str, problem: Option<&str>| Machine {
            name: name.to_owned(),
            metrics: metrics.to_owned(),
            problem: problem.map(str::to_owned),
        };
        let expected = [
            "vm1                   ready",
            "vm2                   not ready",
            "jobs and reminders    10",
            "  overdue             6",
            "issuer expires        1970-01-01T00:01:00Z",
        ];
        let report = report(&[machine("vm1", None), machine("vm2", Some("not ready"))]);
        assert_eq!(report.lines().collect::<Vec<_>>(), expected);
    }
}
