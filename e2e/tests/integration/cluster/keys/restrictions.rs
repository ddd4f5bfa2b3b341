//! Sends each spelling of a restricted request to a real daprd. The token of the app's pods proves
//! that daprd accepts the spelling. A key without permissions must be denied.

use std::{thread, time::Duration};

use base64::{Engine, prelude::BASE64_STANDARD};
use trilby_test_process::{output, until};

use super::{
    cli,
    request::{Client, Request, field},
};
use crate::cluster::stage::with_apps;

/// Text in daprd's response if it called the URL: the start of the name of the app's pod.
const URL: &str = "back-";
/// Text in daprd's error if it looked for an app in the namespace `elsewhere`.
const NAMESPACE: &str = "elsewhere";
/// Text in daprd's error if it asked the API server for a Secret.
const SECRET: &str = "is forbidden";

/// A request, and the text that shows that daprd has acted on it.
type Spelling = (Request, &'static str);

#[test]
#[ignore = "needs the local cluster"]
fn restricted_targets_are_denied_in_every_spelling_until_the_key_is_revoked() {
    with_apps(|_, apps| {
        let plain = &Client::with_key(apps, "plain", "outside", "--invoke back");
        let allow = "--invoke back,back.elsewhere --allow Urls --allow OtherNamespaces \
                     --allow KubernetesSecrets";
        let full = &Client::with_key(apps, "full", "outside", allow);
        let pods = &Client::of_pods(apps, "outside", 3500);
        thread::scope(|scope| {
            for (request, evidence) in permitted() {
                scope.spawn(move || {
                    plain.assert_denied(&request, "to spec.allow");
                    full.assert_gets(&request, evidence);
                });
            }
            for (request, evidence) in ambiguous() {
                scope.spawn(move || {
                    full.assert_denied(&request, "");
                    pods.assert_gets(&request, evidence);
                });
            }
        });
        let own = Request::get("/v1.0/invoke/back/method/hello");
        plain.assert_gets(&own, URL);
        for token in [
            pods.token.clone(),
            Client::with_key(apps, "other", "other", "").token,
        ] {
            Client {
                token,
                ..plain.clone()
            }
            .assert_gets(&own, " 401");
        }
        output(&mut cli(apps).command("key revoke plain")).unwrap();
        let is_refused = || Ok(plain.send(&own).contains(" 401").then_some(()));
        until("the key is refused", Duration::from_secs(30), is_refused).unwrap();
        full.assert_gets(&own, URL);
    });
}

/// Returns requests that a permission allows.
fn permitted() -> Vec<Spelling> {
    let hello = |header: &str| Request::get("/hello").header(header);
    let basic = |credentials| {
        hello(&format!(
            "authorization: Basic {}",
            BASE64_STANDARD.encode(credentials)
        ))
    };
    let invoke = |targets: &[&str]| {
        // The method `hello`, with the HTTP verb GET.
        let call = [field(1, "hello"), field(4, [0x08, 1])].concat();
        let targets = targets.iter().flat_map(|target| field(1, target));
        Request::dapr("InvokeService", targets.chain(field(3, call)).collect())
    };
    let proxied = |header| Request::grpc("/shop.Cart/Add", Vec::new()).header(header);
    let named = || [field(1, "kubernetes"), field(2, "name")].concat();
    vec![
        (
            Request::get("/v1.0/invoke/http://back:3000/method/hello"),
            URL,
        ),
        (
            Request::get("/v1.0/invoke/http%3A%2F%2Fback%3A3000/method/hello"),
            URL,
        ),
        (
            Request::get("//v1.0//%69nvoke//http://BACK:3000%2Fmethod%2Fhello"),
            URL,
        ),
        (hello("Dapr-App-Id: http://back:3000"), URL),
        (invoke(&["http://back:3000"]), URL),
        (invoke(&["front", "http://back:3000"]), URL),
        (
            Request::get("/v1.0/invoke/back.elsewhere/method/hello"),
            NAMESPACE,
        ),
        (hello("dapr-app-id: back.elsewhere"), NAMESPACE),
        (basic("dapr-app-id:back.elsewhere"), NAMESPACE),
        (basic("DAPR-APP-ID:back.elsewhere"), NAMESPACE),
        (invoke(&["back.elsewhere"]), NAMESPACE),
        (proxied("dapr-app-id: back.elsewhere"), NAMESPACE),
        (proxied("dapr-callee-app-id: back.elsewhere"), NAMESPACE),
        (Request::get("/v1.0/secrets/kubernetes/name"), SECRET),
        (Request::get("/v1.0/secrets/kubernetes/bulk"), SECRET),
        (Request::get("/v1.0/secrets/%6Bubernetes/name/"), SECRET),
        (Request::dapr("GetSecret", named()), SECRET),
        (
            Request::dapr("GetSecret", [field(1, "vault"), named()].concat()),
            SECRET,
        ),
        (
            Request::dapr(
                "GetBulkSecret",
                [field(1, "kubernetes"), field(2, "")].concat(),
            ),
            SECRET,
        ),
    ]
}

/// Returns requests that daprd accepts, but that no key may send.
fn ambiguous() -> [Spelling; 6] {
    [
        (
            "/v1.0/invoke/http%253A%252F%252Fback:3000/method/hello",
            URL,
        ),
        ("/v1.0/invoke/http://back:3000/method/x/../hello", URL),
        ("/v1.0/invoke/back%252Eelsewhere/method/hello", NAMESPACE),
        ("/v1.0/state/../secrets//./kubernetes/name", SECRET),
        ("/v1.0/a%2Fb/../secrets/kubernetes/name", SECRET),
        ("/v1.0/secrets%2Fkubernetes/name|", SECRET),
    ]
    .map(|(path, evidence)| (Request::get(path), evidence))
}
