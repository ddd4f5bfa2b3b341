//! Tests of the pages of an app on a shared instance.

use rstest::rstest;
use serde_json::{Value, json};
use trilby_console_core::{Lookup, LoopbackAccess, Page, PodEndpoint, PodRequest, Query, Rights};
use trilby_model::shared::PORT_FORWARD_PORT;

use crate::bound_app::{
    APP, INSTANCE, PODS, REPLICA, WORKLOAD, crash, set_condition, set_wrong_port,
    with_app_scaled_to_zero, with_closed_port_and_no_relay, with_instance_scaled_to_zero,
    with_pods,
};
use crate::{Cluster, Console, column};

const PAGE: &str = "/apps/shop/wishlist";

fn healthy() -> Cluster {
    with_pods(|_| {})
}

fn page(cluster: &Cluster, address: &str) -> Value {
    let console = Console::new(cluster, Rights::all());
    console.get_with_pods_down(address).unwrap().1
}

fn with_crashing_proxy_in_second_replica() -> Cluster {
    let mut cluster = healthy();
    let mut replica = cluster.get(REPLICA);
    replica["metadata"]["name"] = "wishlist-shared-7c8-y".into();
    replica["status"]["initContainerStatuses"][0]["ready"] = false.into();
    cluster.patch("Pod shop/wishlist-shared-7c8-y", &replica);
    cluster
}

/// Returns a cluster in which only clients with API keys use the instance.
fn without_workload() -> Cluster {
    let mut cluster = healthy();
    for object in [WORKLOAD, PODS[0], PODS[1]] {
        cluster.patch(object, &Value::Null);
    }
    cluster
}

#[rstest]
#[case::healthy(healthy(), "Healthy", "2/2", "All running apps are healthy.")]
#[case::crash_loop(with_pods(|pod| crash(pod, APP, "no database")), "Down", "0/2",
    "App shop/wishlist has no ready pods: no database.")]
#[case::wrong_port(
    with_pods(set_wrong_port),
    "Down",
    "0/2",
    "App shop/wishlist has no ready pods."
)]
#[case::wrong_port_without_relay(
    with_closed_port_and_no_relay(),
    "Failing",
    "2/2",
    "App shop/wishlist has pods that refuse the connections of its shared instance to the app port."
)]
#[case::app_scaled_to_zero(
    with_app_scaled_to_zero(),
    "No pods",
    "0/0",
    "All running apps are healthy."
)]
#[case::instance_scaled_to_zero(
    with_instance_scaled_to_zero(),
    "Down",
    "0/2",
    "App shop/wishlist has no ready replica of its shared instance."
)]
#[case::one_replica_down(
    with_crashing_proxy_in_second_replica(),
    "Degraded",
    "2/2",
    "App shop/wishlist has 1 of 2 replicas of its shared instance ready."
)]
#[case::no_workload(without_workload(), "Healthy", "0/0", "All running apps are healthy.")]
fn health_covers_the_pods_and_the_instance(
    #[case] cluster: Cluster,
    #[case] health: &str,
    #[case] ready: &str,
    #[case] verdict: &str,
) {
    let apps = page(&cluster, "/apps?q=wishlist")["apps"].take();
    assert_eq!(
        [column(&apps, "health"), column(&apps, "readyPods")],
        [[health], [ready]]
    );
    assert_eq!(page(&cluster, "/")["notes"][0], verdict);
}

#[test]
fn summary_shows_the_pods_the_instance_and_the_findings() {
    let page = page(&with_pods(set_wrong_port), PAGE);
    assert_eq!(
        column(&page["pods"], "container"),
        ["app", "trilby-relay"].repeat(2)
    );
    assert_eq!(
        column(&page["pods"], "state"),
        ["Ready", "Not ready"].repeat(2)
    );
    assert_eq!(
        column(&page["sharedInstance"], "container"),
        ["daprd", "proxy"]
    );
    assert_eq!(page["summary"]["workload"], "Deployment wishlist");
    assert_eq!(page["summary"]["readySharedReplicas"], "1 of 1");
    assert_eq!(column(&page["findings"], "reason"), ["AppNotReady"]);
}

#[test]
fn logs_include_app_relay_proxy_and_daprd() {
    let respond = |request: &PodRequest| match &request.endpoint {
        PodEndpoint::Log(log) => Ok(format!("2026-06-01T10:00:00Z from {}\n", log.container)),
        other => panic!("{other:?}"),
    };
    let console = Console::new(&healthy(), Rights::all());
    let (_, page) = console.get(&format!("{PAGE}/logs"), respond).unwrap();
    let mut lines = column(&page["recentLogs"], "line");
    lines.sort_unstable();
    lines.dedup();
    assert_eq!(
        lines,
        ["from app", "from daprd", "from proxy", "from trilby-relay"]
    );
}

#[rstest]
fn only_the_instance_is_queried_for_the_data_of_daprd(
    #[values(
        "/apps/shop/wishlist/runtime",
        "/apps/shop/wishlist/workflows",
        "/actors"
    )]
    path: &str,
) {
    let console = Console::new(&healthy(), Rights::all());
    let requests = Page::parse(path)
        .unwrap()
        .requests(console.view(), &Query::default());
    let pods = requests.iter().map(|request| &*request.pod);
    let pods: Vec<_> = pods.filter(|pod| pod.starts_with("wishlist")).collect();
    assert_eq!(pods, ["wishlist-shared-7c8-x"]);
}

#[test]
fn rates_come_from_the_metrics_port_of_the_instance() {
    let mut cluster = healthy();
    let port = json!({"metadata": {"annotations": {"dapr.io/metrics-port": "9999"}}});
    cluster.patch(REPLICA, &port);
    let mut scrapes = Console::new(&cluster, Rights::all()).view().scrapes();
    scrapes.retain(|(app, _)| app.name == "wishlist");
    let [(_, request)]: [_; 1] = scrapes.try_into().unwrap();
    assert_eq!(request.endpoint, PodEndpoint::Metrics(Some(9999)));
}

#[test]
fn workflows_are_read_through_the_proxy() {
    let mut console = Console::new(&healthy(), Rights::all());
    console.features.loopback = LoopbackAccess::Read;
    let page = Page::parse(&format!("{PAGE}/workflows")).unwrap();
    let Some(Lookup::Instances(port, _)) = page.lookup(console.view(), &Query::default()) else {
        panic!("the page has no lookup");
    };
    assert_eq!(port.port, PORT_FORWARD_PORT);
    assert_eq!(port.pod.unwrap().1, "wishlist-shared-7c8-x");
}

#[rstest]
#[case("Deployment", "shared-deployment")]
#[case("DaemonSet", "shared-daemonset")]
fn apps_page_shows_the_mode_of_each_app(#[case] strategy: &str, #[case] mode: &str) {
    let mut cluster = healthy();
    cluster.patch(INSTANCE, &json!({"spec": {"strategy": strategy}}));
    let apps = page(&cluster, "/apps")["apps"].take();
    assert_eq!(column(&apps, "mode"), ["sidecar", mode]);
    assert_eq!(column(&apps, "daprVersion"), ["1.18.13"; 2]);
    let filtered = page(&cluster, &format!("/apps?mode={mode}&daprVersion=1.18.13"));
    assert_eq!(column(&filtered["apps"], "app"), ["wishlist"]);
}

#[test]
fn shared_instances_page_lists_the_workloads() {
    let instances = page(&healthy(), "/shared")["sharedInstances"].take();
    assert_eq!(column(&instances, "workloads"), ["Deployment wishlist"]);
}

#[test]
fn instance_of_an_app_that_is_scaled_to_zero_has_no_problem() {
    let instances = page(&with_app_scaled_to_zero(), "/shared")["sharedInstances"].take();
    assert_eq!(column(&instances, "state"), ["No pods"]);
}

#[test]
fn app_keeps_its_sidecars_until_it_is_restarted() {
    let mut cluster = healthy();
    let mode = json!({"metadata": {"annotations": {"trilby.dev/mode": "shared-deployment"}}});
    cluster.patch("Namespace shop", &mode);
    cluster.patch(WORKLOAD, &Value::Null);
    for pod in PODS {
        cluster.patch(pod, &Value::Null);
    }
    let instance = json!({"spec": {"appId": "checkout"},
        "status": {"boundWorkloads": ["Deployment/checkout"], "boundPods": 0}});
    cluster.patch(INSTANCE, &instance);
    set_condition(&mut cluster, "AppReady", "NoReadyPod");
    cluster.patch(
        REPLICA,
        &json!({"metadata": {"labels": {"dapr.io/app-id": "checkout"}}}),
    );

    let app = page(&cluster, "/apps/shop/checkout");
    let summary = ["health", "mode", "readyPods"].map(|name| &app["summary"][name]);
    assert_eq!(summary, ["Healthy", "sidecar", "1 of 1"]);
    let note = app["notes"][0].as_str().unwrap();
    assert!(
        note.ends_with("rollout restart deployment/checkout"),
        "{note}"
    );
    let instance = page(&cluster, "/shared")["sharedInstances"][0].take();
    assert_eq!(instance["state"], "Unused");
    assert!(
        instance["cause"]
            .as_str()
            .unwrap()
            .contains("restart its workloads")
    );
}
