//! Fuzzes the restrictions on API keys against a model of how daprd reads a request.
//!
//! The input has up to four lines: a path, a `dapr-app-id` header, the decoded credentials of Basic
//! authentication, and a Protobuf message. If the model finds a URL, another namespace or the
//! built-in secret store, a key without permissions must be denied.

use std::collections::BTreeSet;

use base64::{Engine, prelude::BASE64_STANDARD};
use http::{HeaderMap, HeaderValue};
use prost::encoding::{DecodeContext, WireType, decode_key, skip_field, string};
use trilby_proxy_core::access::{Access, TargetInMessage};

const NAMESPACE: &str = "shop";

pub(crate) fn check(input: &[u8]) {
    let mut lines = input.splitn(4, |byte| *byte == b'\n');
    let [path, header, credentials, message] = [(); 4].map(|()| lines.next().unwrap_or_default());
    let (Ok(path), Ok(header)) = (str::from_utf8(path), HeaderValue::from_bytes(header)) else {
        return;
    };
    let basic = format!("Basic {}", BASE64_STANDARD.encode(credentials));
    let mut headers = HeaderMap::new();
    headers.insert("authorization", basic.parse().unwrap());
    headers.insert("dapr-app-id", header.clone());
    let access = Access {
        namespace: NAMESPACE,
        allow: &BTreeSet::new(),
    };
    if access.check(path, &headers).is_ok() {
        let target = invocation_target(path, header.as_bytes(), credentials);
        assert!(target.as_deref().is_none_or(is_local), "{target:?}");
        assert!(!reads_built_in_store(path));
    }
    check_message(access, message);
}

fn check_message(access: Access<'_>, message: &[u8]) {
    let length = u32::try_from(message.len()).unwrap().to_be_bytes();
    let body = [&[0], &length[..], message].concat();
    if access
        .check_message(TargetInMessage::Invocation, &body)
        .is_ok()
    {
        assert!(is_local(last_first_field(message).as_bytes()));
    }
    if access
        .check_message(TargetInMessage::SecretStore, &body)
        .is_ok()
    {
        assert_ne!(last_first_field(message), "kubernetes");
    }
}

/// Returns true if daprd would call an app or an `HTTPEndpoint` in its own namespace.
fn is_local(target: &[u8]) -> bool {
    let target = String::from_utf8_lossy(target);
    let is_url = target.starts_with("http://") || target.starts_with("https://");
    !is_url
        && target
            .split_once('.')
            .is_none_or(|(_, namespace)| namespace == NAMESPACE)
}

/// Returns the target that daprd's HTTP server invokes: the header's, or else that of the
/// credentials, or else that of the path (Dapr: `pkg/api/http/directmessaging.go`).
fn invocation_target(path: &str, header: &[u8], credentials: &[u8]) -> Option<Vec<u8>> {
    if !header.is_empty() {
        return Some(header.to_vec());
    }
    if let [user, password] = credentials.split(|byte| *byte == b':').collect::<Vec<_>>()[..]
        && user.eq_ignore_ascii_case(b"dapr-app-id")
    {
        return Some(password.to_vec());
    }
    let decoded = unescape(path)?;
    let mut segments = decoded.split('/').peekable();
    for expected in ["v1.0", "invoke"] {
        segments
            .find(|segment| !segment.is_empty())
            .filter(|segment| *segment == expected)?;
    }
    while segments.next_if_eq(&"").is_some() {}
    let rest = segments.collect::<Vec<_>>().join("/");
    let target = &rest[..rest.find("/method/")?];
    Some(
        unescape(target)
            .unwrap_or_else(|| target.to_owned())
            .into_bytes(),
    )
}

/// Returns true if daprd's router passes the path to the built-in secret store. Go routes the path
/// as it was sent, unless it has a character that must be escaped (Go: `URL.EscapedPath`).
fn reads_built_in_store(path: &str) -> bool {
    let Some(decoded) = unescape(path) else {
        return false;
    };
    let is_escaped =
        |byte: u8| byte.is_ascii_alphanumeric() || b"-_.~!$&'()*+,;=:@[]%/".contains(&byte);
    let routed = if path.bytes().all(is_escaped) {
        path.to_owned()
    } else {
        decoded.replace('%', "%25")
    };
    let mut segments = Vec::new();
    for segment in routed
        .split('/')
        .filter(|segment| !matches!(*segment, "" | "."))
    {
        if segment == ".." {
            segments.pop();
        } else {
            segments.push(segment);
        }
    }
    matches!(segments[..], ["v1.0", "secrets", store, _] if unescape(store).as_deref() == Some("kubernetes"))
}

/// Decodes percent escapes. As in Go, one invalid escape makes the whole text invalid.
fn unescape(text: &str) -> Option<String> {
    let mut parts = text.split('%');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part
            .split_at_checked(2)
            .filter(|_| !part.starts_with('+'))?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend(rest.as_bytes());
    }
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// Returns the last string with field number 1 in a valid message.
fn last_first_field(mut message: &[u8]) -> String {
    let mut value = String::new();
    while !message.is_empty() {
        let context = DecodeContext::default();
        match decode_key(&mut message).unwrap() {
            (1, kind @ WireType::LengthDelimited) => {
                string::merge(kind, &mut value, &mut message, context)
            }
            (field, kind) => skip_field(kind, field, &mut message, context),
        }
        .unwrap();
    }
    value
}
