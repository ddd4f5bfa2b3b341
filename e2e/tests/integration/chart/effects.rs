//! States the effects of the values files in `charts/tests/accepted`.

mod backups;
mod full;
mod postgresql;
mod rendering;

use std::collections::BTreeSet;

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

use crate::chart::{named, objects};
use rendering::{Rendering, assert_contains, entry};

const OPERATOR: &str = "dapr-operator";
const SENTRY: &str = "dapr-sentry";
const INJECTOR: &str = "dapr-sidecar-injector";
const PLACEMENT: &str = "dapr-placement-server";
const SCHEDULER: &str = "dapr-scheduler-server";
const SERVICES: [&str; 5] = [OPERATOR, SENTRY, INJECTOR, PLACEMENT, SCHEDULER];

#[test]
#[ignore = "needs Helm"]
fn replicas_prefer_different_zones_and_different_nodes() {
    let objects = super::objects(&["global.ha.enabled=true"]);
    let pod = &super::named(&objects, "StatefulSet", SCHEDULER)["spec"]["template"]["spec"];
    let terms =
        &pod["affinity"]["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"];
    let keys = [0, 1].map(|index| &terms[index]["podAffinityTerm"]["topologyKey"]);
    assert_eq!(
        keys,
        ["topology.kubernetes.io/zone", "kubernetes.io/hostname"]
    );
}

#[test]
#[ignore = "needs Helm"]
fn timeout_for_unreachable_hosts_shortens_the_keepalive_unless_that_is_turned_off() {
    let defaults = |values: &[&str]| {
        let objects = objects(values);
        let pod = &named(&objects, "Deployment", INJECTOR)["spec"]["template"]["spec"];
        let mut variables = pod["containers"][0]["env"].as_array().unwrap().iter();
        let found = variables.find(|variable| variable["name"] == "SIDECAR_DEFAULTS");
        found.map(|variable| variable["value"].clone())
    };
    let keepalive = |value| {
        Some(json!(
            json!({"trilby.dev/tcp-keepalive": value}).to_string()
        ))
    };
    let timeout = "global.actors.unreachableHostTimeout=1m";
    let off = r"dapr_sidecar_injector.sidecarDefaults.trilby\.dev/tcp-keepalive=off";
    assert_eq!(defaults(&[]), None);
    assert_eq!(defaults(&[timeout]), keepalive("true"));
    assert_eq!(defaults(&[timeout, off]), keepalive("off"));
}

#[test]
#[ignore = "needs Helm"]
fn ha_runs_three_replicas_of_each_service_on_different_nodes() {
    let chart = Rendering::of("ha");
    for service in SERVICES {
        assert_eq!(chart.workload(service)["spec"]["replicas"], 3, "{service}");
        let replicas = json!({"key": "app", "operator": "In", "values": [service]});
        let term = json!({
            "topologyKey": "kubernetes.io/hostname",
            "labelSelector": {"matchExpressions": [replicas]},
        });
        assert_eq!(
            chart.pod(service)["affinity"]["podAntiAffinity"],
            json!({"requiredDuringSchedulingIgnoredDuringExecution": [term]})
        );
    }
    let peers = [0, 1, 2].map(|number| {
        let pod = format!("{PLACEMENT}-{number}");
        format!("{pod}={pod}.{PLACEMENT}.dapr-system.svc.cluster.local:8201")
    });
    let cluster = format!("--initial-cluster={}", peers.join(","));
    chart.assert_flags(PLACEMENT, &["--id=$(PLACEMENT_ID)", &cluster]);
}

#[test]
#[ignore = "needs Helm"]
fn ha_adds_disruption_budgets_and_a_quota_for_its_priority_class() {
    let chart = Rendering::of("ha");
    let added = [
        "PodDisruptionBudget/dapr-operator-disruption-budget",
        "PodDisruptionBudget/dapr-sentry-budget",
        "PodDisruptionBudget/dapr-shared-instances-disruption-budget",
        "PodDisruptionBudget/dapr-sidecar-injector-disruption-budget",
        "ResourceQuota/system-critical-quota",
    ];
    assert_eq!(chart.added(), added);
    let class = "system-cluster-critical";
    let quota = &chart.object("ResourceQuota", "system-critical-quota")["spec"];
    let scope = json!({"scopeName": "PriorityClass", "operator": "In", "values": [class]});
    assert_eq!(quota["scopeSelector"]["matchExpressions"], json!([scope]));
    for service in SERVICES {
        assert_eq!(chart.pod(service)["priorityClassName"], class, "{service}");
    }
}

#[test]
#[ignore = "needs Helm"]
fn minimal_omits_placement_the_injector_and_the_default_configuration() {
    let removed = [
        "ClusterRole/dapr-placement",
        "ClusterRoleBinding/dapr-placement",
        "Configuration/daprsystem",
        "Deployment/dapr-sidecar-injector",
        "MutatingWebhookConfiguration/dapr-sidecar-injector",
        "PodDisruptionBudget/dapr-placement-server-disruption-budget",
        "Role/dapr-placement",
        "RoleBinding/dapr-placement",
        "Service/dapr-placement",
        "Service/dapr-placement-server",
        "Service/dapr-sidecar-injector",
        "ServiceAccount/dapr-placement",
        "StatefulSet/dapr-placement-server",
    ];
    assert_eq!(Rendering::of("minimal").removed(), removed);
}

#[test]
#[ignore = "needs Helm"]
fn minimal_has_no_metrics_and_no_token_for_sentry() {
    let chart = Rendering::of("minimal");
    let workloads = [OPERATOR, SENTRY, SCHEDULER].map(|service| chart.workload(service));
    for object in workloads.into_iter().chain(chart.services()) {
        let text = object.to_string();
        for absent in ["prometheus.io/", "9090", "dapr-identity-token"] {
            assert!(!text.contains(absent), "{absent}: {text}");
        }
    }
    for service in [OPERATOR, SENTRY, SCHEDULER] {
        chart.assert_flags(service, &["--enable-metrics=false"]);
    }
    chart.assert_flags(SCHEDULER, &["--sentry-address=sentry.example:443"]);
}

#[test]
#[ignore = "needs Helm"]
fn namespaced_services_watch_only_their_namespace() {
    let chart = Rendering::of("namespaced");
    let operator = [
        "--watch-namespace dapr-system",
        "--disable-resource-validation",
        "--disable-crd-updates",
        "--enable-argo-rollout-service-reconciler",
        "--watchdog-can-patch-pod-labels",
    ];
    chart.assert_flags(OPERATOR, &operator);
    assert_eq!(chart.variable(OPERATOR, "ENABLE_WEBHOOKS"), "false");
    let validation = "ValidatingWebhookConfiguration/dapr-resource-validation";
    assert!(chart.removed().contains(&validation.to_owned()));
    chart.assert_flags(SENTRY, &["--watch-namespace dapr-system"]);
    chart.assert_flags(PLACEMENT, &["--watch-namespace=dapr-system"]);
    chart.assert_flags(INJECTOR, &["--watch-namespace=dapr-system"]);
    chart.assert_flags(SCHEDULER, &["--follow-namespaces=false"]);
    assert_contains(
        &chart.injection_webhook()["namespaceSelector"]["matchExpressions"],
        &json!({"key": "kubernetes.io/metadata.name", "operator": "In", "values": ["dapr-system"]}),
    );
}

/// Returns the resources that a role grants access to.
fn resources(role: &Value) -> BTreeSet<&str> {
    let rules = role["rules"].as_array().into_iter().flatten();
    rules
        .flat_map(|rule| rule["resources"].as_array().unwrap())
        .map(|resource| resource.as_str().unwrap())
        .collect()
}

#[test]
#[ignore = "needs Helm"]
fn namespaced_roles_replace_cluster_wide_access_to_namespaced_resources() {
    let chart = Rendering::of("namespaced");
    let default = objects(&[]);
    // The injector reads the service accounts of its callers, which are in other namespaces.
    let cluster_wide = BTreeSet::from([
        "customresourcedefinitions",
        "mutatingwebhookconfigurations",
        "namespaces",
        "serviceaccounts",
        "tokenreviews",
        "validatingwebhookconfigurations",
    ]);
    for (cluster_role, role) in [
        ("dapr-injector", "dapr-injector"),
        ("dapr-operator-admin", "dapr-operator"),
        ("dapr-placement", "dapr-placement"),
        ("dapr-sentry", "dapr-sentry"),
    ] {
        let needed = &resources(named(&default, "ClusterRole", cluster_role)) - &cluster_wide;
        let missing = &needed - &resources(chart.object("Role", role));
        assert!(missing.is_empty(), "Role {role} lacks {missing:?}");
    }
    for name in ["dapr-injector", "dapr-sentry"] {
        let excess = &resources(chart.object("ClusterRole", name)) - &cluster_wide;
        assert!(excess.is_empty(), "ClusterRole {name} grants {excess:?}");
    }
    let verbs = ["get", "list", "watch", "patch"];
    assert_contains(
        &chart.object("Role", "dapr-operator")["rules"],
        &json!({"apiGroups": [""], "resources": ["pods"], "verbs": verbs}),
    );
    let reader = chart.object("Role", "secret-reader");
    assert_eq!(reader["metadata"]["namespace"], "shop");
    assert_eq!(resources(reader), ["secrets"].into());
}

#[test]
#[ignore = "needs Helm"]
fn openshift_sets_ip_families_and_pull_secrets_but_no_group() {
    let chart = Rendering::of("openshift");
    for service in chart.services() {
        assert_eq!(service["spec"]["ipFamilyPolicy"], "PreferDualStack");
        assert_eq!(service["spec"]["ipFamilies"], json!(["IPv6", "IPv4"]));
    }
    let secrets = json!([{"name": "pull"}, {"name": "other"}]);
    for service in SERVICES {
        assert_eq!(chart.pod(service)["imagePullSecrets"], secrets, "{service}");
    }
    assert!(chart.pod(PLACEMENT)["securityContext"].is_null());
}

#[test]
#[ignore = "needs Helm"]
fn shared_instances_add_a_controller_with_its_policies() {
    let chart = Rendering::of("shared-instances");
    let controller = "dapr-shared-instances";
    for name in [
        controller,
        "dapr-api-keys",
        "dapr-token-secrets",
        "dapr-api-key-routes",
        "dapr-tenant",
    ] {
        chart.object("ValidatingAdmissionPolicy", name);
        let binding = chart.object("ValidatingAdmissionPolicyBinding", name);
        assert_eq!(binding["spec"]["policyName"], name);
    }
    let tenant = [
        "apikeys",
        "components",
        "resiliencies",
        "secrets",
        "sharedinstances",
        "subscriptions",
    ];
    assert_eq!(
        resources(chart.object("ClusterRole", "dapr-tenant")),
        tenant.into()
    );
    let parsed = |name| -> Value {
        serde_json::from_str(chart.variable(controller, name).as_str().unwrap()).unwrap()
    };
    let gateway = json!({
        "name": "public", "namespace": "gateways", "sectionName": "dapr", "port": 443,
        "hostname": "{appId}--{namespace}.dapr.example.com",
    });
    assert_eq!(parsed("API_KEY_GATEWAY"), gateway);
    assert_contains(
        &parsed("NETWORK_POLICY_PEERS")["keyClients"],
        &json!({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "gateways"}}}),
    );
}

#[test]
#[ignore = "needs Helm"]
fn shared_instances_extend_the_injector_and_the_operator() {
    let chart = Rendering::of("shared-instances");
    assert_eq!(chart.variable(INJECTOR, "SHARED_INSTANCES_ENABLED"), "true");
    assert_eq!(
        chart.variable(INJECTOR, "SIDECAR_DEFAULTS"),
        r#"{"dapr.io/log-level":"debug","trilby.dev/mode":"shared-deployment"}"#
    );
    let functions = json!({
        "apiGroups": ["core.openfunction.io"], "apiVersions": ["v1beta2"],
        "resources": ["functions"], "operations": ["CREATE", "UPDATE"],
    });
    assert_contains(&chart.injection_webhook()["rules"], &functions);
    assert_contains(
        &chart.object("ClusterRole", "dapr-operator-admin")["rules"],
        &json!({"apiGroups": [""], "resources": ["namespaces"], "verbs": ["list", "watch"]}),
    );
}

#[test]
#[ignore = "needs Helm"]
fn supplied_certificates_fill_the_trust_bundle() {
    let chart = Rendering::of("supplied-bundle");
    let pem = |label, body| {
        STANDARD.encode(format!(
            "-----BEGIN {label}-----\n{body}\n-----END {label}-----\n"
        ))
    };
    let data = json!({
        "ca.crt": pem("CERTIFICATE", "root"),
        "issuer.crt": pem("CERTIFICATE", "issuer"),
        "issuer.key": pem("PRIVATE KEY", "key"),
    });
    assert_eq!(chart.object("Secret", "dapr-trust-bundle")["data"], data);
    let flags = [
        "--supplied-ca",
        "--issuer-ca-filename ca.crt",
        "--issuer-certificate-filename tls.crt",
        "--issuer-key-filename tls.key",
    ];
    chart.assert_flags(SENTRY, &flags);
}

#[test]
#[ignore = "needs Helm"]
fn jwt_and_oidc_values_configure_sentry_and_open_its_port() {
    let chart = Rendering::of("supplied-bundle");
    let flags = [
        "--jwt-enabled=true",
        "--jwt-key-filename=/keys/jwt.key",
        "--jwks-filename=/keys/jwks.json",
        "--jwt-issuer=https://issuer.example",
        "--jwt-signing-algorithm=RS256",
        "--jwt-key-id=one",
        "--oidc-enabled=true",
        "--oidc-server-listen-address=0.0.0.0",
        "--oidc-jwks-uri=https://issuer.example/keys",
        "--oidc-path-prefix=/v1",
        "--oidc-allowed-hosts=issuer.example,other.example",
        "--oidc-server-tls-enabled=false",
        "--jwt-ttl=48h",
    ];
    chart.assert_flags(SENTRY, &flags);
    let port = entry(&chart.object("Service", SENTRY)["spec"]["ports"], "oidc");
    assert_eq!(port["port"], 8443);
    assert_eq!(port["targetPort"], 9080);
    let port = entry(&chart.container(SENTRY)["ports"], "oidc");
    assert_eq!(port["containerPort"], 9080);
}

#[test]
#[ignore = "needs Helm"]
fn values_of_a_dapr_release_keep_their_effect() {
    let chart = Rendering::of("switched-over");
    let architecture = json!({"key": "kubernetes.io/arch", "operator": "In", "values": ["amd64"]});
    for service in SERVICES {
        chart.assert_flags(service, &["--log-as-json"]);
        let affinity = &chart.pod(service)["affinity"]["nodeAffinity"];
        let required = &affinity["requiredDuringSchedulingIgnoredDuringExecution"];
        assert_contains(
            &required["nodeSelectorTerms"][0]["matchExpressions"],
            &architecture,
        );
    }
    chart.assert_flags(OPERATOR, &["--watch-interval 5m"]);
    assert_eq!(chart.injection_webhook()["failurePolicy"], "Ignore");
    let accounts = chart.variable(INJECTOR, "ALLOWED_SERVICE_ACCOUNTS_PREFIX_NAMES");
    assert_eq!(accounts, "vc-proj*:vc-sa*");
    let mtls = &chart.object("Configuration", "daprsystem")["spec"]["mtls"];
    assert_eq!(mtls["workloadCertTTL"], "12h");
}

#[test]
#[ignore = "needs Helm"]
fn trust_domain_of_a_dapr_release_reaches_every_service() {
    let chart = Rendering::of("switched-over");
    let domain = "example.internal";
    chart.assert_flags(SENTRY, &["--trust-domain example.internal"]);
    for service in [PLACEMENT, SCHEDULER] {
        chart.assert_flags(service, &["--trust-domain=example.internal"]);
    }
    assert_eq!(
        chart.variable(INJECTOR, "DAPR_CONTROL_PLANE_TRUST_DOMAIN"),
        domain
    );
    let mtls = &chart.object("Configuration", "daprsystem")["spec"]["mtls"];
    assert_eq!(mtls["controlPlaneTrustDomain"], domain);
    for service in [OPERATOR, INJECTOR, PLACEMENT, SCHEDULER] {
        let volume = entry(&chart.pod(service)["volumes"], "dapr-identity-token");
        assert_eq!(
            volume["projected"]["sources"][0]["serviceAccountToken"]["audience"],
            "spiffe://example.internal/ns/dapr-system/dapr-sentry"
        );
    }
}
