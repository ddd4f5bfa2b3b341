//! Tests what an API key may do. The cluster tests send the same spellings to a real daprd.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use http::HeaderMap;
use rstest::rstest;
use trilby_crds::api_key::{
    Limits,
    Permission::{self, KubernetesSecrets, OtherNamespaces, Urls},
};
use trilby_proxy_core::{
    access::{Access, Denied},
    building_block,
    keys::{Budget, OverLimit},
    route::{ApiCall, api_call, is_invocation},
};

const INVOKE: &str = "/dapr.proto.runtime.v1.Dapr/InvokeService";
const SECRET: &str = "/dapr.proto.runtime.v1.Dapr/GetSecret";

fn check(allow: &[Permission], path: &str, headers: &str, body: &[u8]) -> Result<(), Denied> {
    let pairs = headers.lines().filter_map(|line| line.split_once(": "));
    let mut headers = HeaderMap::new();
    for (name, value) in pairs {
        headers.append(
            name.parse::<http::HeaderName>().unwrap(),
            value.parse().unwrap(),
        );
    }
    let access = Access {
        namespace: "shop",
        allow: &allow.iter().copied().collect::<BTreeSet<_>>(),
    };
    let method = access.check(path, &headers)?;
    method.map_or(Ok(()), |method| access.check_message(method, body))
}

/// Returns a gRPC message in which field 1 has each of these values.
fn message(values: &[&str]) -> Vec<u8> {
    let field = |value: &&str| {
        [
            &[0x0a, u8::try_from(value.len()).unwrap()],
            value.as_bytes(),
        ]
        .concat()
    };
    let fields: Vec<u8> = values.iter().flat_map(field).collect();
    [
        &[0, 0, 0, 0, u8::try_from(fields.len()).unwrap()],
        &fields[..],
    ]
    .concat()
}

#[rstest]
#[case("/v1.0/invoke/https://169.254.169.254/method/x", "", Urls)]
#[case("/v1.0/invoke/http%3A%2F%2Fhost/method/x", "", Urls)]
#[case("/v1.0/invoke/http%253A%252F%252Fhost/method/x", "", Urls)]
#[case("/v1.0/invoke/HTTP://host/method/x", "", Urls)]
#[case("//v1.0//%69nvoke%2F/http://host%2Fmethod%2Fx", "", Urls)]
#[case("/v1.0/invoke/http://host/method/../../../../state/a/b", "", Urls)]
#[case("/v1.0/invoke/a%252Ebank/method/x", "", Urls)]
#[case("/v1.0/invoke/host:80%23/method/x", "", Urls)]
#[case("/x", "dapr-app-id: http://host", Urls)]
#[case("/x", "dapr-app-id: cart\ndapr-app-id: http://host", Urls)]
#[case("/a.B/C", "dapr-app-id: cart\ndapr-callee-app-id: http://host", Urls)]
#[case("/v1.0/invoke/a.bank/method/x", "", OtherNamespaces)]
#[case("/v1.0/invoke/a%2Ebank/method/x", "", OtherNamespaces)]
#[case("/x", "dapr-app-id: a.bank", OtherNamespaces)]
#[case::basic("/x", "authorization: Basic ZGFwci1hcHAtaWQ6YS5iYW5r", OtherNamespaces)]
#[case::basic_upper("/x", "authorization: Basic REFQUi1BUFAtSUQ6YS5iYW5r", OtherNamespaces)]
#[case::basic_trailing_bits(
    "/x",
    "authorization: Basic ZGFwci1hcHAtaWQ6YWIuYmFua3==",
    OtherNamespaces
)]
#[case("/v1.0/secrets/kubernetes/name", "", KubernetesSecrets)]
#[case("/v1.0/secrets/%6Bubernetes/bulk", "", KubernetesSecrets)]
#[case("/v1.0/state/../secrets//./kubernetes/name/", "", KubernetesSecrets)]
#[case("/v1.0/a%2Fb/../secrets/kubernetes/name", "", KubernetesSecrets)]
#[case("/v1.0/secrets%2Fkubernetes/name", "", KubernetesSecrets)]
fn needs_permission(#[case] path: &str, #[case] headers: &str, #[case] needed: Permission) {
    let others: Vec<_> = [OtherNamespaces, KubernetesSecrets]
        .into_iter()
        .filter(|other| *other != needed)
        .collect();
    assert_eq!(
        check(&others, path, headers, b""),
        Err(Denied::Permission(needed))
    );
    assert_eq!(check(&[needed], path, headers, b""), Ok(()));
}

#[rstest]
#[case("/v1.0/invoke/cart/method/http://not.a/target", "")]
#[case("/v1.0/invoke/cart.shop/method/x", "authorization: Bearer a.b")]
#[case("/x", "dapr-app-id: cart\nauthorization: Basic dXNlcjpodHRwOi8vYS5i")]
#[case("/v1.0/secrets/vault/kubernetes", "")]
#[case("/v1.0/state/store/v1.0%2Finvoke%2Fa.b%2Fmethod%2Fx", "")]
fn needs_no_permission(#[case] path: &str, #[case] headers: &str) {
    assert_eq!(check(&[], path, headers, b""), Ok(()));
}

#[rstest]
#[case(INVOKE, message(&["cart"]), Ok(()))]
#[case(INVOKE, message(&["cart", "http://host"]), Err(Denied::Permission(Urls)))]
#[case(INVOKE, message(&["a.bank"]), Err(Denied::Permission(OtherNamespaces)))]
#[case(SECRET, message(&["vault"]), Ok(()))]
#[case(SECRET, message(&["vault", "kubernetes"]), Err(Denied::Permission(KubernetesSecrets)))]
#[case::two_messages(INVOKE, [message(&["cart"]), message(&["a.b"])].concat(), Err(Denied::Unreadable))]
#[case::compressed(INVOKE, [&[1], &message(&["cart"])[1..]].concat(), Err(Denied::Unreadable))]
#[case::truncated(SECRET, message(&["vault"])[..6].to_vec(), Err(Denied::Unreadable))]
fn checks_target_in_message(
    #[case] path: &str,
    #[case] body: Vec<u8>,
    #[case] expected: Result<(), Denied>,
) {
    assert_eq!(
        check(&[], path, "content-type: application/grpc", &body),
        expected
    );
}

#[test]
fn rejects_a_codec_that_it_cannot_read() {
    let checked = check(
        &[],
        INVOKE,
        "content-type: application/grpc+json",
        &message(&["cart"]),
    );
    assert_eq!(checked, Err(Denied::Unreadable));
}

/// An unmarked invocation of the app itself would look like one of daprd's startup requests.
#[test]
fn every_spelling_of_an_invocation_is_marked() {
    let basic = "Basic ZGFwci1hcHAtaWQ6Y2FydA==".parse().unwrap();
    assert!(is_invocation(
        "/x",
        &HeaderMap::from_iter([(http::header::AUTHORIZATION, basic)])
    ));
    assert!(is_invocation(
        "/v1.0/%69nvoke/cart/method/x",
        &HeaderMap::new()
    ));
}

#[test]
fn recognizes_shutdown_behind_an_encoded_slash() {
    assert_eq!(
        api_call("POST", "/v1.0/a%2Fb/../shutdown"),
        ApiCall::Shutdown
    );
}

#[test]
fn rejected_requests_do_not_use_up_the_rate() {
    let limits = Limits {
        requests_per_second: 100,
        concurrent: 1,
    };
    #[expect(clippy::disallowed_methods, reason = "the test needs a starting point")]
    let (mut budget, start) = (Budget::default(), Instant::now());
    let admitted = (0..10_000).filter(|millis| {
        let is_admitted = budget
            .begin(limits, start + Duration::from_millis(*millis))
            .is_ok();
        budget.end();
        is_admitted
    });
    // One burst, and then 100 requests in each of 10 seconds.
    assert_eq!(admitted.count(), 1_099);
    let later = start + Duration::from_mins(1);
    assert_eq!(budget.begin(limits, later), Ok(()));
    assert_eq!(budget.begin(limits, later), Err(OverLimit::Concurrency(1)));
}

#[rstest]
#[case("/v1.0-alpha1/jobs/a", "jobs")]
#[case("/dapr.proto.runtime.v1.Dapr/GetActorState", "actors")]
#[case("/dapr.proto.runtime.v1.Dapr/SubscribeTopicEventsAlpha1", "pubsub")]
#[case("/TaskHubSidecarService/GetWorkItems", "workflows")]
#[case("/orders/7", "invoke")]
fn labels_building_block(#[case] path: &str, #[case] expected: &str) {
    assert_eq!(building_block::of(path), expected);
}
