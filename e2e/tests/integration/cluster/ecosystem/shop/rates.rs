//! Compares the figures of the console with the counts of the customers.

use std::{thread::sleep, time::Duration};

use serde_json::{Value, json};
use trilby_e2e::{
    Apps,
    console::{Console, row},
    shop::{Counts, Customers},
};

use crate::cluster::ecosystem::prometheus::server::items;

/// Largest accepted difference between a figure of the console and the customers' figure.
const TOLERANCE: f64 = 0.05;
/// The console's rounds take ten seconds, and the call graph shows the average of three rounds.
const ROUND: Duration = Duration::from_secs(10);
/// Number of rounds before the measurement, in which the console's averages fill.
const WARM_UP_ROUNDS: usize = 4;
/// Number of measured rounds. The rarest event occurs 30 times in them.
const ROUNDS: usize = 12;
/// Rate of the reminder in `StockActor.java`, per second.
const REMINDERS: f64 = 0.5;

/// A row of the call graph, as the customers' counts imply it.
struct Arrow {
    from: &'static str,
    to: &'static str,
    kind: &'static str,
    per_second: f64,
    failure_share: f64,
}

impl Arrow {
    fn is(&self, row: &Value) -> bool {
        row["from"] == self.from && row["to"] == self.to && row["kind"] == self.kind
    }

    /// Returns true if the overview counts these calls. It counts actor calls only at the caller.
    fn is_in_total(&self) -> bool {
        let is_hosted = self.kind == "Actor call" && self.from.ends_with("(actor type)");
        !is_hosted && self.kind != "Workflow"
    }
}

/// Returns all arrows of the shop's call graph for the period between two counts.
fn expected_arrows(start: &Counts, end: &Counts) -> Vec<Arrow> {
    let rate =
        |count: fn(&Counts) -> f64| (count(end) - count(start)) / (end.seconds - start.seconds);
    let views = rate(|counts| counts.views);
    let orders = rate(|counts| counts.orders);
    let broken = end.broken_views / end.views;
    let declined = end.declined / end.orders;
    // Each call and each reminder reads the stock, and writes it unless the product is sold out.
    let stock_state = 2.0 * (orders + REMINDERS) - rate(|counts| counts.sold_out);
    let cart = "Cart (actor type)";
    let stock = "Stock (actor type)";
    let rows = [
        ("storefront", "catalog", "Invocation", views, broken),
        ("catalog", "products", "Component", views, 0.0),
        ("storefront", cart, "Actor call", 2.0 * orders, 0.0),
        (cart, "orders", "Actor call", 2.0 * orders, 0.0),
        // Both calls of an order read the cart, and one writes it.
        (
            "orders",
            "actor state store",
            "Component",
            3.0 * orders,
            0.0,
        ),
        ("storefront", "events/orders", "Publish", orders, 0.0),
        ("events/orders", "orders", "Delivery", orders, 0.0),
        ("orders", "fulfill_order", "Workflow", orders, declined),
        ("orders", "catalog", "Invocation", orders, 0.0),
        // The Java SDK calls actors over gRPC, for which daprd does not report the actor type.
        ("catalog", "unnamed (actor type)", "Actor call", orders, 0.0),
        (stock, "catalog", "Actor call", orders, 0.0),
        (stock, "catalog", "Reminder or timer", REMINDERS, 0.0),
        (
            "catalog",
            "actor state store",
            "Component",
            stock_state,
            0.0,
        ),
        ("orders", "events/receipts", "Publish", orders, 0.0),
        ("events/receipts", "storefront", "Delivery", orders, 0.0),
        ("storefront", "receipts", "Component", orders, 0.0),
    ];
    let arrow = |(from, to, kind, per_second, failure_share)| Arrow {
        from,
        to,
        kind,
        per_second,
        failure_share,
    };
    rows.map(arrow).into()
}

/// Watches the console under steady load, and returns the figures that are wrong or missing.
pub(super) fn check_rates(console: &Console, customers: &Customers<'_>) -> Vec<String> {
    let has_calls = |page: &Value| page["history"][WARM_UP_ROUNDS]["callsPerSecond"].is_number();
    console.wait_for("", has_calls).unwrap();
    let start = customers.counts().unwrap();
    let mut problems = Vec::new();
    let mut graphs = Vec::new();
    for _ in 0..ROUNDS {
        sleep(ROUND);
        graphs.push(console.get("graph").unwrap());
        let verdict = console.get("").unwrap()["notes"][0].take();
        if verdict != "All running apps are healthy." {
            problems.push(format!("false verdict: {verdict}"));
        }
    }
    let arrows = expected_arrows(&start, &customers.counts().unwrap());
    let range = console.get("graph?range=2m").unwrap();
    problems.extend(check_total(&console.get("").unwrap(), &arrows));
    problems.extend(check_graphs("live", &graphs, &arrows));
    problems.extend(check_graphs("Prometheus", &[range], &arrows));
    problems
}

fn check_total(overview: &Value, arrows: &[Arrow]) -> Option<String> {
    let rounds = items(&overview["history"]).take(ROUNDS);
    let shown = mean(rounds.map(|round| &round["callsPerSecond"]));
    let counted = arrows.iter().filter(|arrow| arrow.is_in_total());
    let counted = counted.map(|arrow| arrow.per_second).sum();
    compare("overview: calls per second", shown, counted)
}

/// Compares the average of several call graphs with the expected arrows.
fn check_graphs(source: &str, graphs: &[Value], arrows: &[Arrow]) -> Vec<String> {
    let mut problems = Vec::new();
    for arrow in arrows {
        let name = format!(
            "{source}: {} from {} to {}",
            arrow.kind, arrow.from, arrow.to
        );
        let shown = |field: &str| {
            let rows = graphs
                .iter()
                .map(|graph| items(&graph["calls"]).find(|row| arrow.is(row)));
            mean(rows.map(|row| row.map_or(&Value::Null, |row| &row[field])))
        };
        problems.extend(compare(&name, shown("callsPerSecond"), arrow.per_second));
        let failures = format!("{name}, failed share");
        problems.extend(compare(
            &failures,
            1.0 - shown("success"),
            arrow.failure_share,
        ));
        if shown("averageLatency").is_nan() {
            problems.push(format!("{name}: no latency"));
        }
    }
    let rows = graphs.iter().flat_map(|graph| items(&graph["calls"]));
    let unexpected = rows.filter(|row| !arrows.iter().any(|arrow| arrow.is(row)));
    problems.extend(unexpected.map(|row| format!("{source}: unexpected row {row}")));
    problems
}

/// Returns the mean of some figures, or NaN if one of them is missing.
fn mean<'a>(figures: impl Iterator<Item = &'a Value>) -> f64 {
    let mut sum = 0.0;
    let mut count = 0.0;
    for figure in figures {
        sum += figure.as_f64().unwrap_or(f64::NAN);
        count += 1.0;
    }
    sum / count
}

/// Prints a figure unless it is zero, and returns a problem if it is wrong or missing.
fn compare(name: &str, shown: f64, counted: f64) -> Option<String> {
    let line = format!("{name}: shown {shown:.4}, counted {counted:.4}");
    if counted > 0.0 {
        println!("{line} ({:+.1}%)", (shown / counted - 1.0) * 100.0);
    }
    let is_close = (shown - counted).abs() <= TOLERANCE * counted;
    (!is_close).then_some(line)
}

/// Checks the exact numbers of runs in the Workflows tab, after all orders have finished.
pub(super) fn check_workflow_runs(
    apps: &Apps<'_>,
    console: &Console,
    counts: &Counts,
) -> Vec<String> {
    let expected = [
        ("fulfill_order", counts.orders, counts.declined),
        ("reserve", counts.orders, 0.0),
        ("charge", counts.orders - counts.sold_out, counts.declined),
        ("send_receipt", counts.orders, 0.0),
    ];
    println!("workflow runs and failures: {}", json!(expected));
    let path = format!("apps/{}/orders/workflows", apps.kube.namespace());
    let shown = console.wait_for(&path, |page| {
        let table = &page["runsSinceTheCurrentPodsStarted"];
        expected.iter().all(|(name, runs, failed)| {
            let row = row(table, "workflowOrActivity", name);
            row["runs"] == *runs && row["failed"] == *failed
        })
    });
    Vec::from_iter(shown.err().map(|error| format!("{error:#}")))
}
