//! Sends HTTP and gRPC requests to a shared instance exactly as they are written.

use std::{fs, process::Command, time::Duration};

use trilby_e2e::Apps;
use trilby_test_process::until;

use super::create_key;

/// An HTTP request, or a gRPC call with one message.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    method: &'static str,
    path: String,
    headers: Vec<String>,
    pub(super) message: Option<Vec<u8>>,
}

/// The address and the token with which a client reaches a shared instance.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    /// The URL without a path.
    pub(super) url: String,
    pub(super) token: String,
}

/// Encodes a length-delimited Protobuf field with a number below 16.
pub(super) fn field(number: u8, value: impl AsRef<[u8]>) -> Vec<u8> {
    let mut bytes = vec![number << 3 | 2];
    let mut length = value.as_ref().len();
    while length >= 0x80 {
        bytes.push(length.to_le_bytes()[0] | 0x80);
        length >>= 7;
    }
    bytes.push(length.to_le_bytes()[0]);
    bytes.extend(value.as_ref());
    bytes
}

// === impl Request ===

impl Request {
    pub(super) fn http(method: &'static str, path: &str) -> Self {
        Self {
            method,
            path: path.to_owned(),
            headers: Vec::new(),
            message: None,
        }
    }

    pub(crate) fn get(path: &str) -> Self {
        Self::http("GET", path)
    }

    pub(super) fn grpc(path: &str, message: Vec<u8>) -> Self {
        Self {
            message: Some(message),
            ..Self::http("POST", path)
        }
    }

    /// Returns a call of a method of daprd's API.
    pub(super) fn dapr(method: &str, message: Vec<u8>) -> Self {
        Self::grpc(&format!("/dapr.proto.runtime.v1.Dapr/{method}"), message)
    }

    pub(super) fn header(mut self, header: &str) -> Self {
        self.headers.push(header.to_owned());
        self
    }
}

// === impl Client ===

impl Client {
    /// Creates a key for `app_id`. `flags` are further arguments of `trilby key create`.
    pub(crate) fn with_key(apps: &Apps<'_>, name: &str, app_id: &str, flags: &str) -> Self {
        let line = format!("--app-id {app_id} {flags}");
        let token = create_key(apps, name, line.trim_end())["DAPR_API_TOKEN"].clone();
        let client = Self {
            url: url(apps, app_id, 3520),
            token,
        };
        // kube-proxy learns of a ready pod a moment after the controller does.
        let health = Request::get("/v1.0/healthz/outbound");
        let responds = || Ok(client.send(&health).contains(" 204").then_some(()));
        until("the instance responds", Duration::from_mins(1), responds).unwrap();
        client
    }

    /// Returns a client with the unrestricted rights of the app's pods.
    pub(super) fn of_pods(apps: &Apps<'_>, app_id: &str, port: u16) -> Self {
        let secret = format!("secret/{app_id}-shared-token");
        let template = "--output=go-template={{.data.token | base64decode}}";
        let token = apps.kube.run(&["get", &secret, template]).unwrap();
        Self {
            url: url(apps, app_id, port),
            token,
        }
    }

    /// Returns the response, including its headers.
    pub(super) fn send(&self, request: &Request) -> String {
        let body = tempfile::NamedTempFile::new().unwrap();
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--include", "--path-as-is", "--globoff"]);
        curl.args(["--noproxy", "*", "--max-time", "60"]);
        curl.args(["--request", request.method]);
        curl.args(["--header", &format!("dapr-api-token: {}", self.token)]);
        curl.args(
            request
                .headers
                .iter()
                .flat_map(|header| ["--header", header]),
        );
        if let Some(message) = &request.message {
            let length = u32::try_from(message.len()).unwrap().to_be_bytes();
            fs::write(&body, [&[0], &length[..], message].concat()).unwrap();
            curl.args([
                "--http2-prior-knowledge",
                "--header",
                "content-type: application/grpc",
            ]);
            // The proxy denies some calls before it reads their body. curl discards a response that
            // arrives while it still sends, so these calls have no body.
            if !message.is_empty() {
                curl.args(["--data-binary", &format!("@{}", body.path().display())]);
            }
        }
        let response = curl.arg(format!("{}{}", self.url, request.path)).output();
        String::from_utf8_lossy(&response.unwrap().stdout).into_owned()
    }

    /// Checks that the proxy denies the request with an error that contains `reason`.
    #[track_caller]
    pub(super) fn assert_denied(&self, request: &Request, reason: &str) {
        let response = self.send(request);
        let is_denied = response.contains(" 403") || response.contains("grpc-status: 7");
        assert!(
            is_denied && response.contains(reason),
            "{} {:?}: {response}",
            request.path,
            request.headers
        );
    }

    /// Checks that the response contains `text`, and returns the response.
    #[track_caller]
    pub(crate) fn assert_gets(&self, request: &Request, text: &str) -> String {
        let response = self.send(request);
        assert!(
            response.contains(text),
            "{} {:?}: {response}",
            request.path,
            request.headers
        );
        response
    }
}

pub(super) fn url(apps: &Apps<'_>, app_id: &str, port: u16) -> String {
    let service = format!("service/{app_id}-shared");
    let address = apps
        .kube
        .run(&["get", &service, "--output=jsonpath={.spec.clusterIP}"]);
    format!("http://{}:{port}", address.unwrap_or_default())
}
