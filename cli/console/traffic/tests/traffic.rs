//! Tests that turn the metrics of sidecars and the responses of Prometheus into traffic.

#![expect(clippy::unwrap_used, reason = "tests can panic")]

use jiff::{SignedDuration, Timestamp};
use rstest::rstest;
use serde_json::json;
use trilby_model::NamespacedName;
use trilby_traffic::{
    CallKind, Collector, History, Point, PrometheusQuery, Range, Scrape, Selector, Sizing,
};

const RESPONSES: &str = "dapr_runtime_service_invocation_res_recv_total";
const HTTP_API: &str = "dapr_http_server_request_count";
const IDLE: &str = "dapr_runtime_component_loaded 1";

/// Scrapes sidecars in rounds that are ten seconds apart.
#[derive(Default)]
struct Rounds {
    collector: Collector,
    history: History,
    time: Timestamp,
}

impl Rounds {
    /// Returns the state after one round for each of `texts`, from the only pod of the app `cart`.
    fn of(texts: &[&str]) -> Self {
        let mut rounds = Self::default();
        for text in texts {
            rounds.record("cart", "cart-0", Ok(text), 0);
            rounds.finish();
        }
        rounds
    }

    fn record(&mut self, app: &str, pod: &str, text: Result<&str, &str>, seconds: i64) {
        let scrape = Scrape {
            app: NamespacedName::new("shop", app),
            pod: pod.to_owned(),
            sent: self.time,
            ended: self.time + SignedDuration::from_secs(seconds),
            text: text.map(str::to_owned).map_err(str::to_owned),
        };
        self.collector.record(scrape, 1);
    }

    fn finish(&mut self) {
        self.history.push(self.time, self.collector.finish());
        self.time += SignedDuration::from_secs(10);
    }

    fn latest(&self) -> Point {
        self.history.points(|_| true).last().unwrap().1
    }

    /// Returns the kind, the peer, the calls and the failures of each edge.
    fn edges(&self) -> Vec<(CallKind, String, f64, f64)> {
        let edges = self.history.edges(|_| true).into_iter();
        let edges = edges.map(|edge| {
            let peer = edge.peer;
            let rates = edge.rates;
            (peer.kind, peer.name.into(), rates.calls, rates.failures)
        });
        edges.collect()
    }
}

fn invoked(count: u32) -> String {
    format!("{RESPONSES}{{src_app_id=\"orders\",status=\"200\"}} {count}")
}

#[rstest]
#[case::invocation(&invoked(50), CallKind::Invoke, "orders", 5.0, 0.0)]
#[case::client_error(
    &format!(r#"{RESPONSES}{{src_app_id="orders",status="404"}} 10"#),
    CallKind::Invoke, "orders", 1.0, 0.0)]
#[case::grpc_fault(
    &format!(r#"{RESPONSES}{{src_app_id="orders",status="14"}} 10"#),
    CallKind::Invoke, "orders", 1.0, 1.0)]
#[case::failed_name_lookup(
    &format!(r#"{HTTP_API}{{path="/v1.0/invoke/orders.shop/method/a",status="500"}} 30"#),
    CallKind::Invoke, "orders", 3.0, 3.0)]
#[case::failure_in_both_metrics(
    &format!(r#"{HTTP_API}{{path="/v1.0/invoke/orders/method/a",status="500"}} 30
{RESPONSES}{{src_app_id="orders",status="500"}} 20"#),
    CallKind::Invoke, "orders", 3.0, 3.0)]
#[case::failed_lookup_with_header(
    &format!(r#"{HTTP_API}{{path="/orders/1",status="500"}} 30"#), CallKind::Invoke, "", 3.0, 3.0)]
#[case::failed_lookup_with_grpc(
    r#"dapr_grpc_io_server_completed_rpcs{grpc_server_method="/dapr.proto.runtime.v1.Dapr/InvokeService",grpc_server_status="Internal"} 30"#,
    CallKind::Invoke, "", 3.0, 3.0)]
#[case::failure_with_header_that_reached_the_app(
    &format!(r#"{HTTP_API}{{path="/orders/1",status="500"}} 30
{RESPONSES}{{src_app_id="orders",status="500"}} 30"#),
    CallKind::Invoke, "orders", 3.0, 3.0)]
#[case::url(
    &format!(r#"{RESPONSES}{{src_app_id="https://u:s3cret@x",status="200"}} 10"#),
    CallKind::Invoke, "external URL", 1.0, 0.0)]
#[case::component_is_counted_once(
    &format!(r#"dapr_component_state_count{{component="a",success="false"}} 30
dapr_component_state_latencies_count{{component="a",success="false"}} 30
{HTTP_API}{{path="/v1.0/state/a",status="500"}} 30"#),
    CallKind::UseComponent, "a", 3.0, 3.0)]
#[case::delivery(
    r#"dapr_component_pubsub_ingress_count{component="a",topic="b",process_status="retry"} 10"#,
    CallKind::Deliver,
    "a/b",
    1.0,
    1.0
)]
#[case::actor(
    &format!(r#"{HTTP_API}{{path="/v1.0/actors/Cart/{{id}}/method",status="200"}} 10"#),
    CallKind::CallActor, "Cart", 1.0, 0.0)]
#[case::reminder(
    r#"dapr_http_client_completed_count{path="actors/Cart/{id}/method/remind/a",status="500"} 10"#,
    CallKind::RemindActor,
    "Cart",
    1.0,
    1.0
)]
#[case::timer(
    r#"dapr_http_client_completed_count{path="actors/Cart/{id}/method/timer/a",status="200"} 10"#,
    CallKind::RemindActor,
    "Cart",
    1.0,
    0.0
)]
#[case::actor_state(
    &format!(r#"{HTTP_API}{{path="/v1.0/actors/Cart/{{id}}/state",status="204"}} 10"#),
    CallKind::UseComponent, "actor state store", 1.0, 0.0)]
#[case::actor_state_with_grpc(
    r#"dapr_grpc_io_server_completed_rpcs{grpc_server_method="/dapr.proto.runtime.v1.Dapr/GetActorState",grpc_server_status="Internal"} 10"#,
    CallKind::UseComponent, "actor state store", 1.0, 1.0)]
fn each_call_is_counted_once(
    #[case] text: &str,
    #[case] kind: CallKind,
    #[case] peer: &str,
    #[case] calls: f64,
    #[case] failures: f64,
) {
    let rounds = Rounds::of(&[IDLE, text]);
    assert_eq!(rounds.edges(), [(kind, peer.to_owned(), calls, failures)]);
    let total = rounds.latest().started;
    assert_eq!((total.calls, total.failures), (calls, failures));
}

#[rstest]
#[case::response_without_content_length(
    r#"dapr_http_client_received_bytes_sum{app_id="cart",method="POST",path="/events"} -150"#
)]
#[case::other_path(r#"dapr_http_server_latency_sum{path="/v1.0/healthz"} NaN"#)]
fn a_series_that_no_figure_uses_cannot_cause_a_gap(#[case] line: &str) {
    let texts = [50, 100].map(|count| format!("{}\n{line}", invoked(count)));
    let latest = Rounds::of(&[&texts[0], &texts[1]]).latest();
    assert_eq!((latest.started.calls, latest.missing), (5.0, 0));
}

#[test]
fn finished_workflows_have_an_edge_but_are_not_calls() {
    let runs = [("success", 30), ("failed", 10), ("recoverable", 50)].map(|(status, count)| {
        let labels = format!(r#"workflow_name="order",status="{status}""#);
        format!("dapr_runtime_workflow_execution_count{{{labels}}} {count}\n")
    });
    let rounds = Rounds::of(&[IDLE, &runs.concat()]);
    let edge = (CallKind::RunWorkflow, "order".to_owned(), 4.0, 1.0);
    assert_eq!(rounds.edges(), [edge]);
    assert_eq!(rounds.latest().started.calls, 0.0);
}

#[test]
fn latency_is_the_average_since_the_previous_reading() {
    let text = |count, sum| {
        let name = "dapr_component_state_latencies";
        format!("{name}_count{{component=\"a\"}} {count}\n{name}_sum{{component=\"a\"}} {sum}")
    };
    let rounds = Rounds::of(&[&text(10, 1000), &text(30, 1100)]);
    assert_eq!(rounds.latest().started.latency(), Some(5.0));
}

#[rstest]
#[case::reset(Ok(invoked(5)), 0, "reset")]
#[case::series_disappears(Ok(IDLE.to_owned()), 0, "reset")]
#[case::restart_with_more_calls(
    Ok(invoked(200) + "\nprocess_start_time_seconds 9"), 0, "restarted")]
#[case::not_a_number(Ok(invoked(200).replace("200\"} 200", "200\"} NaN")), 0, "impossible")]
#[case::negative(Ok("dapr_component_state_count -1".to_owned()), 0, "impossible")]
#[case::too_fast(Ok(invoked(u32::MAX)), 0, "impossible")]
#[case::too_many_peers(
    Ok((0..20_000).map(|name| format!("dapr_component_state_count{{component=\"{name}\"}} 1\n"))
        .collect::<Vec<_>>().concat()), 0, "more than 200 peers")]
#[case::other_program(Ok("<html>".to_owned()), 0, "no Dapr metrics")]
#[case::slow(Ok(invoked(200)), 4, "too slowly")]
#[case::unreachable(Err("refused"), 0, "refused")]
fn unusable_metrics_leave_a_marked_gap(
    #[case] text: Result<String, &str>,
    #[case] seconds: i64,
    #[case] cause: &str,
) {
    let mut rounds = Rounds::of(&[&invoked(50), &invoked(100)]);
    rounds.record(
        "cart",
        "cart-0",
        text.as_deref().map_err(|cause| *cause),
        seconds,
    );
    rounds.finish();
    let gap = Point {
        missing: 1,
        ..Point::default()
    };
    assert_eq!((rounds.latest(), rounds.edges()), (gap, Vec::new()));
    let (app, found) = rounds.history.gaps().next().unwrap();
    assert!(app.name == "cart" && found.contains(cause), "{found}");
}

#[test]
fn a_new_pod_does_not_add_its_earlier_calls() {
    let mut rounds = Rounds::of(&[&invoked(0), &invoked(50)]);
    rounds.record("cart", "cart-0", Ok(&invoked(100)), 0);
    rounds.record("cart", "cart-1", Ok(&invoked(9000)), 0);
    rounds.finish();
    let latest = rounds.latest();
    assert_eq!((latest.started.calls, latest.missing), (5.0, 1));
}

#[test]
fn slow_sidecars_take_turns() {
    let mut rounds = Rounds::default();
    let mut attempts = Vec::new();
    for _ in 0..3 {
        let pods = (0..8).map(|number| number.to_string());
        let due: Vec<_> = pods
            .filter(|pod| {
                rounds
                    .collector
                    .is_due(&NamespacedName::new("shop", "cart"), pod)
            })
            .collect();
        for pod in &due {
            rounds.record("cart", pod, Err("timed out"), 2);
        }
        rounds.finish();
        assert_eq!(rounds.latest().missing, 8);
        attempts.push(due.concat());
    }
    assert_eq!(attempts, ["01234567", "0123", "4567"]);
}

#[test]
fn the_peers_of_an_app_are_limited_across_its_pods() {
    let mut rounds = Rounds::default();
    for _ in 0..2 {
        for pod in 0..10 {
            let line =
                |name| format!("dapr_component_state_count{{component=\"{pod}-{name}\"}} 1\n");
            let text = (0..200).map(line).collect::<Vec<_>>().concat();
            rounds.record("cart", &pod.to_string(), Ok(&text), 0);
        }
        rounds.finish();
    }
    assert_eq!((rounds.edges().len(), rounds.latest().missing), (400, 8));
}

#[test]
fn edges_average_the_last_three_rounds() {
    let texts = [0, 9000, 9030, 9030, 9030].map(invoked);
    let rounds = Rounds::of(&texts.each_ref().map(String::as_str));
    assert_eq!(rounds.edges()[0].2, 1.0);
}

#[rstest]
#[case(1, 90)]
#[case(2000, 50)]
fn history_is_shorter_with_more_apps(#[case] apps: usize, #[case] points: usize) {
    let mut rounds = Rounds::default();
    for _ in 0..100 {
        for app in (0..apps).map(|number| number.to_string()) {
            rounds.record(&app, &app, Ok(IDLE), 0);
        }
        rounds.finish();
    }
    assert_eq!(rounds.history.points(|_| true).len(), points);
}

#[test]
fn sizing_needs_a_minute_and_leaves_a_margin() {
    let text = |round: u32| {
        let memory = if round == 3 { 100 << 20 } else { 40 << 20 };
        format!("{IDLE}\nprocess_cpu_seconds_total {round}\nprocess_resident_memory_bytes {memory}")
    };
    let texts: Vec<String> = (0..7).map(text).collect();
    let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
    let sizing = |texts| Sizing::of(&Rounds::of(texts).history.points(|_| true));
    assert_eq!(sizing(&texts[..6]), None);
    assert_eq!(
        sizing(&texts).unwrap().annotations(),
        "dapr.io/sidecar-cpu-request: 130m\ndapr.io/sidecar-memory-request: 128Mi\n\
         dapr.io/sidecar-memory-limit: 256Mi\n"
    );
}

fn query(app: Option<&str>) -> PrometheusQuery {
    let namespaces = Some(vec!["shop".to_owned(), "web".to_owned()]);
    let app = app.map(str::to_owned);
    PrometheusQuery {
        selector: Selector { namespaces, app },
        range: Range::parse("2h", "1970-01-01T02:00:00Z", Timestamp::MAX).unwrap(),
    }
}

#[test]
fn every_selector_of_a_query_is_limited_to_the_namespaces() {
    for (_, form) in query(Some("\"} or up{a=\"")).requests() {
        let (_, text) = form_urlencoded::parse(form.as_bytes()).next().unwrap();
        let text = text.replace(r#",app_id="\"} or up{a=\"""#, "");
        let limited = text.matches(r#"{app_id!="",namespace!="",namespace=~"shop|web""#);
        assert_eq!(limited.count(), text.matches('{').count(), "{text}");
    }
}

#[test]
fn steps_without_data_in_prometheus_are_gaps() {
    let body =
        |result| json!({"data": {"result": result}, "warnings": ["PromQL info: a"]}).to_string();
    let totals = body(json!([
        {"metric": {"metric": RESPONSES, "status": "500"}, "values": [[60, "2"], [180, "NaN"]]},
        {"metric": {"metric": HTTP_API, "status": "500", "route": "/v1.0/invoke/a"},
            "values": [[60, "3"]]},
        {"metric": {"metric": "down"}, "values": [[60, "4"]]}]));
    let edges = body(json!([]));
    let traffic = query(None).traffic([totals.as_bytes(), edges.as_bytes()]);
    let points = traffic.unwrap().points.into_iter().take(4);
    let points = points.map(|(_, point)| (point.has_data, point.started.failures, point.missing));
    assert_eq!(
        points.collect::<Vec<_>>(),
        [
            (false, 0.0, 0),
            (true, 3.0, 4),
            (false, 0.0, 0),
            (false, 0.0, 1)
        ]
    );
}

#[rstest]
#[case(r#"{"status":"error","error":"query timed out"}"#, "query timed out")]
#[case(
    r#"{"data":{"result":[]},"warnings":["a store is down"]}"#,
    "a store is down"
)]
#[case("Bad Gateway", "not from a Prometheus API")]
fn errors_and_partial_results_of_prometheus_give_no_numbers(
    #[case] body: &str,
    #[case] cause: &str,
) {
    let error = query(None).traffic([body.as_bytes(); 2]).unwrap_err();
    assert!(error.contains(cause), "{error}");
}

#[rstest]
#[case("1s", "")]
#[case("-1h", "")]
#[case("400d", "")]
#[case("1h]) or up", "")]
#[case("1h", "yesterday")]
fn invalid_ranges_are_rejected(#[case] length: &str, #[case] end: &str) {
    assert!(Range::parse(length, end, Timestamp::UNIX_EPOCH).is_err());
}
