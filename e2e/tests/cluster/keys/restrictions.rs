//! Sends each spelling of a restricted request to a real daprd. A key with all permissions proves
//! that daprd accepts the spelling. A key without permissions must be denied.

use std::{fs, process::Command, thread, time::Duration};

use base64::{Engine, prelude::BASE64_STANDARD};
use trilby_cluster::{output, until};
use trilby_e2e::Apps;

use super::{cli, create_key};
use crate::stage::with_apps;

/// Text in daprd's response if it called the URL: the start of the name of the app's pod.
const URL: &str = "back-";
/// Text in daprd's error if it looked for an app in the namespace `elsewhere`.
const NAMESPACE: &str = "elsewhere";
/// Text in daprd's error if it asked the API server for a Secret.
const SECRET: &str = "is forbidden";

struct Spelling {
    path: String,
    header: Option<String>,
    /// The request's Protobuf message. `None` sends an HTTP GET.
    message: Option<Vec<u8>>,
    evidence: &'static str,
}

#[test]
fn restricted_targets_are_denied_in_every_spelling_until_the_key_is_revoked() {
    with_apps(|_, apps| {
        let token = |name, line| create_key(apps, name, line)["DAPR_API_TOKEN"].clone();
        let (plain, full) = (
            token("plain", "--app-id outside"),
            token("full", "--app-id outside --allow Urls"),
        );
        let address = apps
            .kube
            .json(&["get", "service", "outside-shared"])
            .unwrap();
        let address = address["spec"]["clusterIP"].as_str().unwrap();
        thread::scope(|scope| {
            for spelling in spellings() {
                let (plain, full) = (&plain, &full);
                scope.spawn(move || spelling.check(address, plain, full));
            }
        });
        let own = http("/v1.0/invoke/back/method/hello", None, URL);
        assert!(own.send(address, &plain).contains(URL));
        assert_only_keys_are_accepted(apps, address, &own);
        output(&mut cli(apps).command("key revoke plain")).unwrap();
        let is_refused = || Ok(own.send(address, &plain).contains(" 401").then_some(()));
        until("the key is refused", Duration::from_secs(30), is_refused).unwrap();
        assert!(own.send(address, &full).contains(URL));
    });
}

fn assert_only_keys_are_accepted(apps: &Apps<'_>, address: &str, request: &Spelling) {
    let secret = apps
        .kube
        .json(&["get", "secret", "outside-shared-token"])
        .unwrap();
    let of_pods = BASE64_STANDARD
        .decode(secret["data"]["token"].as_str().unwrap())
        .unwrap();
    let of_other_app = create_key(apps, "other", "--app-id other")["DAPR_API_TOKEN"].clone();
    for token in [String::from_utf8(of_pods).unwrap(), of_other_app] {
        assert!(request.send(address, &token).contains(" 401"));
    }
}

fn spellings() -> Vec<Spelling> {
    let basic = |credentials: &str| {
        format!(
            "authorization: Basic {}",
            BASE64_STANDARD.encode(credentials)
        )
    };
    let invoke = |targets: &[&str]| {
        // The method `hello`, with the HTTP verb GET.
        let call = [field(1, b"hello"), field(4, &[0x08, 1])].concat();
        let targets = targets
            .iter()
            .flat_map(|target| field(1, target.as_bytes()));
        targets.chain(field(3, &call)).collect()
    };
    let secret = |stores: &[&str]| {
        let stores = stores.iter().flat_map(|store| field(1, store.as_bytes()));
        stores.chain(field(2, b"")).collect()
    };
    let named = || [field(1, b"kubernetes"), field(2, b"name")].concat();
    vec![
        http("/v1.0/invoke/http://back:3000/method/hello", None, URL),
        http(
            "/v1.0/invoke/http%3A%2F%2Fback%3A3000/method/hello",
            None,
            URL,
        ),
        http(
            "/v1.0/invoke/http%253A%252F%252Fback:3000/method/hello",
            None,
            URL,
        ),
        http(
            "//v1.0//%69nvoke//http://BACK:3000%2Fmethod%2Fhello",
            None,
            URL,
        ),
        http("/v1.0/invoke/http://back:3000/method/x/../hello", None, URL),
        http(
            "/hello",
            Some("Dapr-App-Id: http://back:3000".to_owned()),
            URL,
        ),
        grpc("InvokeService", invoke(&["http://back:3000"]), URL),
        grpc("InvokeService", invoke(&["front", "http://back:3000"]), URL),
        http("/v1.0/invoke/back.elsewhere/method/hello", None, NAMESPACE),
        http(
            "/v1.0/invoke/back%252Eelsewhere/method/hello",
            None,
            NAMESPACE,
        ),
        http(
            "/hello",
            Some("dapr-app-id: back.elsewhere".to_owned()),
            NAMESPACE,
        ),
        http(
            "/hello",
            Some(basic("dapr-app-id:back.elsewhere")),
            NAMESPACE,
        ),
        http(
            "/hello",
            Some(basic("DAPR-APP-ID:back.elsewhere")),
            NAMESPACE,
        ),
        grpc("InvokeService", invoke(&["back.elsewhere"]), NAMESPACE),
        proxied("dapr-app-id: back.elsewhere"),
        proxied("dapr-callee-app-id: back.elsewhere"),
        http("/v1.0/secrets/kubernetes/name", None, SECRET),
        http("/v1.0/secrets/kubernetes/bulk", None, SECRET),
        http("/v1.0/secrets/%6Bubernetes/name/", None, SECRET),
        http("/v1.0/state/../secrets//./kubernetes/name", None, SECRET),
        http("/v1.0/a%2Fb/../secrets/kubernetes/name", None, SECRET),
        http("/v1.0/secrets%2Fkubernetes/name|", None, SECRET),
        grpc("GetSecret", named(), SECRET),
        grpc("GetSecret", [field(1, b"vault"), named()].concat(), SECRET),
        grpc("GetBulkSecret", secret(&["kubernetes"]), SECRET),
    ]
}

fn http(path: &str, header: Option<String>, evidence: &'static str) -> Spelling {
    Spelling {
        path: path.to_owned(),
        header,
        message: None,
        evidence,
    }
}

fn grpc(method: &str, message: Vec<u8>, evidence: &'static str) -> Spelling {
    Spelling {
        message: Some(message),
        ..http(
            &format!("/dapr.proto.runtime.v1.Dapr/{method}"),
            None,
            evidence,
        )
    }
}

/// Returns a call that daprd proxies.
fn proxied(header: &str) -> Spelling {
    Spelling {
        message: Some(Vec::new()),
        ..http("/shop.Cart/Add", Some(header.to_owned()), NAMESPACE)
    }
}

/// Encodes a Protobuf field of less than 128 bytes.
fn field(number: u8, value: &[u8]) -> Vec<u8> {
    [
        &[number << 3 | 2, u8::try_from(value.len()).unwrap()],
        value,
    ]
    .concat()
}

impl Spelling {
    fn check(&self, address: &str, plain: &str, full: &str) {
        let (name, denied) = (
            format!("{} {:?}", self.path, self.header),
            self.send(address, plain),
        );
        let is_denied = denied.contains(" 403") || denied.contains("grpc-status: 7");
        assert!(
            is_denied && denied.contains("to spec.allow"),
            "{name}: {denied}"
        );
        let accepted = self.send(address, full);
        assert!(accepted.contains(self.evidence), "{name}: {accepted}");
    }

    /// Returns the response, including its headers.
    fn send(&self, address: &str, token: &str) -> String {
        let (mut curl, body) = (
            Command::new("curl"),
            tempfile::NamedTempFile::new().unwrap(),
        );
        curl.args([
            "--silent",
            "--include",
            "--path-as-is",
            "--globoff",
            "--noproxy",
            "*",
            "--max-time",
            "60",
        ]);
        curl.args(["--header", &format!("dapr-api-token: {token}")]);
        curl.args(self.header.iter().flat_map(|header| ["--header", header]));
        if let Some(message) = &self.message {
            let length = u8::try_from(message.len()).unwrap();
            fs::write(&body, [&[0, 0, 0, 0, length], &message[..]].concat()).unwrap();
            curl.args([
                "--http2-prior-knowledge",
                "--header",
                "content-type: application/grpc",
            ]);
            // A proxied call is denied before its body is read. curl discards a response that
            // arrives while it still sends, so this call has no body.
            if message.is_empty() {
                curl.args(["--request", "POST"]);
            } else {
                curl.args(["--data-binary", &format!("@{}", body.path().display())]);
            }
        }
        let response = curl
            .arg(format!("http://{address}:3520{}", self.path))
            .output()
            .unwrap();
        String::from_utf8_lossy(&response.stdout).into_owned()
    }
}
