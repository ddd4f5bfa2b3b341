//! Tests that the debug log explains each refused call, and contains no tokens or data.

use std::time::Duration;

use rstest::rstest;
use serde_json::Value;
use trilby_crds::api_key::Limits;
use trilby_proxy::guard::{self, TokenFile};
use trilby_proxy_core::{keys::Grant, limits::Bounds};
use trilby_runtime::CapturedLog;

use crate::{
    backend::{Backend, reply, unused_address},
    client::{Caller, Http},
    hosted::{HTTP_APP, HostedProxy, MAX_BODY, grant},
    setup::{ForwarderOptions, bare, forwarder_for, forwarding, guarding, no_max_age, open_guard},
};

const STATE: &str = "/v1.0/state/store/private-key?metadata.private=1";

/// Returns the only line with this message, and checks that the log has nothing private.
fn only_line(log: &CapturedLog, message: &str) -> Value {
    let text = log.text();
    assert!(!text.contains("private"), "{text}");
    let mut lines = log.find_all(message);
    assert_eq!(lines.len(), 1, "{text}");
    lines.remove(0)
}

fn assert_reason(line: &Value, expected: &str) {
    assert!(
        line["reason"].as_str().unwrap().contains(expected),
        "{line}"
    );
}

/// Returns a key whose token is `private-<name>`.
fn key(name: &str) -> Grant {
    Grant {
        name: name.into(),
        ..grant(&format!("private-{name}"))
    }
}

#[rstest]
#[case::no_token(None, STATE, 0, "no dapr-api-token header")]
#[case::unknown_token(Some("unknown"), STATE, 0, "no issued ApiKey")]
#[case::expired(Some("expired"), STATE, 0, "expired at")]
#[case::building_block(Some("narrow"), STATE, 0, "add state to spec.buildingBlocks")]
#[case::app(
    Some("ci"),
    "/v1.0/invoke/cart/method/private",
    0,
    "add cart to spec.targets.apps"
)]
#[case::path(Some("ci"), "/v1.0/state/../private", 0, "dot segments")]
#[case::size(Some("ci"), STATE, MAX_BODY + 1, "larger than")]
#[case::limit(Some("busy"), STATE, 0, "spec.limits.concurrent")]
#[tokio::test]
async fn explains_a_refusal_on_the_key_port(
    #[case] name: Option<&str>,
    #[case] path: &str,
    #[case] size: usize,
    #[case] reason: &str,
) {
    let log = CapturedLog::start();
    let daprd = Backend::echo().await;
    let proxy = HostedProxy::start("pod", daprd.address, HTTP_APP, &forwarder_for(&[]).await);
    let limits = Limits {
        concurrent: 0,
        ..Limits::default()
    };
    proxy.set_keys([
        key("ci"),
        Grant {
            expires_at: Some(trilby_runtime::now()),
            ..key("expired")
        },
        Grant {
            building_blocks: [].into(),
            ..key("narrow")
        },
        Grant {
            limits,
            ..key("busy")
        },
    ]);
    let token = name.map(|name| format!("private-{name}"));
    let header = token.as_deref().map(|token| ("dapr-api-token", token));
    let caller = Caller::new(proxy.address, Http::One);
    let response = caller
        .call("GET", path, header.as_slice(), vec![0; size])
        .await;
    let line = only_line(&log, "refused a call");
    assert_reason(&line, reason);
    assert_eq!(line["status"], response.status.as_u16());
    assert_eq!(
        line["key_name"].as_str(),
        name.filter(|name| *name != "unknown")
    );
    assert!(line["client"].as_str().unwrap().starts_with("127.0.0.1:"));
}

#[rstest]
#[case::no_token(None, "no dapr-api-token header")]
#[case::wrong_token(Some("private-wrong"), "not an API token of this instance")]
#[case::limit(Some("private-right"), "too many concurrent requests")]
#[tokio::test]
async fn explains_a_refusal_of_a_pod(#[case] token: Option<&str>, #[case] reason: &str) {
    let log = CapturedLog::start();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), "private-right").unwrap();
    let tokens = TokenFile::new(vec![file.path().into()], Duration::ZERO);
    tokens.read().await;
    let settings = guard::Settings {
        tokens: Some(tokens),
        daprd_memory_limit: None,
        proxy_memory_limit: None,
        bounds: Bounds {
            connections: 1,
            requests: 0,
        },
    };
    let address = guarding(settings, unused_address().await, no_max_age()).await;
    let mut headers = vec![("content-type", "application/grpc")];
    headers.extend(token.map(|token| ("dapr-api-token", token)));
    let path = "/dapr.proto.runtime.v1.Dapr/GetState";
    Caller::new(address, Http::One)
        .call("POST", path, &headers, "private")
        .await;
    let line = only_line(&log, "refused a call");
    assert_reason(&line, reason);
    assert_eq!(line["rpc"], "GetState");
}

#[tokio::test]
async fn distinguishes_an_error_of_daprd_from_a_refusal() {
    let log = CapturedLog::start();
    let daprd = Backend::start(async |_| reply(403, "private")).await;
    let address = guarding(open_guard(), daprd.address, no_max_age()).await;
    Caller::new(address, Http::One).get(STATE).await;
    assert_eq!(only_line(&log, "daprd returned an error")["status"], 403);
    assert_eq!(log.find("refused a call"), None);
}

#[rstest]
#[case::no_endpoint(false, "no ready endpoint")]
#[case::closed_port(true, "refusing connections")]
#[tokio::test]
async fn explains_why_a_call_did_not_reach_the_app(#[case] has_pod: bool, #[case] reason: &str) {
    let log = CapturedLog::start();
    let pod = has_pod.then_some(unused_address().await);
    let options = ForwarderOptions {
        endpoints: bare(pod.as_slice()),
        hold: Duration::from_millis(50),
        ..ForwarderOptions::default()
    };
    let proxy = forwarding(options).await;
    Caller::new(proxy.address, Http::One).get("/private").await;
    assert_reason(&only_line(&log, "failed to deliver a call"), reason);
    let endpoint = log
        .find("failed to connect")
        .map(|line| line["endpoint"].clone());
    assert_eq!(endpoint, pod.map(|pod| pod.to_string().into()));
}
