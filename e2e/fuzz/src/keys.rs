//! Fuzzes the restrictions on API keys against a model of how daprd reads a request.
//!
//! The input has up to four lines: a path, a `dapr-app-id` header, the decoded credentials of Basic
//! authentication, and a Protobuf message. The key names one app. If the model finds another target,
//! a route of daprd or the built-in secret store, the key must be denied.

use std::sync::Arc;

use base64::{Engine, prelude::BASE64_STANDARD};
use http::{HeaderMap, HeaderValue, Method, Uri};
use prost::encoding::{DecodeContext, WireType, decode_key, skip_field, string};
use trilby_crds::api_key::{AppTarget, BuildingBlock, Limits, Targets};
use trilby_model::shared::key::TokenDigest;
use trilby_proxy_core::{
    access::Access,
    api::{
        Call,
        table::{Rule, TABLE},
    },
    keys::Grant,
};

const NAMESPACE: &str = "shop";
const TARGET: &str = "cart";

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
    let grant = &grant();
    let access = Access {
        app_id: "orders",
        namespace: NAMESPACE,
        grant,
    };
    if let Ok(uri) = Uri::builder().path_and_query(path).build() {
        let call = Call::of_http(&Method::GET, &uri, &headers);
        if access.check(&call).is_ok() {
            call.sanitize(&mut headers);
            let header = headers.get("dapr-app-id").map(HeaderValue::as_bytes);
            let credentials = headers.contains_key("authorization").then_some(credentials);
            let target = invocation_target(
                uri.path(),
                header.unwrap_or_default(),
                credentials.unwrap_or_default(),
            );
            if let Some((app, method)) = target {
                assert!(is_named(&app), "{app:?}");
                assert!(!is_daprd_route(&method), "{method}");
            }
            assert!(!reads_built_in_store(uri.path()));
        }
    }
    check_message(access, message);
}

fn grant() -> Grant {
    let app = AppTarget {
        id: TARGET.to_owned(),
        ..AppTarget::default()
    };
    Grant {
        name: "key".into(),
        digest: TokenDigest::of(b""),
        expires_at: None,
        limits: Limits::default(),
        building_blocks: BuildingBlock::ALL.into(),
        targets: Targets {
            apps: vec![app],
            actor_types: [TARGET.to_owned()].into(),
        },
        actor_types: Arc::default(),
        allow: [].into(),
        receives: false,
    }
}

fn check_message(access: Access<'_>, message: &[u8]) {
    let is_allowed = |rule: Rule| {
        let operation = rule.read(message);
        operation.is_ok_and(|operation| access.check_operation(&operation).is_ok())
    };
    for rule in TABLE
        .iter()
        .map(|entry| entry.rule)
        .filter(|rule| is_allowed(*rule))
    {
        match rule {
            Rule::Invocation => assert!(is_named(last_first_field(message).as_bytes())),
            Rule::SecretStore => assert_ne!(last_first_field(message), "kubernetes"),
            Rule::ActorCall => assert_eq!(last_first_field(message), TARGET),
            _ => assert!(matches!(
                rule,
                Rule::Workflow { .. }
                    | Rule::WorkflowStart { .. }
                    | Rule::WorkflowResult
                    | Rule::Publish
                    | Rule::BulkPublish
            )),
        }
    }
}

fn is_named(target: &[u8]) -> bool {
    target == TARGET.as_bytes() || target == format!("{TARGET}.{NAMESPACE}").as_bytes()
}

/// Returns true if an app that decodes the path and ignores its case finds a route of daprd.
fn is_daprd_route(method: &str) -> bool {
    let sent = resolved(method).join("/");
    let decoded = unescape(&sent).unwrap_or(sent).to_lowercase();
    matches!(resolved(&decoded)[..], ["dapr" | "actors" | "job", _, ..])
}

/// Returns the target and the method that daprd's HTTP server invokes: the header's, or else that of the
/// credentials, or else that of the path (Dapr: `pkg/api/http/directmessaging.go`).
fn invocation_target(path: &str, header: &[u8], credentials: &[u8]) -> Option<(Vec<u8>, String)> {
    let decoded = unescape(path)?;
    if !header.is_empty() {
        return Some((header.to_vec(), decoded));
    }
    if let [user, password] = credentials.split(|byte| *byte == b':').collect::<Vec<_>>()[..]
        && user.eq_ignore_ascii_case(b"dapr-app-id")
    {
        // daprd rejects an empty target, and does not fall back to the path.
        return (!password.is_empty()).then(|| (password.to_vec(), decoded));
    }
    let mut segments = decoded.split('/').peekable();
    for expected in ["v1.0", "invoke"] {
        segments
            .find(|segment| !segment.is_empty())
            .filter(|segment| *segment == expected)?;
    }
    while segments.next_if_eq(&"").is_some() {}
    let rest = segments.collect::<Vec<_>>().join("/");
    let (target, method) = rest.split_once("/method/")?;
    let target = unescape(target).unwrap_or_else(|| target.to_owned());
    Some((target.into_bytes(), method.to_owned()))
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
    matches!(resolved(&routed)[..], ["v1.0", "secrets", store, _] if unescape(store).as_deref() == Some("kubernetes"))
}

/// Returns the segments of a path after resolving its dot segments.
fn resolved(path: &str) -> Vec<&str> {
    let mut segments = Vec::new();
    for segment in path
        .split('/')
        .filter(|segment| !matches!(*segment, "" | "."))
    {
        if segment == ".." {
            segments.pop();
        } else {
            segments.push(segment);
        }
    }
    segments
}

/// Decodes percent escapes. As in Go, one invalid escape makes the whole text invalid.
fn unescape(text: &str) -> Option<String> {
    let mut parts = text.split('%');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        // `from_str_radix` would accept a sign.
        if part.starts_with('+') {
            return None;
        }
        let (digits, rest) = part.split_at_checked(2)?;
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
