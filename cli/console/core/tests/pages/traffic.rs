//! Tests of the pages that show rates: the overview, the call graph and the Calls tab.

use jiff::{SignedDuration, Timestamp};
use rstest::rstest;
use serde_json::{Value, json};
use trilby_console_core::{Lookup, Page, Query, Rights};
use trilby_model::NamespacedName;
use trilby_traffic::{Collector, Scrape};

use crate::{Console, PAGES, shop_rights, two_teams};

/// Returns a console in which each of the two apps has reported its metrics for ten seconds.
fn with_traffic(rights: Rights, checkout: &str, ledger: &str) -> Console {
    let mut console = Console::new(&two_teams(), rights);
    let mut collector = Collector::default();
    for (seconds, texts) in [(0, ["dapr_a 1"; 2]), (10, [checkout, ledger])] {
        let time = Timestamp::UNIX_EPOCH + SignedDuration::from_secs(seconds);
        let apps = [("shop", "checkout"), ("bank", "bank-ledger")];
        for ((namespace, id), text) in apps.into_iter().zip(texts) {
            let scrape = Scrape {
                app: NamespacedName::new(namespace, id),
                pod: id.to_owned(),
                sent: time,
                ended: time,
                text: Ok(text.to_owned()),
            };
            collector.record(scrape, 2);
        }
        console.history.push(time, collector.finish());
    }
    console
}

fn invoked(app: &str, status: u16, count: u32) -> String {
    let labels = format!("src_app_id=\"{app}\",status=\"{status}\"");
    format!("dapr_runtime_service_invocation_res_recv_total{{{labels}}} {count}\n")
}

/// Returns the series of invocations that daprd's API failed, with or without a response.
fn failed_at_api(path: &str, count: u32) -> String {
    format!("dapr_http_server_request_count{{path=\"{path}\",status=\"500\"}} {count}\n")
}

fn json_of(console: &Console, address: &str) -> Value {
    console.get_with_pods_down(address).unwrap().1
}

#[rstest]
#[case::calls(&invoked("checkout", 500, 900))]
#[case::gap("broken")]
fn a_tenant_sees_no_traffic_of_other_namespaces(#[case] ledger: &str) {
    let checkout = invoked("bank-ledger", 200, 50) + &invoked("bank-ledger", 500, 20);
    let tenant = shop_rights();
    let admin = Rights::all();
    let [tenant, admin] = [tenant, admin].map(|rights| with_traffic(rights, &checkout, ledger));
    for page in PAGES {
        let (html, _) = tenant.get_with_pods_down(page).unwrap();
        assert!(!html.contains("bank"), "{page}: {html}");
    }
    let latest = &json_of(&tenant, "/")["history"][0];
    assert_eq!(
        (&latest["callsPerSecond"], &latest["sidecarsWithoutData"]),
        (&json!(7.0), &json!(0))
    );
    assert_ne!(&json_of(&admin, "/")["history"][0], latest);
    for (console, name) in [(&tenant, "other apps"), (&admin, "bank-ledger")] {
        let calls = &json_of(console, "/apps/shop/checkout/calls")["calls"];
        let mut rows = calls.as_array().unwrap().iter();
        let call = rows.find(|row| row["from"] == "checkout").unwrap();
        assert_eq!(
            (&call["to"], &call["callsPerSecond"]),
            (&json!(name), &json!(7.0))
        );
    }
}

#[rstest]
#[case::own_failures(&invoked("orders", 500, 1), "dapr_a 1", "Failing")]
#[case::rare_failures(&(invoked("orders", 500, 1) + &invoked("orders", 200, 99)), "dapr_a 1", "Healthy")]
#[case::rare_unnamed_failures(&(failed_at_api("/a", 1) + &invoked("orders", 200, 99)), "dapr_a 1", "Healthy")]
#[case::failed_workflows(
    r#"dapr_runtime_workflow_execution_count{workflow_name="a",status="failed"} 9"#,
    "dapr_a 1",
    "Healthy"
)]
#[case::unusable_metrics("broken", "dapr_a 1", "No data")]
#[case::calls_to_itself(&invoked("checkout", 500, 1), "dapr_a 1", "Healthy")]
#[case::claim_of_another_tenant("dapr_a 1", &invoked("checkout", 500, 900), "Healthy")]
fn health_depends_on_the_calls_that_the_app_reports(
    #[case] checkout: &str,
    #[case] ledger: &str,
    #[case] health: &str,
) {
    let console = with_traffic(Rights::all(), checkout, ledger);
    assert_eq!(
        json_of(&console, "/apps/shop/checkout")["summary"]["health"],
        health
    );
}

#[rstest]
#[case::missing_app(
    &failed_at_api("/v1.0/invoke/missing/method/a", 9),
    "All calls from shop/checkout to missing fail: the app was not found or is unreachable."
)]
#[case::unnamed_target(
    &(failed_at_api("/a", 10) + &invoked("orders", 200, 30)),
    "25.0% of the calls from shop/checkout fail: the target was not found or is unreachable."
)]
#[case::other_namespace(
    &invoked("bank-ledger", 500, 9),
    "All calls from shop/checkout to a target outside its namespace fail."
)]
#[case::url(
    &failed_at_api("/v1.0/invoke/https://example.com/method/a", 9),
    "All calls from shop/checkout to external URLs fail."
)]
fn failing_calls_are_explained_in_one_sentence(#[case] checkout: &str, #[case] expected: &str) {
    let console = with_traffic(Rights::all(), checkout, "dapr_a 1");
    let page = json_of(&console, "/apps/shop/checkout");
    assert_eq!(page["notes"][0], expected);
    assert!(json_of(&console, "/").to_string().contains(expected));
}

#[test]
fn a_security_finding_does_not_make_an_app_unhealthy() {
    let mut cluster = crate::Cluster::healthy();
    let metadata = json!({"annotations": {"dapr.io/sidecar-listen-addresses": "0.0.0.0", "dapr.io/api-token-secret": null}});
    cluster.patch(
        "Deployment shop/checkout",
        &json!({"spec": {"template": {"metadata": metadata}}}),
    );
    let page = json_of(&Console::new(&cluster, Rights::all()), "/");
    assert_eq!(page["findings"][0]["reason"], "ApiExposed");
    assert_eq!(page["notes"][0], "All running apps are healthy.");
}

#[test]
fn a_large_graph_shows_its_failing_calls_first() {
    let busy = (0..100).map(|app| invoked(&format!("app-{app}"), 200, 1000));
    let checkout = busy.collect::<Vec<_>>().concat() + &invoked("quiet", 500, 1);
    let (html, json) = with_traffic(Rights::all(), &checkout, "dapr_a 1")
        .get_with_pods_down("/graph")
        .unwrap();
    assert_eq!(json["calls"][0]["to"], "quiet");
    assert_eq!(html.matches("&quot;from&quot;").count(), 30);
    assert!(html.contains("shows 30 of 101 connections") && html.contains("app//quiet"));
}

#[rstest]
#[case("/?range=1h", &["shop"])]
#[case("/graph?range=1h&namespace=bank", &[])]
#[case("/graph?range=1h&namespace=.*", &[])]
#[case("/apps/bank/bank-ledger/calls?range=1h", &[])]
fn prometheus_is_asked_only_for_visible_namespaces(
    #[case] address: &str,
    #[case] namespaces: &[&str],
) {
    let mut console = Console::new(&two_teams(), shop_rights());
    console.features.has_prometheus = true;
    let (path, query) = address.split_once('?').unwrap();
    let lookup = Page::parse(path)
        .unwrap()
        .lookup(console.view(), &Query::parse(query));
    let Some(Lookup::Traffic(query)) = lookup else {
        panic!("{lookup:?}");
    };
    assert_eq!(query.selector.namespaces.unwrap(), namespaces);
}

#[test]
fn a_console_for_one_namespace_asks_prometheus_only_for_it() {
    let mut console = Console::new(&crate::Cluster::healthy(), Rights::all());
    console.features.has_prometheus = true;
    console.features.is_namespaced = true;
    let lookup = Page::Graph.lookup(console.view(), &Query::parse("range=1h"));
    assert!(
        matches!(lookup, Some(Lookup::Traffic(query)) if query.selector.namespaces == Some(vec!["shop".to_owned()]))
    );
}

#[test]
fn a_range_has_no_numbers_while_prometheus_is_down() {
    let mut console = with_traffic(Rights::all(), &invoked("orders", 200, 50), "dapr_a 1");
    console.features.has_prometheus = true;
    console.found = Some(Err("connection refused".to_owned()));
    let (html, json) = console.get_with_pods_down("/?range=1h").unwrap();
    assert_eq!(json["history"], json!([]));
    assert!(html.contains("from Prometheus: connection refused") && html.contains("No data"));
}
