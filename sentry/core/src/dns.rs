//! Host names in certificates: only the services that the API server or etcd calls have any.

/// The largest `dapr_scheduler.replicaCount` of the chart. Every certificate of a scheduler has the
/// names of all possible pods, so that running etcds accept the pods of a scale-up.
const MAX_SCHEDULERS: u8 = 5;

/// The host names of the service `app_id` of the control plane in `namespace`, whose own
/// namespace is `own_namespace`; none for every other workload. Schedulers outside of a cluster are at
/// `schedulers` besides.
///
/// `domain` is the cluster's DNS domain. The scheduler refuses to start without these very
/// names (Dapr: `pkg/sentry/server/server.go`).
pub fn names(
    app_id: &str,
    namespace: &str,
    own_namespace: &str,
    domain: &str,
    schedulers: &[String],
) -> Vec<String> {
    match app_id {
        _ if namespace != own_namespace => Vec::new(),
        "dapr-injector" => vec![format!("dapr-sidecar-injector.{namespace}.svc")],
        "dapr-operator" => vec![format!("dapr-webhook.{namespace}.svc")],
        "dapr-scheduler" => {
            let service = format!("dapr-scheduler-server.{namespace}.svc.{domain}");
            let pod = |index| format!("dapr-scheduler-server-{index}.{service}");
            (0..MAX_SCHEDULERS)
                .map(pod)
                .chain(schedulers.iter().cloned())
                .collect()
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::injector("dapr-injector", "ns", &["dapr-sidecar-injector.ns.svc"])]
    #[case::operator("dapr-operator", "ns", &["dapr-webhook.ns.svc"])]
    #[case::elsewhere("dapr-operator", "other", &[])]
    #[case::placement("dapr-placement", "ns", &[])]
    #[case::app("myapp", "ns", &[])]
    #[case::scheduler("dapr-scheduler", "ns", &[
        "dapr-scheduler-server-0.dapr-scheduler-server.ns.svc.cluster.local",
        "dapr-scheduler-server-1.dapr-scheduler-server.ns.svc.cluster.local",
        "dapr-scheduler-server-2.dapr-scheduler-server.ns.svc.cluster.local",
        "dapr-scheduler-server-3.dapr-scheduler-server.ns.svc.cluster.local",
        "dapr-scheduler-server-4.dapr-scheduler-server.ns.svc.cluster.local",
        "10.0.0.1",
    ])]
    fn gives_names_to_three_services(
        #[case] app_id: &str,
        #[case] namespace: &str,
        #[case] expected: &[&str],
    ) {
        let schedulers = ["10.0.0.1".to_owned()];
        let names = names(app_id, namespace, "ns", "cluster.local", &schedulers);
        assert_eq!(names, expected);
    }
}
