//! Detects from the metrics of the servers that a connected sidecar cannot use a scheduler.
//!
//! daprd opens the same number of job streams to every advertised scheduler, and at least one if it
//! hosts actors. The number is a flag of daprd, so these lower bounds are all that a server knows.
//! Placement keeps counting a sidecar whose app fails daprd's health checks, which closes its streams.

use trilby_diagnostics::prometheus::series;

use super::{ACTOR_HOSTS, HostStatus, PAUSED};

const STREAMS: &str = "dapr_scheduler_sidecars_connected";
const PLACEMENT_LEADER: &str = "dapr_placement_leader_status";
/// Exists only with PostgreSQL, where sidecars do not use the standbys.
const SCHEDULER_LEADER: &str = "trilby_scheduler_leader";

/// Describes the first scheduler that lacks job streams, and the remedy.
pub(super) fn problem(hosts: &[HostStatus]) -> Option<String> {
    let value = |host: &HostStatus, name| {
        let values = series(&host.metrics, name).map(|sample| sample.1);
        values.reduce(i64::saturating_add)
    };
    let schedulers = hosts
        .iter()
        .filter(|host| value(host, PAUSED).is_none() && value(host, SCHEDULER_LEADER) != Some(0))
        .filter_map(|host| Some((&host.name, value(host, STREAMS)?)));
    let actor_hosts = hosts
        .iter()
        .filter(|host| value(host, PLACEMENT_LEADER) == Some(1))
        .filter_map(|host| value(host, ACTOR_HOSTS));
    let all_streams = schedulers.clone().map(|(_, streams)| streams);
    let expected = all_streams.chain(actor_hosts).max()?;
    let (name, streams) = schedulers.min_by_key(|(_, streams)| *streams)?;
    (streams < expected).then(|| {
        format!(
            "a connected sidecar cannot use the scheduler ({name} has {streams} job streams, and \
             needs at least {expected}); allow the scheduler's port in the firewalls, check that \
             the sidecars reach the addresses in `peers` and --scheduler-host-address, and that \
             their apps are healthy"
        )
    })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    const LEADS_TWO: [(&str, i64); 2] = [(PLACEMENT_LEADER, 1), (ACTOR_HOSTS, 2)];

    /// Returns the problem of servers with these numbers of streams. The first has more metrics.
    fn check(streams: &[i64], first: &[(&str, i64)]) -> Option<String> {
        let host = |(count, number)| HostStatus {
            name: format!("vm{number}"),
            metrics: format!("{STREAMS} {count}"),
            problem: None,
        };
        let mut hosts: Vec<_> = streams.iter().zip(1..).map(host).collect();
        let lines = first
            .iter()
            .map(|(name, value)| format!("\n{name} {value}"));
        hosts[0].metrics.extend(lines);
        problem(&hosts)
    }

    #[rstest]
    #[case(&[0], &LEADS_TWO, "vm1 has 0 job streams, and needs at least 2")]
    #[case(&[6, 3, 6], &LEADS_TWO, "vm2 has 3 job streams, and needs at least 6")]
    #[case(&[3, 3, 0], &[], "vm3 has 0 job streams, and needs at least 3")]
    fn names_the_scheduler_that_lacks_streams(
        #[case] streams: &[i64],
        #[case] first: &[(&str, i64)],
        #[case] expected: &str,
    ) {
        let problem = check(streams, first).unwrap();
        assert!(problem.contains(expected), "{problem}");
    }

    #[rstest]
    #[case::no_sidecars(&[0, 0, 0], &[])]
    #[case::one_stream_each(&[2, 2, 2], &LEADS_TWO)]
    #[case::former_placement_leader(&[0], &[(PLACEMENT_LEADER, 0), (ACTOR_HOSTS, 2)])]
    #[case::standby(&[0, 3], &[(SCHEDULER_LEADER, 0)])]
    #[case::paused(&[0, 3], &[(PAUSED, 1)])]
    fn accepts_healthy_servers(#[case] streams: &[i64], #[case] first: &[(&str, i64)]) {
        assert_eq!(check(streams, first), None);
    }
}
