//! Determines which permissions a request with an API key needs.
//!
//! A caller of the Dapr API can make daprd call any URL, call apps in other namespaces, and read
//! Kubernetes Secrets. daprd accepts several spellings of each. The functions in this module check
//! every place from which daprd reads a target, even if daprd would use only one of them. A target
//! that is not a plain app ID counts as a URL.

use std::collections::BTreeSet;

use base64::{
    Engine, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use http::{
    HeaderMap,
    header::{AUTHORIZATION, CONTENT_TYPE},
};
use percent_encoding::percent_decode_str;
use prost::Message;
use trilby_crds::api_key::Permission;

use crate::route::{self, GRPC_INVOKE, TARGET_APP_ID};

/// Header that names the target of a proxied gRPC call. It takes precedence over [`TARGET_APP_ID`]
/// (Dapr: `pkg/messaging/grpc_proxy.go`).
const CALLEE_APP_ID: &str = "dapr-callee-app-id";
/// Name of daprd's built-in secret store (Dapr: `pkg/components/secretstores/registry.go`).
const BUILT_IN_STORE: &str = "kubernetes";
/// Size of the compression flag and the length that precede a gRPC message, in bytes.
pub const GRPC_PREFIX_BYTES: usize = 5;

/// A Base64 decoder that accepts at least the inputs that Go's standard decoder accepts.
const LENIENT_BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// A gRPC method whose request message names the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TargetInMessage {
    /// `InvokeService`, whose first field is an app ID or a URL.
    Invocation,
    /// `GetSecret` or `GetBulkSecret`, whose first field is the name of a secret store.
    SecretStore,
}

/// The reason why a key may not send a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// The key lacks a permission.
    #[error(
        "this API key may not {}; to allow that, add {} to spec.allow of the ApiKey",
        action(*.0),
        .0.as_str()
    )]
    Permission(Permission),
    /// The proxy cannot read the target from the request's message.
    #[error("with an API key, this method takes exactly one uncompressed Protobuf message")]
    Unreadable,
}

/// The first field of a request message (Dapr: `dapr/proto/runtime/v1/invoke.proto` and
/// `secret.proto`).
#[derive(Message)]
struct FirstField {
    #[prost(string, tag = "1")]
    target: String,
}

/// The permissions of a key in the namespace of its app.
#[derive(Clone, Copy, Debug)]
pub struct Access<'a> {
    /// Namespace of the app.
    pub namespace: &'a str,
    /// The key's `spec.allow`.
    pub allow: &'a BTreeSet<Permission>,
}

// === impl Access ===

impl Access<'_> {
    /// Checks the path and the headers of a request. If the result names a method, the caller must
    /// also pass the whole body to [`Self::check_message`] before daprd receives any of it.
    ///
    /// # Errors
    /// Fails if the request needs a permission that the key lacks.
    pub fn check(self, path: &str, headers: &HeaderMap) -> Result<Option<TargetInMessage>, Denied> {
        for target in header_targets(headers).chain(path_target(path)) {
            self.check_invocation(&target)?;
        }
        if route::any_reading(path, names_built_in_store) {
            self.require(Permission::KubernetesSecrets)?;
        }
        let method = TargetInMessage::of(path).filter(|method| !self.has(method.permission()));
        if method.is_some() && !is_protobuf(headers) {
            return Err(Denied::Unreadable);
        }
        Ok(method)
    }

    /// Checks the body of a gRPC request, including its length prefix.
    ///
    /// # Errors
    /// Fails if the message cannot be read, or needs a permission that the key lacks.
    pub fn check_message(self, method: TargetInMessage, body: &[u8]) -> Result<(), Denied> {
        let target = first_field(body).ok_or(Denied::Unreadable)?;
        match method {
            TargetInMessage::Invocation => self.check_invocation(target.as_bytes()),
            TargetInMessage::SecretStore if is_built_in_store(&target) => {
                self.require(Permission::KubernetesSecrets)
            }
            TargetInMessage::SecretStore => Ok(()),
        }
    }

    /// Checks a target of the form `app`, `app.namespace` or a URL (Dapr:
    /// `pkg/messaging/direct_messaging.go`).
    fn check_invocation(self, target: &[u8]) -> Result<(), Denied> {
        let mut parts = target.split(|byte| *byte == b'.');
        match (parts.next(), parts.next(), parts.next()) {
            (Some(app), None, None) if is_plain(app) => Ok(()),
            (Some(app), Some(namespace), None) if is_plain(app) && is_plain(namespace) => {
                if namespace == self.namespace.as_bytes() {
                    return Ok(());
                }
                self.require(Permission::OtherNamespaces)
            }
            _ => self.require(Permission::Urls),
        }
    }

    fn require(self, permission: Permission) -> Result<(), Denied> {
        let denied = Denied::Permission(permission);
        self.has(permission).then_some(()).ok_or(denied)
    }

    /// A key that may invoke URLs can call daprd's own port, so that permission implies the others.
    fn has(self, permission: Permission) -> bool {
        self.allow.contains(&permission) || self.allow.contains(&Permission::Urls)
    }
}

// === impl TargetInMessage ===

impl TargetInMessage {
    fn of(path: &str) -> Option<Self> {
        match path {
            GRPC_INVOKE => Some(Self::Invocation),
            "/dapr.proto.runtime.v1.Dapr/GetSecret"
            | "/dapr.proto.runtime.v1.Dapr/GetBulkSecret" => Some(Self::SecretStore),
            _ => None,
        }
    }

    /// Returns the permission with which every target of the method is allowed.
    const fn permission(self) -> Permission {
        match self {
            Self::Invocation => Permission::Urls,
            Self::SecretStore => Permission::KubernetesSecrets,
        }
    }
}

const fn action(permission: Permission) -> &'static str {
    match permission {
        Permission::Urls => "invoke a URL, or any other target that is not an app ID",
        Permission::OtherNamespaces => "invoke an app in another namespace",
        Permission::KubernetesSecrets => "use the built-in secret store",
    }
}

/// Returns true if the path or a header of a request names the target of an invocation.
pub(crate) fn names_target(path: &str, headers: &HeaderMap) -> bool {
    header_targets(headers).next().is_some() || path_target(path).is_some()
}

/// Returns the invocation targets in the headers (Dapr: `pkg/api/http/directmessaging.go`).
fn header_targets(headers: &HeaderMap) -> impl Iterator<Item = Vec<u8>> {
    let values = |name| {
        headers
            .get_all(name)
            .iter()
            .map(http::HeaderValue::as_bytes)
    };
    let named = values(TARGET_APP_ID).chain(values(CALLEE_APP_ID));
    let basic = values(AUTHORIZATION.as_str()).filter_map(basic_auth_target);
    named.map(<[u8]>::to_vec).chain(basic)
}

/// Returns the password of Basic credentials whose user name is [`TARGET_APP_ID`].
fn basic_auth_target(value: &[u8]) -> Option<Vec<u8>> {
    let encoded = value.trim_ascii().strip_prefix(b"Basic ")?;
    let credentials = LENIENT_BASE64.decode(encoded).ok()?;
    let (user, password) = credentials.split_at_checked(TARGET_APP_ID.len())?;
    let password = password.strip_prefix(b":")?;
    let is_target = user.eq_ignore_ascii_case(TARGET_APP_ID.as_bytes());
    is_target.then(|| password.to_vec())
}

/// Returns the target in `/v1.0/invoke/<target>/method/...`. daprd reads the target from the decoded
/// path without resolving dot segments (Dapr: `pkg/api/http/directmessaging.go`).
fn path_target(path: &str) -> Option<Vec<u8>> {
    let decoded = percent_decode_str(path).decode_utf8_lossy();
    let mut rest = decoded.trim_start_matches('/');
    for prefix in ["v1.0/", "invoke/"] {
        rest = rest.strip_prefix(prefix)?.trim_start_matches('/');
    }
    let (target, _method) = rest.split_once("/method/")?;
    Some(target.into())
}

fn names_built_in_store(segments: &[&str]) -> bool {
    matches!(segments, [_version, "secrets", store, ..] if is_built_in_store(store))
}

fn is_built_in_store(name: &str) -> bool {
    name.eq_ignore_ascii_case(BUILT_IN_STORE)
}

/// Returns true if `name` has no character that could change the meaning of an address.
fn is_plain(name: &[u8]) -> bool {
    let is_allowed = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_".contains(byte);
    name.iter().all(is_allowed)
}

/// Returns true if daprd decodes the request as Protobuf. Other content types select other codecs.
fn is_protobuf(headers: &HeaderMap) -> bool {
    let mut types = headers.get_all(CONTENT_TYPE).iter();
    types.all(|kind| kind == "application/grpc" || kind == "application/grpc+proto")
}

/// Returns the first field of the only message in `body`. If the field is repeated, its last value
/// applies, as in every Protobuf decoder.
fn first_field(body: &[u8]) -> Option<String> {
    let ([0, length @ ..], message) = body.split_first_chunk::<GRPC_PREFIX_BYTES>()? else {
        return None;
    };
    let is_whole = usize::try_from(u32::from_be_bytes(*length)) == Ok(message.len());
    let decoded = FirstField::decode(message).ok().filter(|_| is_whole)?;
    Some(decoded.target)
}
