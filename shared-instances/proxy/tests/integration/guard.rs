use std::time::Duration;

use rstest::rstest;
use tokio_util::sync::CancellationToken;
use trilby_model::shared::Problem;
use trilby_proxy::guard::{self, TokenFile};

use crate::{
    backend::{Backend, unused_address},
    client::{Caller, Http},
    setup::{
        forwarder_for, guarding, guarding_replicas, guarding_with_token, no_max_age, open_guard,
        replicas, until,
    },
};

const GRPC: (&str, &str) = ("content-type", "application/grpc");
const PUBLISH: &str = "/dapr.proto.runtime.v1.Dapr/PublishEvent";

/// Starts a proxy in front of daprd's API. The proxy requires one of the tokens in `text`, and
/// sends `daprd_token` to daprd.
async fn tokens(text: &str, daprd_token: &str) -> (Backend, Caller, tempfile::NamedTempFile) {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), text).unwrap();
    let tokens = TokenFile::new(vec![file.path().into()], Duration::from_mins(1));
    tokio::spawn(tokens.clone().follow(CancellationToken::new()));
    let settings = guard::Settings {
        tokens: Some(tokens),
        ..open_guard()
    };
    let daprd = Backend::echo().await;
    let address = guarding_with_token(settings, daprd.address, daprd_token);
    let caller = Caller::new(address, Http::Two);
    let first = text.lines().next().unwrap_or_default().to_owned();
    until("the tokens are loaded", async || {
        caller
            .call("GET", "/probe", &[("dapr-api-token", &first)], "")
            .await
            .status
            == 207
    })
    .await;
    (daprd, caller, file)
}

#[tokio::test]
async fn rejects_requests_without_valid_token() {
    let (daprd, caller, _file) = tokens("right", "").await;
    let before = daprd.requests().len();
    for headers in [
        &[][..],
        &[("dapr-api-token", "wrong")],
        &[("dapr-api-token", "")],
    ] {
        assert_eq!(
            caller
                .call("POST", "/v1.0/publish/a/b", headers, "")
                .await
                .status,
            401
        );
        let headers = [headers, &[GRPC]].concat();
        let response = caller.call("POST", PUBLISH, &headers, "").await;
        assert_eq!(
            (response.status.as_u16(), &response.headers["grpc-status"]),
            (200, &"16".parse().unwrap())
        );
    }
    assert_eq!(daprd.requests().len(), before, "no request reached daprd");
}

#[tokio::test]
async fn reports_an_app_that_omits_its_token() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let settings = guard::Settings {
        tokens: Some(TokenFile::new(vec![file.path().into()], Duration::ZERO)),
        ..open_guard()
    };
    let daprd = Backend::echo().await.address;
    let forwarder = forwarder_for(&[]).await.forwarder;
    let report = forwarder.report().subscribe();
    let guard = guarding_replicas(settings, replicas(daprd, "", None, forwarder), daprd);
    let caller = Caller::new(guard, Http::One);
    caller.get("/v1.0/healthz").await;
    caller.get("/metrics").await;
    assert!(report.borrow().problems.is_empty());
    caller.get("/v1.0/metadata").await;
    assert!(report.borrow().problems.contains(&Problem::MissingToken));
    let outdated = [("dapr-api-token", "old")];
    caller.call("GET", "/v1.0/metadata", &outdated, "").await;
    assert!(report.borrow().problems.contains(&Problem::InvalidToken));
}

#[tokio::test]
async fn health_checks_need_no_token() {
    let (_daprd, caller, _file) = tokens("right", "").await;
    assert_eq!(caller.get("/v1.0/healthz").await.status, 207);
    assert_eq!(caller.get("/v1.0/healthz/outbound").await.status, 207);
    assert_eq!(caller.get("/v1.0/metadata").await.status, 401);
}

#[rstest]
#[case::with_token("of daprd", Some("of daprd"))]
#[case::without_token("", None)]
#[tokio::test]
async fn replaces_client_token_with_daprd_token(
    #[case] daprd_token: &str,
    #[case] seen: Option<&str>,
) {
    let (daprd, caller, _file) = tokens("right", daprd_token).await;
    caller
        .call("POST", PUBLISH, &[GRPC, ("dapr-api-token", "right")], "")
        .await;
    let received = daprd.requests();
    let token = received.last().unwrap().headers.get("dapr-api-token");
    assert_eq!(token.map(|token| token.to_str().unwrap()), seen);
}

#[tokio::test]
async fn forwards_client_token_when_authentication_is_disabled() {
    let daprd = Backend::echo().await;
    let address = guarding(open_guard(), daprd.address, no_max_age()).await;
    let caller = Caller::new(address, Http::One);
    caller
        .call("GET", "/v1.0/metadata", &[("dapr-api-token", "x")], "")
        .await;
    assert_eq!(daprd.requests()[0].headers["dapr-api-token"], "x");
}

/// Checks that daprd receives the headers `dapr-api-token` and `trilby-invoked`, even if they are
/// listed in the `connection` header. The proxy normally removes any header that is listed there.
#[rstest]
#[case::client_token("", "x")]
#[case::configured_token("of daprd", "of daprd")]
#[tokio::test]
async fn connection_header_cannot_strip_token(#[case] daprd_token: &str, #[case] seen: &str) {
    let daprd = Backend::echo().await;
    let address = guarding_with_token(open_guard(), daprd.address, daprd_token);
    let headers = [
        ("connection", "dapr-api-token, trilby-invoked"),
        ("dapr-api-token", "x"),
    ];
    Caller::new(address, Http::One)
        .call("POST", "/v1.0/invoke/orders/method/tick", &headers, "")
        .await;
    let received = &daprd.requests()[0].headers;
    assert_eq!(received["dapr-api-token"], seen);
    assert!(received.contains_key("trilby-invoked"));
}

#[tokio::test]
async fn accepts_both_tokens_during_rotation() {
    let (_daprd, caller, file) = tokens("old", "").await;
    let status = async |token: &str| {
        let headers = [("dapr-api-token", token)];
        caller
            .call("GET", "/v1.0/metadata", &headers, "")
            .await
            .status
    };
    std::fs::write(file.path(), "new").unwrap();
    until("the new token is accepted", async || {
        status("new").await == 207
    })
    .await;
    assert_eq!(status("old").await, 207);
    assert_eq!(status("other").await, 401);
}

#[tokio::test]
async fn rejects_requests_when_token_file_is_missing() {
    let tokens = TokenFile::new(vec!["/nowhere/token".into()], Duration::ZERO);
    tokio::spawn(tokens.clone().follow(CancellationToken::new()));
    let settings = guard::Settings {
        tokens: Some(tokens),
        ..open_guard()
    };
    let address = guarding(settings, Backend::echo().await.address, no_max_age()).await;
    let caller = Caller::new(address, Http::One);
    assert_eq!(
        caller
            .call("GET", "/v1.0/metadata", &[("dapr-api-token", "")], "")
            .await
            .status,
        401
    );
}

#[tokio::test]
async fn shutdown_succeeds_without_reaching_daprd() {
    let (daprd, caller, _file) = tokens("right", "").await;
    let before = daprd.requests().len();
    let token = ("dapr-api-token", "right");
    let path = "/dapr.proto.runtime.v1.Dapr/Shutdown";
    assert_eq!(
        caller
            .call("POST", "/v1.0/shutdown", &[token], "")
            .await
            .status,
        204
    );
    let response = caller.call("POST", path, &[token, GRPC], vec![0; 5]).await;
    assert_eq!(
        (&response.body[..], &response.trailers["grpc-status"]),
        (&[0; 5][..], &"0".parse().unwrap())
    );
    assert_eq!(
        caller.call("POST", "/v1.0/shutdown", &[], "").await.status,
        401
    );
    assert_eq!(daprd.requests().len(), before);
}

#[tokio::test]
async fn grpc_shutdown_succeeds_with_tonic_client() {
    let address = guarding(open_guard(), unused_address().await, no_max_age()).await;
    let mut client = tonic::client::Grpc::new(crate::grpc::channel(address).await);
    client.ready().await.unwrap();
    let codec = tonic_prost::ProstCodec::<(), ()>::default();
    let path = "/dapr.proto.runtime.v1.Dapr/Shutdown".parse().unwrap();
    client
        .unary(tonic::Request::new(()), path, codec)
        .await
        .unwrap();
}

#[tokio::test]
async fn returns_unavailable_when_daprd_is_down() {
    let address = guarding(open_guard(), unused_address().await, no_max_age()).await;
    let caller = Caller::new(address, Http::Two);
    assert_eq!(caller.get("/v1.0/metadata").await.status, 503);
    let response = caller.call("POST", PUBLISH, &[GRPC], "").await;
    assert_eq!(response.headers["grpc-status"], "14");
}

/// Checks that the proxy adds the `trilby-invoked` header only to service invocations. Without this
/// header, daprd's resulting call to the app could be mistaken for an event.
#[rstest]
#[case("/v1.0/invoke/orders/method/tick", &[], true)]
#[case("/tick", &[("dapr-app-id", "orders")], true)]
#[case("/dapr.proto.runtime.v1.Dapr/InvokeService", &[GRPC], true)]
#[case("/v1.0/publish/broker/orders", &[], false)]
#[tokio::test]
async fn marks_service_invocations(
    #[case] path: &str,
    #[case] headers: &[(&str, &str)],
    #[case] expected: bool,
) {
    let daprd = Backend::echo().await;
    let address = guarding(open_guard(), daprd.address, no_max_age()).await;
    Caller::new(address, Http::Two)
        .call("POST", path, headers, "")
        .await;
    let request = daprd.requests().pop().unwrap();
    assert_eq!(request.headers.contains_key("trilby-invoked"), expected);
}
