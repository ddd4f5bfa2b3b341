//! Tests of reading and searching the logs of containers.

use rstest::rstest;
use serde_json::Value;
use trilby_console_core::LoopbackAccess;
use trilby_fake_kube::Reaction;

use super::actions::with_sidecar;
use super::{get, text};
use crate::routes;

/// The log has 559 lines. The second one is so long that only its start is read.
#[rstest]
#[case("", 200, "line 559;")]
#[case("?q=LINE+3;", 1, "line 3;")]
#[case("?q=line+2;", 1, "line 2;")]
#[case("?q=line", 500, "line 559;")]
#[tokio::test]
async fn search_covers_more_than_the_recent_lines(
    #[case] query: &str,
    #[case] count: usize,
    #[case] newest: &str,
) {
    let fixture = with_sidecar(LoopbackAccess::None).await;
    fixture.server.react(|request| {
        let tail: usize = request.query.get("tailLines")?.parse().ok()?;
        let lines = (1..=559)
            .skip(559_usize.saturating_sub(tail))
            .map(|number| {
                let rest = " line 3;".repeat(if number == 2 { 5000 } else { 0 });
                let padding = "x".repeat(rest.len());
                format!("2026-06-01T10:00:00.{number:03}Z line {number};{padding}{rest}\n")
            });
        Some(Reaction::Text(lines.collect()))
    });
    let headers = [("host", "localhost"), ("accept", "application/json")];
    let path = format!("/apps/shop/cart/logs{query}");
    let response = get(&routes::local(fixture.console), &path, &headers).await;
    let page: Value = serde_json::from_str(&text(response).await).unwrap();
    let lines = page["recentLogs"].as_array().unwrap();
    assert_eq!(lines.len(), count);
    assert!(lines[0]["line"].as_str().unwrap().starts_with(newest));
    assert!(
        page["notes"]
            .to_string()
            .contains("A search covers the last 10000 lines")
    );
}
