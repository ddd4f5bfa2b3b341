//! A server that stands in for the metrics endpoints of all sidecars.

use std::{fmt::Write as _, future::pending, net::Ipv4Addr};

use anyhow::Result;
use axum::Router;
use tokio::{task::JoinSet, time::Instant};
use trilby_net::{Listener, http::serve};

/// Number of buckets in each of daprd's latency histograms.
const BUCKETS: usize = 35;
/// Number of histograms that the console ignores. They bring a response to the size of daprd's,
/// about 70 kB.
const OTHER_HISTOGRAMS: usize = 15;

/// Starts the server in `tasks`, and returns its port. Each sidecar calls three apps and a state
/// store once per second.
pub(super) fn start(tasks: &mut JoinSet<()>) -> Result<u16> {
    let listener = Listener::bind(&[(Ipv4Addr::LOCALHOST, 0).into()], 64)?;
    let port = listener.address()?.port();
    let started = Instant::now();
    let router = Router::new().fallback(async move || metrics(started.elapsed().as_secs()));
    tasks.spawn(serve(listener, router, 0, pending()));
    Ok(port)
}

fn metrics(count: u64) -> String {
    let mut text = String::new();
    let mut add = |counter: &str, histogram: &str, labels: &str| {
        let labels = format!(r#"app_id="app",namespace="default",{labels}"#);
        // Writing to a `String` cannot fail.
        let _ = writeln!(text, "{counter}{{{labels}}} {count}");
        for bound in 0..BUCKETS {
            let _ = writeln!(
                text,
                r#"{histogram}_bucket{{{labels},le="{bound}"}} {count}"#
            );
        }
        for suffix in ["sum", "count"] {
            let _ = writeln!(text, "{histogram}_{suffix}{{{labels}}} {count}");
        }
    };
    let name = "dapr_runtime_service_invocation_res_recv";
    for app in 0..3 {
        let labels = format!(r#"src_app_id="app-{app}",status="200""#);
        add(
            &format!("{name}_total"),
            &format!("{name}_latency_ms"),
            &labels,
        );
    }
    let labels = r#"component="store",success="true""#;
    add(
        "dapr_component_state_count",
        "dapr_component_state_latencies",
        labels,
    );
    for path in 0..OTHER_HISTOGRAMS {
        let labels = format!(r#"path="/v1.0/{path}",status="200""#);
        add(
            "dapr_http_server_request_count",
            "dapr_http_server_latency",
            &labels,
        );
    }
    text
}
