//! DNS names in certificates. A service gets DNS names only if the API server or etcd connects to
//! it.

/// Maximum value of `dapr_scheduler.replicaCount` in the Helm chart. Every scheduler certificate
/// lists the DNS names for this many pods. Running etcd members can therefore verify the pods that
/// a scale-up adds.
const MAX_SCHEDULERS: u8 = 5;

/// Returns the DNS names for the certificate of `app_id` in `namespace`.
///
/// Only the injector, the operator and the scheduler get DNS names. They must run in the control
/// plane's namespace (`own_namespace`). `schedulers` holds the host names of schedulers outside
/// Kubernetes, which are added to the scheduler's certificate.
///
/// `domain` is the cluster's DNS domain. The scheduler does not start without these exact names
/// (Dapr: `pkg/sentry/server/server.go`).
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
    #[case::other_namespace("dapr-operator", "other", &[])]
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
    fn only_injector_operator_and_scheduler_get_dns_names(
        #[case] app_id: &str,
        #[case] namespace: &str,
        #[case] expected: &[&str],
    ) {
        let schedulers = ["10.0.0.1".to_owned()];
        let names = names(app_id, namespace, "ns", "cluster.local", &schedulers);
        assert_eq!(names, expected);
    }
}
