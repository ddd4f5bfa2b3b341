//! Finds the targets that an invocation names.
//!
//! daprd reads a target from several places. The proxy checks all of them, and does not predict
//! which one daprd uses.

use base64::{
    Engine, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use http::{HeaderMap, HeaderName, HeaderValue, header::AUTHORIZATION};

use super::refusal::Refusal;

/// Header in which an app can specify the app ID to invoke (Dapr:
/// `pkg/api/http/directmessaging.go`).
static TARGET_APP_ID: HeaderName = HeaderName::from_static("dapr-app-id");
/// Header that names the target of a proxied gRPC call. It takes precedence over [`TARGET_APP_ID`]
/// (Dapr: `pkg/messaging/grpc_proxy.go`).
static CALLEE_APP_ID: HeaderName = HeaderName::from_static("dapr-callee-app-id");
/// Header in which daprd sends the caller's app ID (Dapr: `pkg/messaging/v1/util.go`).
pub(crate) const CALLER_APP_ID: &str = "dapr-caller-app-id";
/// Header in which daprd sends the caller's namespace (Dapr: `pkg/messaging/v1/util.go`).
const CALLER_NAMESPACE: &str = "dapr-caller-namespace";
/// Headers with which a reverse proxy changes the path that a web server routes. Gunicorn, for example,
/// accepts `SCRIPT_NAME` from a client on loopback, such as daprd.
const PATH_HEADERS: [&str; 6] = [
    "path-info",
    "script-name",
    "x-forwarded-prefix",
    "x-original-url",
    "x-rewrite-url",
    "x-script-name",
];

/// A Base64 decoder that accepts at least the inputs that Go's standard decoder accepts.
const LENIENT_BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The receiver of an invocation, or of a workflow's work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// An app or an `HTTPEndpoint`.
    App {
        /// The app ID, or the name of the `HTTPEndpoint`.
        id: String,
        /// `None` means the caller's namespace.
        namespace: Option<String>,
    },
    /// Any server.
    Url,
}

impl Target {
    /// Parses `app`, `app.namespace` or a URL (Dapr: `pkg/messaging/direct_messaging.go`).
    pub(super) fn parse(name: &str) -> Result<Self, Refusal> {
        if name.starts_with("http://") || name.starts_with("https://") {
            return Ok(Self::Url);
        }
        let mut parts = name.split('.').map(str::to_owned);
        match (parts.next(), parts.next(), parts.next()) {
            (Some(id), namespace, None) if name.split('.').all(is_plain) => {
                Ok(Self::App { id, namespace })
            }
            _ => Err(Refusal::InvalidTarget),
        }
    }
}

/// Returns the targets in the headers (Dapr: `pkg/api/http/directmessaging.go`).
pub(crate) fn in_headers(headers: &HeaderMap) -> impl Iterator<Item = String> {
    let values = |name: &HeaderName| headers.get_all(name).iter().map(HeaderValue::as_bytes);
    let named = values(&TARGET_APP_ID).chain(values(&CALLEE_APP_ID));
    let basic = values(&AUTHORIZATION).filter_map(basic_auth_target);
    named
        .map(<[u8]>::to_vec)
        .chain(basic)
        .filter(|name| !name.is_empty())
        .map(|name| String::from_utf8_lossy(&name).into_owned())
}

/// Returns the target and the method in `/v1.0/invoke/<target>/method/<method>`. daprd reads them from
/// the decoded path without resolving dot segments (Dapr: `pkg/api/http/directmessaging.go`).
pub(crate) fn in_path(decoded: &str) -> Option<(&str, &str)> {
    let mut rest = decoded.trim_start_matches('/');
    for prefix in ["v1.0/", "invoke/"] {
        rest = rest.strip_prefix(prefix)?.trim_start_matches('/');
    }
    rest.split_once("/method/")
}

/// Removes the headers that name a target.
pub(super) fn remove_targets(headers: &mut HeaderMap) {
    headers.remove(&TARGET_APP_ID);
    headers.remove(&CALLEE_APP_ID);
    let mut credentials = headers.get_all(AUTHORIZATION).iter();
    if credentials.any(|value| basic_auth_target(value.as_bytes()).is_some()) {
        headers.remove(AUTHORIZATION);
    }
}

/// Removes the headers that name the caller, or replace the path. daprd would pass them on to the app.
pub(super) fn remove_forged(headers: &mut HeaderMap) {
    let forged = headers.keys().filter(|name| is_forged(name));
    let forged: Vec<_> = forged.cloned().collect();
    for name in forged {
        headers.remove(name);
    }
}

/// Returns true if an app could take a header for one that names its caller or its path. Many web
/// servers treat an underscore as a hyphen, and gRPC gateways strip a prefix.
pub(super) fn is_forged(header: &HeaderName) -> bool {
    let name = header.as_str().replace('_', "-");
    name.contains(CALLER_APP_ID)
        || name.contains(CALLER_NAMESPACE)
        || PATH_HEADERS.contains(&&*name)
}

/// Returns the password of Basic credentials whose user name is [`TARGET_APP_ID`].
fn basic_auth_target(value: &[u8]) -> Option<Vec<u8>> {
    let encoded = value.trim_ascii().strip_prefix(b"Basic ")?;
    let credentials = LENIENT_BASE64.decode(encoded).ok()?;
    let (user, password) = credentials.split_at_checked(TARGET_APP_ID.as_str().len())?;
    let password = password.strip_prefix(b":")?;
    let is_target = user.eq_ignore_ascii_case(TARGET_APP_ID.as_ref());
    is_target.then(|| password.to_vec())
}

/// Returns true if `name` has no character that could change the meaning of an address.
fn is_plain(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    !name.is_empty() && name.bytes().all(is_allowed)
}
