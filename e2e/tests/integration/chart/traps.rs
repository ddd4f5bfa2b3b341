//! Checks that known pitfalls of Dapr's chart and the `dapr` CLI do not affect Trilby's chart.

use rstest::rstest;
use serde_json::{Value, json};

use crate::chart::{named, objects, of_kind, parsed, render, variable, workloads};

/// Checks that `global.registry` and `global.tag` do not change the daprd image. The `dapr` CLI
/// sets these two values on every install and upgrade, and resets all other values.
#[test]
#[ignore = "needs Helm"]
fn registry_and_tag_do_not_change_the_daprd_image() {
    let objects = objects(&["global.registry=registry.example", "global.tag=9.9.9"]);
    let images: Vec<&str> = workloads(&objects)
        .into_iter()
        .filter_map(|workload| {
            workload["spec"]["template"]["spec"]["containers"][0]["image"].as_str()
        })
        .collect();
    for service in ["operator", "sentry", "injector", "placement", "scheduler"] {
        let expected = format!("registry.example/{service}:9.9.9");
        assert!(images.contains(&&*expected), "{expected}: {images:?}");
    }
    let sidecar = variable(&objects, "dapr-sidecar-injector", "SIDECAR_IMAGE");
    assert_eq!(sidecar.as_deref(), Some("ghcr.io/dapr/daprd:1.18.12"));
}

/// Checks that the chart's version differs from every Dapr release. `dapr renew-certificate` reads
/// the version from the operator's image tag and downloads the chart of that version. If a Dapr
/// release had the same version, the command would download Dapr's chart instead of Trilby's.
#[test]
#[ignore = "needs Helm"]
fn version_differs_from_every_dapr_release() {
    let objects = objects(&[]);
    let image =
        named(&objects, "Deployment", "dapr-operator")["spec"]["template"]["spec"]["containers"][0]
            ["image"]
            .as_str()
            .unwrap()
            .to_owned();
    let (_, tag) = image.rsplit_once(':').unwrap();
    let label = &objects[0]["metadata"]["labels"]["app.kubernetes.io/version"];
    assert_eq!(label, tag);
    assert!(tag.starts_with("1.18.12-trilby."), "{tag}");
    let chart = std::fs::read_to_string(super::workspace().join("charts/dapr/Chart.yaml"));
    let chart: Value = trilby_config::yaml::from_str(&chart.unwrap()).unwrap();
    assert_eq!((&chart["version"], &chart["appVersion"]), (label, label));
    // The services mark the objects that they create, especially CRDs, with this version.
    assert_eq!(label, env!("CARGO_PKG_VERSION"));
}

/// Checks that no rendered manifest contains a certificate. The controllers manage the CA bundles,
/// and Helm would overwrite them with any bundle in a manifest. Helm preserves a field only if the
/// manifests have never set it.
#[test]
#[ignore = "needs Helm"]
fn no_manifest_has_a_certificate() {
    let rendered = render(&[]).unwrap();
    assert!(!rendered.contains("BEGIN"));
    let objects = parsed(&rendered);
    let with_bundle = objects
        .iter()
        .find(|object| object.to_string().contains("\"caBundle\""));
    assert!(with_bundle.is_none(), "{with_bundle:?}");
    for kind in ["Secret", "ConfigMap"] {
        let bundle = named(&objects, kind, "dapr-trust-bundle");
        // Without the empty map, Helm would remove all data when upgrading from a release that set
        // certificates.
        assert_eq!(bundle["data"], json!({}), "{bundle}");
        assert_eq!(
            bundle["metadata"]["annotations"]["helm.sh/resource-policy"],
            "keep"
        );
    }
}

/// Checks that extra containers come after the service's container. The `dapr` CLI assumes that the
/// first container is the service.
#[rstest]
#[ignore = "needs Helm"]
fn extra_containers_come_after_the_service(
    #[values(
        "operator",
        "sentry",
        "injector",
        "placement",
        "scheduler",
        "sharedInstances"
    )]
    service: &str,
) {
    let extra = format!("global.extraContainers.{service}[0].name=extra");
    let objects = objects(&[&extra]);
    let with_two: Vec<_> = workloads(&objects)
        .into_iter()
        .filter(|workload| !workload["spec"]["template"]["spec"]["containers"][1].is_null())
        .collect();
    assert_eq!(with_two.len(), 1);
    let containers = &with_two[0]["spec"]["template"]["spec"]["containers"];
    assert_eq!(containers[0]["name"], with_two[0]["metadata"]["name"]);
    assert_eq!(containers[1]["name"], "extra");
}

#[test]
#[ignore = "needs Helm"]
fn disruption_budgets_select_by_app_label_and_set_one_limit() {
    let objects = objects(&[
        "global.ha.enabled=true",
        "global.labels.team=x",
        "global.ha.disruption.minimumAvailable=2",
    ]);
    let budgets = of_kind(&objects, "PodDisruptionBudget");
    assert_eq!(budgets.len(), 6);
    for budget in budgets {
        let selector = budget["spec"]["selector"]["matchLabels"].as_object();
        let keys: Vec<_> = selector.unwrap().keys().collect();
        assert_eq!(keys, ["app"]);
        assert!(budget["spec"]["maxUnavailable"].is_null(), "{budget}");
        assert_eq!(budget["spec"]["minAvailable"], 2);
    }
}

/// Checks that placement's StatefulSet has no volume claim templates. Kubernetes does not allow
/// changes to these templates, so users could not turn HA on or off later.
#[rstest]
#[ignore = "needs Helm"]
fn placement_has_no_volume_claims(#[values("false", "true")] ha: &str) {
    let objects = objects(&[&format!("global.ha.enabled={ha}")]);
    let placement = named(&objects, "StatefulSet", "dapr-placement-server");
    assert!(placement["spec"]["volumeClaimTemplates"].is_null());
}

/// Checks that sidecars get a placement address that stays valid when placement's implementation or
/// port changes. A sidecar keeps the address that it started with.
#[test]
#[ignore = "needs Helm"]
fn sidecars_get_a_stable_placement_address() {
    let objects = objects(&["dapr_placement.ports.apiPort=50006"]);
    let address = variable(&objects, "dapr-sidecar-injector", "ACTORS_SERVICE_ADDRESS");
    assert_eq!(address.as_deref(), Some("dapr-placement:50005"));
    let service = named(&objects, "Service", "dapr-placement");
    let policy = &service["metadata"]["annotations"]["helm.sh/resource-policy"];
    assert_eq!(policy, "keep");
    let spec = &service["spec"];
    assert!(spec["clusterIP"].is_null() && spec["publishNotReadyAddresses"].is_null());
    assert_eq!(spec["ports"][0]["port"], 50005);
    assert_eq!(spec["ports"][0]["targetPort"], 50006);
}

/// Checks that DNS includes unready placement pods only if there are several. These become ready only
/// after they have elected a leader. For the election, they must find each other through DNS.
#[rstest]
#[ignore = "needs Helm"]
fn unready_placement_pods_are_in_dns_only_with_peers(#[values(1, 3)] replicas: u8) {
    let objects = objects(&[&format!("dapr_placement.replicaCount={replicas}")]);
    let service = named(&objects, "Service", "dapr-placement-server");
    assert_eq!(service["spec"]["publishNotReadyAddresses"], replicas > 1);
}

#[rstest]
#[ignore = "needs Helm"]
fn the_scheduler_lists_as_many_etcd_peers_as_it_has_replicas(#[values(1, 3, 5)] count: usize) {
    let objects = objects(&[&format!("dapr_scheduler.replicaCount={count}")]);
    let spec = &named(&objects, "StatefulSet", "dapr-scheduler-server")["spec"];
    assert_eq!(spec["replicas"], count);
    let args = spec["template"]["spec"]["containers"][0]["args"].to_string();
    assert_eq!(args.matches(":2380").count(), count);
    assert!(args.contains("--etcd-stateful-set=dapr-scheduler-server"));
}

/// Checks that the scheduler's volume claim follows the chart values if Helm has no access to a
/// cluster.
#[test]
#[ignore = "needs Helm"]
fn scheduler_volume_claim_follows_the_values() {
    let objects = objects(&[
        "dapr_scheduler.cluster.storageSize=1Gi",
        "dapr_scheduler.cluster.storageClassName=fast",
    ]);
    let scheduler = named(&objects, "StatefulSet", "dapr-scheduler-server");
    let claim = &scheduler["spec"]["volumeClaimTemplates"][0];
    assert_eq!(claim["metadata"]["name"], "dapr-scheduler-data-dir");
    assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "1Gi");
    assert_eq!(claim["spec"]["storageClassName"], "fast");
}

#[test]
#[ignore = "needs Helm"]
fn namespaced_rbac_is_complete_with_argo_rollouts() {
    let objects = objects(&[
        "global.rbac.namespaced=true",
        "global.argoRolloutServiceReconciler.enabled=true",
    ]);
    let cluster: Vec<&Value> = of_kind(&objects, "ClusterRole");
    let names: Vec<_> = cluster
        .iter()
        .map(|role| role["metadata"]["name"].as_str().unwrap())
        .collect();
    assert_eq!(names, ["dapr-injector", "dapr-sentry"]);
    let bound =
        of_kind(&objects, "RoleBinding").len() + of_kind(&objects, "ClusterRoleBinding").len();
    let roles = of_kind(&objects, "Role");
    assert_eq!(bound, roles.len() + cluster.len());
    let operator = named(&objects, "Role", "dapr-operator").to_string();
    for resource in ["rollouts", "components", "deployments", "services"] {
        assert!(operator.contains(resource), "{resource}");
    }
    for role in roles.into_iter().chain(cluster) {
        for rule in role["rules"].as_array().unwrap() {
            let verbs = rule["verbs"].as_array().unwrap();
            assert!(!verbs.is_empty() && !rule["resources"].is_null(), "{rule}");
        }
    }
}

#[test]
#[ignore = "needs Helm"]
fn dns_suffix_sets_the_cluster_domain_everywhere() {
    let rendered = render(&[
        "--set",
        "global.dnsSuffix=.example.internal,global.ha.enabled=true",
    ])
    .unwrap();
    let own = rendered.lines().filter(|line| line.contains(".svc."));
    let other: Vec<_> = own
        .filter(|line| line.contains("svc.cluster.local"))
        .collect();
    assert!(other.is_empty(), "{other:#?}");
    assert!(rendered.contains("dapr-sentry.dapr-system.svc.example.internal:443"));
    let domain = variable(
        &parsed(&rendered),
        "dapr-sidecar-injector",
        "KUBE_CLUSTER_DOMAIN",
    );
    assert_eq!(domain.as_deref(), Some("example.internal"));
}

#[test]
#[ignore = "needs Helm"]
fn secret_reader_is_disabled_by_default() {
    let bound = |values: &[&str]| {
        let objects = objects(values);
        named(&objects, "RoleBinding", "dapr-secret-reader").clone()
    };
    assert!(bound(&[]).is_null());
    let bound = bound(&[
        "dapr_rbac.secretReader.enabled=true",
        "dapr_rbac.secretReader.namespace=shop",
    ]);
    assert_eq!(bound["metadata"]["namespace"], "shop");
}

/// Checks that each port in the chart values is set on both the process and the Kubernetes Service.
#[test]
#[ignore = "needs Helm"]
fn port_values_are_passed_to_the_process() {
    let objects = objects(&[
        "dapr_operator.ports.targetPort=6501",
        "dapr_sentry.ports.targetPort=50002",
        "dapr_placement.ports.apiPort=50006",
    ]);
    for (kind, name, port) in [
        ("Deployment", "dapr-operator", "6501"),
        ("Deployment", "dapr-sentry", "50002"),
        ("StatefulSet", "dapr-placement-server", "50006"),
    ] {
        let spec = named(&objects, kind, name)["spec"]["template"]["spec"]["containers"][0].clone();
        assert!(spec["args"].to_string().contains(port), "{spec}");
        assert!(spec["ports"].to_string().contains(port), "{spec}");
    }
}

/// Checks the number of pods that the chart creates, with and without the controller for shared
/// instances.
#[rstest]
#[case("false", 10, 9)]
#[case("true", 18, 15)]
#[ignore = "needs Helm"]
fn namespace_contains_only_the_service_pods(
    #[case] ha: &str,
    #[case] pods: u64,
    #[case] of_dapr: u64,
) {
    let ha = format!("global.ha.enabled={ha}");
    let count = |values: &[&str]| -> u64 {
        let objects = objects(values);
        workloads(&objects)
            .iter()
            .map(|workload| workload["spec"]["replicas"].as_u64().unwrap())
            .sum()
    };
    assert_eq!(count(&[&ha]), pods);
    assert_eq!(
        count(&[&ha, "global.sharedInstances.enabled=false"]),
        of_dapr
    );
    assert_eq!(count(&[&ha, "global.scheduler.enabled=false"]), pods - 3);
}

/// Checks that the default Configuration always sets `spec.mtls.enabled`. The `dapr` CLI assumes
/// that this field is set.
#[rstest]
#[ignore = "needs Helm"]
fn default_configuration_always_sets_mtls_enabled(#[values("true", "false")] on: &str) {
    let objects = objects(&[&format!("global.mtls.enabled={on}")]);
    let configuration = named(&objects, "Configuration", "daprsystem");
    assert_eq!(configuration["spec"]["mtls"]["enabled"].to_string(), on);
}
