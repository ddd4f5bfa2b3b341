//! Tests of the rendered pages. The test cluster has two teams with one app each.

#![expect(clippy::unwrap_used, reason = "tests can panic")]

#[path = "../../../../check/core/tests/checks/bound_app.rs"]
mod bound_app;
/// The fixture of a healthy cluster, shared with the tests of `trilby-check-core`.
#[expect(
    dead_code,
    reason = "only the tests of the checks use the whole fixture"
)]
#[path = "../../../../check/core/tests/checks/cluster.rs"]
mod cluster;
mod jobs;
mod shared;
mod traffic;
mod workflows;

use std::collections::BTreeMap;

use rstest::rstest;
use serde_json::{Value, json};
use trilby_check_core::{Facts, Report, check};
use trilby_console_core::{
    AppIndex, Features, Found, Frame, Page, Permission, PodResponse, Query, Rights, View, document,
    fragment,
};
use trilby_traffic::History;

use cluster::Cluster;

const PAGES: [&str; 23] = [
    "/graph",
    "/workflows",
    "/jobs/shop",
    "/apps/shop/checkout/workflows",
    "/apps/shop/checkout/workflows/trip-1",
    "/rollout",
    "/",
    "/apps",
    "/apps/shop/checkout",
    "/apps/shop/checkout/runtime",
    "/apps/shop/checkout/calls",
    "/apps/shop/checkout/logs",
    "/resources",
    "/resources/components/shop/broker",
    "/control-plane",
    "/trust",
    "/actors",
    "/jobs",
    "/shared",
    "/keys",
    "/findings",
    "/findings/InMemoryComponent",
    "/upgrade",
];

/// Returns the healthy cluster plus a `bank` namespace with a crashing app. Both `shop` and `bank`
/// get an in-memory component, which causes a finding.
fn two_teams() -> Cluster {
    let mut cluster = Cluster::healthy();
    let bank = |mut object: Value| {
        object["metadata"]["namespace"] = "bank".into();
        object
    };
    let mut pod = bank(cluster.get("Pod shop/checkout-5d4-x"));
    pod["metadata"]["labels"]["dapr.io/app-id"] = "bank-ledger".into();
    pod["status"]["containerStatuses"][0] = json!({"name": "daprd", "image": "i", "imageID": "i",
        "ready": false, "restartCount": 3, "lastState": {"terminated": {"exitCode": 1, "message": "the bank is closed"}}});
    let component = json!({"spec": {"type": "state.in-memory", "version": "v1"}});
    cluster.patch(
        "Namespace bank",
        &json!({"metadata": {"annotations": {"dapr.io/log-level": "bank"}}}),
    );
    cluster.patch("Pod bank/bank-ledger-x", &pod);
    cluster.patch("Component bank/bank-store", &component);
    cluster.patch("Component shop/memory", &component);
    cluster
}

struct Console {
    facts: Facts,
    report: Report,
    apps: AppIndex,
    rights: Rights,
    history: History,
    features: Features,
    /// The result of every lookup.
    found: Option<Result<Found, String>>,
}

impl Console {
    fn new(cluster: &Cluster, rights: Rights) -> Self {
        let facts = cluster.facts();
        let report = check("prod", &facts, &[]);
        Self {
            facts,
            report,
            apps: AppIndex::default(),
            rights,
            history: History::default(),
            features: Features::default(),
            found: None,
        }
    }

    fn view(&self) -> View<'_> {
        View::new(&self.facts, &self.report, &self.apps, &self.rights)
            .with_history(&self.history)
            .with_features(self.features)
            .with_found(self.found.as_ref())
    }

    /// Returns the page as HTML and as JSON, or `None` if the page is not found. `respond`
    /// simulates the responses from pods.
    fn get(
        &self,
        address: &str,
        respond: impl Fn(&trilby_console_core::PodRequest) -> Result<String, String>,
    ) -> Option<(String, Value)> {
        let (path, query) = address.split_once('?').unwrap_or((address, ""));
        let page = Page::parse(path)?;
        let query = Query::parse(query);
        let view = self.view();
        let requests = page.requests(view, &query).into_iter();
        let responses: Vec<PodResponse> = requests
            .map(|request| PodResponse {
                text: respond(&request),
                request,
            })
            .collect();
        let content = page.content(view, &query, &responses)?;
        let frame = Frame {
            path,
            cluster: "prod",
            user: None,
            has_cluster: true,
        };
        let html = document(frame, &content, &query);
        assert!(
            html.contains(&fragment(frame, &content, &query)),
            "the update fragment of {address} differs from the full page"
        );
        Some((html, content.to_json()))
    }

    fn get_with_pods_down(&self, address: &str) -> Option<(String, Value)> {
        self.get(address, |request| {
            Err(format!("{} is unreachable", request.pod))
        })
    }
}

/// Returns the texts in one column of a table.
fn column<'a>(table: &'a Value, name: &str) -> Vec<&'a str> {
    let rows = table.as_array().unwrap().iter();
    rows.map(|row| row[name].as_str().unwrap()).collect()
}

/// Returns rights with every permission in the `shop` namespace only.
fn shop_rights() -> Rights {
    let namespaces = BTreeMap::from([("shop".to_owned(), Permission::all().collect())]);
    Rights {
        namespaces,
        ..Rights::default()
    }
}

#[test]
fn pages_show_only_the_namespaces_of_the_user() {
    let all = Rights::all();
    let shop_only = shop_rights();
    let [all, shop_only] = [all, shop_only].map(|rights| Console::new(&two_teams(), rights));
    for page in PAGES {
        let (html, json) = shop_only.get_with_pods_down(page).unwrap();
        for text in [html, json.to_string()] {
            assert!(!text.contains("bank"), "{page}: {text}");
            assert!(!text.contains("dapr-system"), "{page}: {text}");
        }
    }
    for page in [
        "/",
        "/apps",
        "/resources",
        "/findings",
        "/findings/InMemoryComponent",
    ] {
        assert!(
            all.get_with_pods_down(page).unwrap().0.contains("bank"),
            "{page} must show the bank namespace to a user with full access"
        );
    }
    for page in [
        "/apps/bank/bank-ledger",
        "/apps/bank/bank-ledger/logs",
        "/resources/components/bank/bank-store",
    ] {
        assert!(
            all.get_with_pods_down(page).is_some() && shop_only.get_with_pods_down(page).is_none(),
            "{page}"
        );
    }
    assert_eq!(
        shop_only.get_with_pods_down("/").unwrap().1["summary"]["apps"],
        1
    );
    assert_eq!(all.get_with_pods_down("/").unwrap().1["summary"]["apps"], 2);
}

#[test]
fn overview_of_a_tenant_shows_when_the_roots_of_its_apps_expire() {
    let tenant = Console::new(&two_teams(), shop_rights());
    let expiry =
        |page| tenant.get_with_pods_down(page).unwrap().1["summary"]["rootCaExpires"].take();
    assert_ne!(expiry("/"), "");
    assert_eq!(expiry("/"), expiry("/apps/shop/checkout"));
}

#[rstest]
#[case::reported(json!({}))]
#[case::ignored(json!({"trilby.dev/ignore": "PolicyWithoutTarget: later"}))]
fn a_resiliency_does_not_reveal_the_apps_of_other_namespaces(#[case] annotations: Value) {
    // One cluster for all cases, because each cluster has a new root certificate.
    let mut cluster = two_teams();
    let mut pages = |target: &str, rights| {
        let mut apps = json!({"bank-ledger": null, "unknown": null});
        apps[target] = json!({});
        let patch =
            json!({"metadata": {"annotations": annotations}, "spec": {"targets": {"apps": apps}}});
        cluster.patch("Resiliency shop/usual", &patch);
        let console = Console::new(&cluster, rights);
        PAGES.map(|page| console.get_with_pods_down(page).unwrap().1)
    };
    let mut differs =
        |rights: Rights| pages("bank-ledger", rights.clone()) != pages("unknown", rights);
    assert!(differs(Rights::all()));
    assert!(!differs(shop_rights()));
}

#[test]
fn each_permission_controls_its_own_data() {
    let mut rights = shop_rights();
    rights
        .namespaces
        .insert("shop".to_owned(), [Permission::Pods].into());
    let console = Console::new(&two_teams(), rights);
    assert!(console.get_with_pods_down("/apps/shop/checkout").is_some());
    assert!(
        console
            .get_with_pods_down("/resources/components/shop/broker")
            .is_none()
    );
    let (html, _) = console
        .get("/apps/shop/checkout/logs", |_| {
            panic!("no pod must be queried")
        })
        .unwrap();
    assert!(
        html.contains("requires permission to get pods/log"),
        "{html}"
    );
    // Permissions on resource kinds show nothing without permission to list pods in the namespace.
    let mut rights = shop_rights();
    rights
        .namespaces
        .get_mut("shop")
        .unwrap()
        .remove(&Permission::Pods);
    let console = Console::new(&two_teams(), rights);
    assert_eq!(
        console.get_with_pods_down("/resources").unwrap().1["resources"],
        json!([])
    );
}

#[test]
fn most_severe_findings_are_listed_first() {
    let console = Console::new(&two_teams(), Rights::all());
    let (html, json) = console.get_with_pods_down("/").unwrap();
    let position = |text: &str| {
        html.find(text)
            .unwrap_or_else(|| panic!("{text} is missing: {html}"))
    };
    let crash = position("pods affected: the bank is closed");
    assert!(position("1 critical, 2 warnings") < crash);
    assert!(crash < position("InMemoryComponent"));
    assert_eq!(json["findings"][0]["reason"], "SidecarCrashing");
    let first = console.get_with_pods_down("/apps").unwrap().1["apps"][0].clone();
    assert_eq!(
        (&first["app"], &first["health"]),
        (&json!("bank-ledger"), &json!("Down"))
    );
}

#[rstest]
#[case("", 3)]
#[case("?namespace=bank", 1)]
#[case("?q=IDLE", 1)]
#[case("?q=deployment+idle", 1)]
#[case("?q=nothing", 0)]
#[case("?health=Healthy&sort=-app", 1)]
#[case("?page=99", 3)]
fn query_string_filters_lists(#[case] query: &str, #[case] rows: usize) {
    let mut cluster = two_teams();
    let template = json!({"metadata": {"annotations": {"dapr.io/enabled": "true", "dapr.io/app-id": "idle/<app>"}}, "spec": {}});
    cluster.patch(
        "Deployment shop/idle",
        &json!({"spec": {"template": template}}),
    );
    let console = Console::new(&cluster, Rights::all());
    let (html, json) = console
        .get_with_pods_down(&format!("/apps{query}"))
        .unwrap();
    assert_eq!(json["apps"].as_array().unwrap().len(), rows, "{json}");
    assert!(!html.contains("<app>"));
    assert!(
        console
            .get_with_pods_down("/apps/shop/idle%2F%3Capp%3E")
            .is_some()
    );
}

#[test]
fn shared_app_index_does_not_depend_on_the_first_user() {
    let tenant = Rights {
        namespaces: [("shop".to_owned(), Permission::all().collect())].into(),
        ..Rights::default()
    };
    let mut console = Console::new(&two_teams(), Rights::default());
    for (rights, sees_bank) in [
        (tenant.clone(), false),
        (Rights::all(), true),
        (tenant, false),
    ] {
        console.rights = rights;
        assert_eq!(
            console
                .get_with_pods_down("/apps")
                .unwrap()
                .0
                .contains("bank"),
            sees_bank
        );
    }
}

#[rstest]
#[case("checkout", true)]
#[case("another", false)]
fn app_page_shows_findings_of_its_resources(#[case] scope: &str, #[case] is_shown: bool) {
    let mut cluster = two_teams();
    cluster.patch("Component shop/memory", &json!({"scopes": [scope]}));
    let page = Console::new(&cluster, Rights::all()).get_with_pods_down("/apps/shop/checkout");
    assert_eq!(page.unwrap().0.contains("InMemoryComponent"), is_shown);
}

#[test]
fn apps_page_marks_an_app_whose_resource_is_critical() {
    let mut cluster = Cluster::healthy();
    let state = |cluster: &Cluster| {
        let (_, page) = Console::new(cluster, Rights::all())
            .get_with_pods_down("/apps")
            .unwrap();
        page["apps"][0]["findings"].clone()
    };
    assert_eq!(state(&cluster), "");
    cluster.patch(
        "Component shop/broker",
        &json!({"auth": {"secretStore": "vault"}}),
    );
    assert_eq!(state(&cluster), "Uses a faulty resource");
}

/// Checks that the Runtime tab also lists resources that the sidecar did not load. If a resource
/// fails to initialize, daprd omits it from the metadata.
#[test]
fn runtime_tab_lists_resources_that_sidecar_did_not_load() {
    let console = Console::new(&two_teams(), Rights::all());
    let metadata = json!({"components": [{"name": "kubernetes"}, {"name": "memory"}],
        "subscriptions": [{"topic": "orders", "pubsubname": "broker", "rules": [{"path": "/orders"}], "type": "DECLARATIVE"}]});
    let (_, json) = console
        .get("/apps/shop/checkout/runtime", |_| Ok(metadata.to_string()))
        .unwrap();
    let loaded = json["loadedResources"].as_array().unwrap();
    let built_in = loaded.iter().find(|row| row["name"] == "kubernetes");
    assert_eq!(built_in.unwrap()["note"], "built-in secret store");
    let loaded: BTreeMap<&str, &str> = loaded
        .iter()
        .map(|row| {
            (
                row["name"].as_str().unwrap(),
                row["loadedBy"].as_str().unwrap(),
            )
        })
        .collect();
    assert_eq!(
        (loaded["broker"], loaded["memory"], loaded["kubernetes"]),
        ("0 of 1 pods", "1 of 1 pods", "1 of 1 pods")
    );
    assert_eq!(json["subscriptions"][0]["path"], "/orders");
}

#[test]
fn logs_of_all_containers_are_sorted_by_time() {
    let console = Console::new(&two_teams(), Rights::all());
    let log = |request: &trilby_console_core::PodRequest| match &request.endpoint {
        trilby_console_core::PodEndpoint::Log(log) if log.container == "daprd" => {
            Ok("2026-06-01T10:00:02Z second\n".to_owned())
        }
        _ => Ok("2026-06-01T10:00:01Z first\n2026-06-01T10:00:03Z third\n".to_owned()),
    };
    let lines = |address: &str| {
        let (_, json) = console.get(address, log).unwrap();
        let lines: Vec<String> = json["recentLogs"]
            .as_array()
            .unwrap()
            .iter()
            .map(|row| row["line"].as_str().unwrap().to_owned())
            .collect();
        lines.join(" ")
    };
    assert_eq!(lines("/apps/shop/checkout/logs"), "third second first");
    assert_eq!(lines("/apps/shop/checkout/logs?container=daprd"), "second");
    assert_eq!(lines("/apps/shop/checkout/logs?q=IR"), "third first");
}

#[rstest]
#[case::many_workflows("/apps/shop/checkout/workflows",
    (0..20_000).map(|name| format!("dapr_runtime_workflow_execution_count{{workflow_name=\"{name}\"}} 1\n")).collect::<Vec<_>>().concat())]
#[case::long_workflow_name("/apps/shop/checkout/workflows",
    format!("dapr_runtime_workflow_execution_count{{workflow_name=\"{}\"}} 1", "<".repeat(100_000)))]
#[case::long_log_line("/apps/shop/checkout/logs", format!("2026-01-01T00:00:00Z {}", "<".repeat(100_000)))]
#[case::long_app_id("/actors",
    json!({"id": "<".repeat(100_000), "actorRuntime": {"activeActors": [{"type": "a"}]}}).to_string())]
fn a_pod_cannot_inflate_a_page(#[case] page: &str, #[case] response: String) {
    let console = Console::new(&two_teams(), Rights::all());
    let (html, _) = console.get(page, |_| Ok(response.clone())).unwrap();
    assert!(html.contains('…') || html.contains("all others"));
    assert!(html.len() < 100_000, "{}", html.len());
}

/// Checks that no page shows a secret. Each case is a component setting that contains a plaintext
/// secret.
#[rstest]
#[case::password(json!({"name": "redisPassword", "value": "s3cret"}))]
#[case::token(json!({"name": "vaultToken", "value": "s3cret"}))]
#[case::unknown(json!({"name": "anything", "value": "s3cret"}))]
#[case::in_address(json!({"name": "redisHost", "value": "redis://user:s3cret@redis:6379"}))]
#[case::with_slash(json!({"name": "host", "value": "amqp://u:s3cret/x@h"}))]
#[case::without_scheme(json!({"name": "host", "value": "u:s3cret@h"}))]
#[case::in_path(json!({"name": "endpoint", "value": "https://x/s3cret"}))]
#[case::in_string(json!({"name": "host", "value": "host=pg password=s3cret"}))]
#[case::shared_key(json!({"name": "address", "value": "Endpoint=sb://x;SharedAccessKey=s3cret"}))]
#[case::query(json!({"name": "address", "value": "https://x/?sig=s3cret"}))]
#[case::structure(json!({"name": "x", "value": {"deep": ["s3cret"]}}))]
fn secrets_are_redacted_on_every_page(#[case] entry: Value) {
    let mut cluster = two_teams();
    let object = json!({
        "metadata": {"annotations": {"kubectl.kubernetes.io/last-applied-configuration": "s3cret"}},
        "spec": {"type": "state.redis", "version": "v1", "metadata": [entry, {"name": "queueName", "value": "picks"}]}});
    cluster.patch("Component shop/broker", &object);
    let endpoint = json!({"spec": {"baseUrl": "https://u:s3cret@x", "headers": [{"name": "X-Any", "value": "s3cret"}],
        "clientTLS": {"privateKey": {"value": "s3cret"}}}});
    cluster.patch("HTTPEndpoint shop/out", &endpoint);
    let console = Console::new(&cluster, Rights::all());
    for page in PAGES
        .into_iter()
        .chain(["/resources/httpendpoints/shop/out"])
    {
        let (html, json) = console.get_with_pods_down(page).unwrap();
        assert!(
            !html.contains("s3cret") && !json.to_string().contains("s3cret"),
            "{page}: {html}"
        );
    }
    let (html, _) = console
        .get_with_pods_down("/resources/components/shop/broker")
        .unwrap();
    assert!(
        html.contains("picks") && html.contains("(hidden)"),
        "{html}"
    );
}

#[rstest]
#[case::flag("Deployment dapr-system/dapr-operator", "/control-plane",
    json!({"spec": {"template": {"spec": {"containers": [{"name": "dapr-operator", "args": ["--etcd-client-password=s3cret"]}]}}}}))]
#[case::environment("Deployment shop/checkout", "/apps/shop/checkout",
    json!({"spec": {"template": {"metadata": {"annotations": {"dapr.io/env": "DB_PASS=s3cret"}}}}}))]
#[case::base_url("HTTPEndpoint shop/out", "/resources/httpendpoints/shop/out",
    json!({"spec": {"baseUrl": "https://hooks.example/s3cret"}}))]
fn secrets_outside_of_components_are_hidden(
    #[case] object: &str,
    #[case] page: &str,
    #[case] patch: Value,
) {
    let mut cluster = two_teams();
    cluster.patch(object, &patch);
    let (html, _) = Console::new(&cluster, Rights::all())
        .get_with_pods_down(page)
        .unwrap();
    assert!(
        html.contains("(hidden)") && !html.contains("s3cret"),
        "{html}"
    );
}

/// Checks that pages use relative URLs, which also work behind a proxy that adds a path prefix.
#[test]
fn urls_are_relative() {
    let console = Console::new(&two_teams(), Rights::all());
    for page in PAGES {
        let (html, _) = console.get_with_pods_down(page).unwrap();
        for start in ["href=\"/", "src=\"/", "action=\"/", "connect=\"/"] {
            assert!(!html.contains(start), "{page}: {start}");
        }
    }
    let (html, _) = console.get_with_pods_down("/apps/shop/checkout").unwrap();
    assert!(html.contains("href=\"./../../trust\""), "{html}");
}

#[test]
fn actors_page_lists_types_with_their_apps() {
    let respond = |request: &trilby_console_core::PodRequest| match &request.endpoint {
        trilby_console_core::PodEndpoint::Metadata => {
            let id = &request.namespace;
            let types = json!([{"type": format!("{id}-type"), "count": 2}]);
            Ok(json!({"id": id, "actorRuntime": {"activeActors": types}}).to_string())
        }
        // Placement has three replicas, and only the leader reports sidecar counts.
        _ if request.pod == "placement-1" => {
            Ok("dapr_placement_runtimes_total{host_namespace=\"bank\"} 4\n".to_owned())
        }
        _ => Ok("dapr_placement_leader_status 0\n".to_owned()),
    };
    let console = Console::new(&two_teams(), Rights::all());
    let (_, json) = console.get("/actors", respond).unwrap();
    let names: Vec<&Value> = json["actorTypes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|row| &row["type"])
        .collect();
    assert_eq!(names, ["bank-type", "shop-type"]);
    let placement =
        json!([{"namespace": "bank", "sidecars": 4, "actorHosts": 0, "tableSizeBytes": 0}]);
    assert_eq!(json["placement"], placement);
    let (_, json) = console.get("/actors?namespace=shop", respond).unwrap();
    assert_eq!(json["actorTypes"][0]["type"], "shop-type");
    let (html, _) = Console::new(&two_teams(), shop_rights())
        .get("/actors", respond)
        .unwrap();
    assert!(
        html.contains("shop-type") && !html.contains("bank"),
        "{html}"
    );
}

#[rstest]
#[case("", &["bank", "shop"])]
#[case("?namespace=shop", &["shop"])]
fn placement_table_lists_the_selected_namespaces_with_sidecars(
    #[case] query: &str,
    #[case] expected: &[&str],
) {
    let metrics = r#"
dapr_placement_runtimes_total{host_namespace="bank"} 4
dapr_placement_runtimes_total{host_namespace="gone"} 0
dapr_placement_table_size_bytes{host_namespace="gone"} 2
dapr_placement_runtimes_total{host_namespace="shop"} 1
"#;
    let console = Console::new(&two_teams(), Rights::all());
    let page = console.get(&format!("/actors{query}"), |_| Ok(metrics.to_owned()));
    assert_eq!(column(&page.unwrap().1["placement"], "namespace"), expected);
}

#[test]
fn app_whose_pods_are_rejected_is_down() {
    let mut cluster = Cluster::healthy();
    cluster.patch("Pod shop/checkout-5d4-x", &Value::Null);
    let failure = json!({"reason": "FailedCreate", "status": "True", "message": "exceeded quota"});
    let status = json!({"status": {"conditions": [failure]}});
    cluster.patch("Deployment shop/checkout", &status);
    let (_, page) = Console::new(&cluster, Rights::all())
        .get_with_pods_down("/")
        .unwrap();
    assert_eq!(page["unhealthyApps"][0]["health"], "Down");
    assert_eq!(
        page["notes"][0],
        "App shop/checkout has no pods, although it is not scaled to zero: exceeded quota."
    );
}

#[test]
fn outdated_workloads_are_unknown_without_the_control_plane() {
    let mut cluster = Cluster::healthy();
    cluster.edit("Pod shop/checkout-5d4-x", |pod| {
        pod["spec"]["containers"][1]["image"] = "daprd:1.17.19".into();
    });
    let outdated = |cluster: &Cluster| {
        let page = Console::new(cluster, shop_rights()).get_with_pods_down("/");
        page.unwrap().1["summary"]["outdatedWorkloads"].take()
    };
    assert_eq!(outdated(&cluster), 1);
    cluster.patch("Deployment dapr-system/dapr-sidecar-injector", &Value::Null);
    assert_eq!(outdated(&cluster), "unknown");
}

#[test]
fn keys_and_clients_are_shown_only_for_visible_namespaces() {
    let mut cluster = two_teams();
    for namespace in ["shop", "bank"] {
        let key = json!({"spec": {"appId": "orders", "expiresAfter": "never", "receive": {}}});
        cluster.patch(&format!("ApiKey {namespace}/{namespace}-key"), &key);
        let client =
            json!({"name": format!("{namespace}-desk"), "ready": true, "replacesPods": true});
        let status = json!({"status": {"clients": [client]}});
        cluster.patch(&format!("SharedInstance {namespace}/orders"), &status);
    }
    let console = Console::new(&cluster, shop_rights());
    let (html, json) = console.get_with_pods_down("/keys").unwrap();
    assert_eq!(json["apiKeys"][0]["permissions"], "Receive", "{json}");
    assert_eq!(json["connectedClients"][0]["receives"], "All calls");
    assert!(
        html.contains("shop-desk") && !html.contains("bank"),
        "{html}"
    );
}

#[test]
fn shared_instances_show_state_and_cause() {
    let mut cluster = two_teams();
    let condition = |name: &str, status: &str| json!({"type": name, "status": status, "message": format!("{name} is {status}")});
    for (name, conditions) in [
        (
            "good",
            vec![condition("Ready", "True"), condition("Conflict", "False")],
        ),
        ("late", vec![condition("Ready", "False")]),
        ("new", vec![]),
    ] {
        let status = json!({"conditions": conditions, "readyInstances": 1, "desiredInstances": 2, "boundPods": 5});
        cluster.patch(
            &format!("SharedInstance shop/{name}"),
            &json!({"status": status}),
        );
    }
    let (_, json) = Console::new(&cluster, shop_rights())
        .get_with_pods_down("/shared")
        .unwrap();
    let rows = json["sharedInstances"].as_array().unwrap().iter();
    let rows: Vec<_> = rows
        .map(|row| {
            (
                row["state"].as_str().unwrap(),
                row["cause"].as_str().unwrap(),
            )
        })
        .collect();
    assert_eq!(
        rows,
        [
            ("OK", ""),
            ("Not ready", "Ready is False"),
            ("Unknown", "not reconciled yet")
        ]
    );
}

#[test]
fn jobs_are_summed_across_replicas_and_late_jobs_listed_first() {
    let metrics = r#"
trilby_scheduler_jobs{job_namespace="bank",target="ledger",type="job",state="scheduled"} 5
trilby_scheduler_jobs{job_namespace="bank",target="ledger",type="job",state="running"} 1
trilby_scheduler_jobs{job_namespace="shop",target="dapr.internal.shop.cart.workflow",type="actor",state="overdue"} 1
trilby_scheduler_jobs{job_namespace="shop",target="dapr.internal.shop.cart.activity",type="actor",state="overdue"} 1
trilby_scheduler_next_due_timestamp{job_namespace="shop",target="dapr.internal.shop.cart.workflow",type="actor"} 60
"#;
    let mut cluster = two_teams();
    let app = json!({"app": "dapr-scheduler-server"});
    let pod = json!({"metadata": {"labels": app}, "spec": {"containers": []}, "status": {"phase": "Running"}});
    for name in [
        "dapr-system/a",
        "dapr-system/b",
        "dapr-system/c",
        "bank/forged",
    ] {
        cluster.patch(&format!("Pod {name}"), &pod);
    }
    cluster.patch(
        "StatefulSet bank/forged",
        &json!({"spec": {"selector": {"matchLabels": app}}}),
    );
    let jobs = |rights| {
        let console = Console::new(&cluster, rights);
        console.get("/jobs", |_| Ok(metrics.to_owned())).unwrap().1["jobs"].take()
    };
    let cart = json!({"appOrActorType": "cart", "namespace": "shop", "kind": "Workflow steps",
        "scheduled": 0, "running": 0, "retrying": 0, "overdue": 6, "undeliverable": 0, "nextDue": "1970-01-01T00:01:00Z"});
    let all = jobs(Rights::all());
    assert_eq!((&all[0], &all[1]["scheduled"]), (&cart, &json!(15)));
    assert_eq!(all[1]["running"], 3);
    assert_eq!(jobs(shop_rights()), json!([cart]));
}

#[test]
fn a_scheduler_without_a_leader_is_not_shown_as_having_no_jobs() {
    let mut cluster = two_teams();
    let app = json!({"app": "dapr-scheduler-server"});
    let pod = json!({"metadata": {"labels": app}, "spec": {"containers": []}, "status": {"phase": "Running"}});
    cluster.patch("Pod dapr-system/a", &pod);
    let page = |is_leader: u8| {
        let metrics = format!("trilby_scheduler_leader {is_leader}\n");
        let console = Console::new(&cluster, Rights::all());
        console.get("/jobs", |_| Ok(metrics.clone())).unwrap().0
    };
    assert!(page(0).contains("has no leader") && !page(0).contains("No jobs found"));
    assert!(!page(1).contains("has no leader"));
}

#[test]
fn missing_permission_is_reported_instead_of_healthy_state() {
    let mut pods_only = Rights::default();
    pods_only.everywhere.insert(Permission::Pods);
    for (rights, expected) in [
        (Rights::default(), "do not have permission to list pods"),
        (pods_only, "list components"),
    ] {
        assert!(rights.missing().unwrap().contains(expected));
        let (html, _) = Console::new(&Cluster::healthy(), rights)
            .get_with_pods_down("/")
            .unwrap();
        assert!(!html.contains("No issues found"), "{html}");
    }
    assert_eq!(
        [shop_rights().missing(), Rights::all().missing()],
        [None, None]
    );
}

#[test]
fn component_that_crashes_sidecars_is_critical() {
    let mut cluster = Cluster::healthy();
    let message = "initialization error occurred for broker (pubsub.redis/v1): no such host";
    let status = json!({"name": "daprd", "image": "i", "imageID": "i", "ready": false, "restartCount": 3,
        "lastState": {"terminated": {"exitCode": 1, "message": message}}});
    cluster.patch(
        "Pod shop/checkout-5d4-x",
        &json!({"status": {"containerStatuses": [status]}}),
    );
    let (_, json) = Console::new(&cluster, shop_rights())
        .get_with_pods_down("/resources?state=Critical")
        .unwrap();
    assert_eq!(json["resources"][0]["name"], "broker");
}

#[test]
fn overview_reports_unready_app_before_it_has_a_finding() {
    let mut cluster = Cluster::healthy();
    let (html, _) = Console::new(&cluster, Rights::all())
        .get_with_pods_down("/")
        .unwrap();
    assert!(html.contains("All running apps are healthy"), "{html}");
    let mut pod = cluster.get("Pod shop/checkout-5d4-x");
    pod["spec"]["containers"][0]["ports"] = json!([{"containerPort": 81}]);
    pod["metadata"]["annotations"]["dapr.io/app-port"] = "80".into();
    for (started, expected) in [
        (
            "2100-01-01T00:00:00Z",
            "App shop/checkout has no ready pods.",
        ),
        (
            "2000-01-01T00:00:00Z",
            "the app on port 80, but the pod declares these ports: 81",
        ),
    ] {
        let daprd = &mut pod["status"]["containerStatuses"][0];
        daprd["ready"] = false.into();
        daprd["state"] = json!({"running": {"startedAt": started}});
        cluster.patch("Pod shop/checkout-5d4-x", &pod);
        let (html, _) = Console::new(&cluster, Rights::all())
            .get_with_pods_down("/")
            .unwrap();
        assert!(
            html.contains(expected) && !html.contains("are healthy"),
            "{html}"
        );
    }
}
