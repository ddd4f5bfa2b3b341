//! `trilby server status`: reports the status of the control plane on this host and its peers.

mod job_streams;
pub(crate) mod reachability;

use std::{
    io::{Write, stdout},
    process::ExitCode,
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};
use clap::Args;
use jiff::Timestamp;
use prometheus_client::metrics::gauge::ConstGauge;
use tokio::runtime::Builder;
use trilby_config::GoDuration;
use trilby_diagnostics::prometheus::series;
use trilby_runtime::Process;

use crate::{app_host::agent, peer_settings::PeerSettings, probe};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a problem of the sidecars must last. A sidecar that starts, stops or loses its network
/// does not open or close all of its connections at once.
const SETTLING_TIME: Duration = Duration::from_secs(20);

const JOBS: &str = "trilby_scheduler_jobs";
const ACTOR_HOSTS: &str = "dapr_placement_actor_runtimes_total";
const PAUSED: &str = "trilby_server_scheduler_paused";
/// The counts that the report shows. Each entry has the text to print, the metric name, and an
/// optional value of the `state` label to filter by.
const COUNTS: [(&str, &str, Option<&str>); 8] = [
    ("PAUSED schedulers", PAUSED, None),
    ("sidecars", "dapr_placement_runtimes_total", None),
    ("  with actors", ACTOR_HOSTS, None),
    ("jobs and reminders", JOBS, None),
    ("  overdue", JOBS, Some("overdue")),
    ("  without a sidecar", JOBS, Some("undeliverable")),
    (
        "certificates issued",
        "dapr_sentry_cert_sign_success_total",
        None,
    ),
    ("  rejected", "dapr_sentry_cert_sign_failure_total", None),
];
/// The timestamps that the report shows. Each entry has the text to print and the metric name. The
/// earliest value across all hosts is shown.
const TIMESTAMPS: [(&str, &str); 2] = [
    ("next job due", "trilby_scheduler_next_due_timestamp"),
    ("issuer expires", "dapr_sentry_issuercert_expiry_timestamp"),
];

/// Pairs of a `/healthz` check name and an explanation. The report shows the explanation instead of
/// the name.
const HEALTH_CHECKS: [(&str, &str); 4] = [
    (
        agent::HEALTH_CHECK,
        "a server that accepts this app host (`journalctl -u trilby` shows the cause)",
    ),
    (
        "scheduler-database",
        "the PostgreSQL database (`journalctl -u trilby` shows the cause)",
    ),
    (
        "scheduler-etcd-embed",
        "the job store (is the disk full, is a majority of hosts down, or is port 2380 blocked? \
         `trilby scheduler recover --dry-run` shows the state of each host)",
    ),
    (
        "placement-raft-leadership",
        "a placement leader (is a majority of hosts down, or is port 8201 blocked?)",
    ),
];
const ETCD_LEADER: &str = "an etcd leader (is a majority of hosts down, or is port 2380 blocked?)";

/// Flags of `trilby server status`.
#[derive(Args, Clone, Debug)]
pub(crate) struct Flags {
    /// Wait up to this duration for all control plane hosts to become ready (2m if no value is
    /// given)
    #[arg(long, value_name = "DURATION", num_args = 0..=1, default_missing_value = "2m")]
    wait: Option<GoDuration>,
    /// Hostname or IP address of the control plane
    #[arg(long, default_value = "127.0.0.1")]
    host: String,
    /// Port of the control plane's health endpoint (/healthz)
    #[arg(long, default_value_t = 58080, value_name = "PORT")]
    healthz_port: u16,
    /// Port of the control plane's Prometheus metrics endpoint
    #[arg(long, default_value_t = 59090, value_name = "PORT")]
    metrics_port: u16,
}

/// Status of one control plane host.
struct HostStatus {
    name: String,
    metrics: String,
    /// The reason why the host is not ready, or `None` if it is ready.
    problem: Option<String>,
}

/// Status of the control plane, as seen from one host.
struct Status {
    hosts: Vec<HostStatus>,
    /// The reason why sidecars cannot use the hosts. It is checked only if all hosts are ready.
    sidecar_problem: Option<String>,
}

/// Prints the status. Returns exit code 1 if any host is not ready, or if sidecars cannot use one.
///
/// # Errors
/// Fails if the metrics endpoint at `--host` does not respond.
pub(crate) fn run(flags: &Flags) -> Result<ExitCode> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let started = Instant::now();
    let wait = flags.wait.and_then(GoDuration::as_std);
    let mut first_seen: Option<Instant> = None;
    let status = loop {
        let status = runtime.block_on(flags.status());
        let is_suspect = matches!(&status, Ok(status) if status.sidecar_problem.is_some());
        first_seen = is_suspect.then(|| first_seen.unwrap_or_else(Instant::now));
        let may_settle = first_seen.is_some_and(|time| time.elapsed() < SETTLING_TIME);
        let has_time = may_settle || Some(started.elapsed()) < wait;
        if !has_time || status.as_ref().is_ok_and(Status::is_ready) {
            break status?;
        }
        sleep(POLL_INTERVAL);
    };
    // Ignore errors: standard output may already be closed.
    let _ = stdout().write_all(report(&status).as_bytes());
    Ok(u8::from(!status.is_ready()).into())
}

/// Makes the status show that the scheduler is paused. A paused scheduler is ready, because a move
/// of the jobs needs its store.
pub(crate) fn publish_pause(process: &Process) {
    let help = "1 if the setting scheduler-paused is true";
    process.metrics(|registry| registry.register(PAUSED, help, ConstGauge::new(1_i64)));
}

// === impl Status ===

impl Status {
    fn is_ready(&self) -> bool {
        self.sidecar_problem.is_none() && self.hosts.iter().all(|host| host.problem.is_none())
    }
}

// === impl Flags ===

impl Flags {
    async fn status(&self) -> Result<Status> {
        let mut status = Status {
            hosts: self.hosts().await?,
            sidecar_problem: None,
        };
        if status.is_ready() {
            let blocked = reachability::problem(&self.host, self.healthz_port).await;
            status.sidecar_problem = blocked.or_else(|| job_streams::problem(&status.hosts));
        }
        Ok(status)
    }

    async fn hosts(&self) -> Result<Vec<HostStatus>> {
        let own = probe::metrics(&self.host, self.metrics_port).await;
        let own = own.context(
            "failed to reach the control plane; start trilby dev or trilby server, or check \
             --host and --metrics-port",
        )?;
        let settings = PeerSettings::parse(&own);
        let mut hosts = Vec::new();
        for (name, host) in settings.peers() {
            hosts.push(self.host_status(name, host, Some(&settings)).await);
        }
        if hosts.is_empty() {
            hosts.push(self.host_status("control plane", &self.host, None).await);
        }
        Ok(hosts)
    }

    async fn host_status(
        &self,
        name: &str,
        host: &str,
        expected: Option<&PeerSettings>,
    ) -> HostStatus {
        let mut metrics = String::new();
        let checked = async {
            metrics = probe::metrics(host, self.metrics_port).await?;
            if let Some(difference) =
                expected.and_then(|settings| settings.difference(&PeerSettings::parse(&metrics)))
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
        HostStatus {
            name: name.to_owned(),
            metrics,
            problem,
        }
    }
}

/// Describes what a host is waiting for, based on its failing health checks and its metrics.
///
/// The health checks alone are not enough, because the scheduler reports itself as healthy even
/// without a quorum. The scheduler must do so, because Kubernetes would prevent unhealthy replicas
/// from discovering each other.
fn waits_for(unmet: Option<String>, metrics: &str) -> Option<String> {
    let explain = |unmet: String| {
        let replace = |text: String, (check, meaning): &(&str, &str)| text.replace(check, meaning);
        HEALTH_CHECKS.iter().fold(unmet, replace)
    };
    let has_no_leader = series(metrics, "etcd_server_has_leader").any(|(_, value)| value == 0);
    let leader = || has_no_leader.then(|| ETCD_LEADER.to_owned());
    unmet.map(explain).or_else(leader)
}

fn report(status: &Status) -> String {
    let hosts = &status.hosts;
    let all = |name| {
        hosts
            .iter()
            .flat_map(move |host| series(&host.metrics, name))
    };
    let readiness = hosts.iter().map(|host| {
        (
            &*host.name,
            host.problem.as_deref().unwrap_or("ready").to_owned(),
        )
    });
    let access = status.sidecar_problem.iter();
    let access = access.map(|problem| ("sidecar access", format!("not ready: {problem}")));
    let counts = COUNTS.into_iter().filter_map(|(label, name, state)| {
        let samples =
            all(name).filter(|sample| state.is_none() || sample.0.get("state").copied() == state);
        Some((
            label,
            samples
                .map(|sample| sample.1)
                .reduce(i64::saturating_add)?
                .to_string(),
        ))
    });
    let times = TIMESTAMPS.into_iter().filter_map(|(label, name)| {
        let earliest = Timestamp::from_second(all(name).map(|sample| sample.1).min()?);
        Some((label, earliest.ok()?.to_string()))
    });
    let lines = readiness.chain(access).chain(counts).chain(times);
    let lines: Vec<_> = lines
        .map(|(label, value)| format!("{label:<21} {value}\n"))
        .collect();
    lines.concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn healthy_host_without_etcd_leader_is_not_ready() {
        let waits = |metrics| waits_for(None, metrics);
        assert_eq!(waits("etcd_server_has_leader 0").unwrap(), ETCD_LEADER);
        assert_eq!([waits("etcd_server_has_leader 1"), waits("")], [None, None]);
    }

    #[test]
    fn report_sums_hosts_and_omits_missing_metrics() {
        let metrics = "# TYPE trilby_scheduler_jobs gauge\n\
                       trilby_scheduler_jobs{state=\"scheduled\"} 2\n\
                       trilby_scheduler_jobs{state=\"overdue\"} 3\n\
                       dapr_sentry_issuercert_expiry_timestamp 60\n";
        let host_status = |name: &str, problem: Option<&str>| HostStatus {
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
        let report = report(&Status {
            hosts: vec![
                host_status("vm1", None),
                host_status("vm2", Some("not ready")),
            ],
            sidecar_problem: None,
        });
        assert_eq!(report.lines().collect::<Vec<_>>(), expected);
    }
}
