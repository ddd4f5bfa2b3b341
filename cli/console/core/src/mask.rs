//! Hides what may be a secret: settings of components are shown only where their name or their form
//! says that they are none.

use std::borrow::Cow;

use serde_json::Value;

/// Stands for what is hidden.
pub(crate) const HIDDEN: &str = "(hidden)";

/// The annotation that sets environment variables of the sidecar, which can have any name.
const ENVIRONMENT: &str = "dapr.io/env";

/// Parts of names that stand for secrets, wherever they are.
const SECRET: [&str; 12] = [
    "password",
    "passwd",
    "pwd",
    "secret",
    "token",
    "apikey",
    "api-key",
    "accesskey",
    "accountkey",
    "privatekey",
    "credential",
    "connectionstring",
];

/// Ends of names of settings that say where something is, or what it is called there.
const PLACES: [&str; 22] = [
    "addr",
    "address",
    "addresses",
    "brokers",
    "bucket",
    "clientid",
    "collection",
    "consumerid",
    "database",
    "endpoint",
    "group",
    "host",
    "hosts",
    "mode",
    "name",
    "port",
    "prefix",
    "queue",
    "region",
    "table",
    "topic",
    "type",
];

/// What stands before a password in an address.
const BEFORE: [&str; 8] = [
    "password=",
    "pwd=",
    "key=",
    "secret=",
    "token=",
    "sig=",
    "signature=",
    "authorization",
];

/// Hides what may be a secret in the specification of a resource.
pub(crate) fn specification(value: &mut Value) {
    hide("", value, false);
}

/// A text that anybody may have written, such as an annotation.
pub(crate) fn text<'a>(name: &str, text: &'a str) -> Cow<'a, str> {
    if is_secret(name) || has_password(text) {
        HIDDEN.into()
    } else {
        without_url_path(text)
    }
}

/// Joins command-line arguments and hides the values that can be secrets.
///
/// Supports both `--name=value` and `--name value`.
pub(crate) fn arguments<'a>(arguments: impl Iterator<Item = &'a str>) -> String {
    let mut previous_flag = "";
    let shown = arguments.map(|argument| {
        let shown = match argument.split_once('=') {
            _ if names_secret(previous_flag) => HIDDEN.to_owned(),
            Some((flag, _)) if is_flag(flag) && names_secret(flag) => format!("{flag}={HIDDEN}"),
            Some((flag, value)) if is_flag(flag) => format!("{flag}={}", text(flag, value)),
            _ => text("", argument).into_owned(),
        };
        let takes_next = is_flag(argument) && !argument.contains('=');
        previous_flag = if takes_next { argument } else { "" };
        shown
    });
    shown.collect::<Vec<_>>().join(" ")
}

fn is_flag(argument: &str) -> bool {
    argument.starts_with('-')
}

/// In a setting, which has a name and a value, whatever is not known to be harmless is hidden.
fn hide(name: &str, value: &mut Value, is_setting: bool) {
    match value {
        Value::Object(fields) => {
            let own = fields
                .get("name")
                .and_then(Value::as_str)
                .map(str::to_owned);
            for (field, value) in fields {
                match (&**field, &own) {
                    ("value", Some(own)) => hide(own, value, true),
                    ("value", None) => hide(name, value, true),
                    // It says where a secret is.
                    ("secretKeyRef", _) => {}
                    _ => hide(field, value, is_setting || field == "headers"),
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|it| hide(name, it, is_setting)),
        Value::String(value) if is_setting && !is_harmless(name, value) => HIDDEN.clone_into(value),
        Value::String(value) => *value = text(name, value).into_owned(),
        Value::Number(_) if is_secret(name) => *value = HIDDEN.into(),
        _ => {}
    }
}

fn is_secret(name: &str) -> bool {
    let name = name.to_lowercase();
    // These name Secrets and stores, or lists of them.
    let is_name = ["-secret", "secrets", "store"]
        .iter()
        .any(|end| name.ends_with(end));
    name == ENVIRONMENT || (!is_name && names_secret(&name))
}

fn names_secret(name: &str) -> bool {
    let name = name.to_lowercase();
    SECRET.iter().any(|part| name.contains(part))
}

/// Treats any `@` as the end of `user:password`, except in the digest of an image. A URL parser
/// would miss passwords that contain `/`, and addresses without a scheme.
fn has_password(text: &str) -> bool {
    let text = text.to_lowercase();
    let has_user = text
        .split('@')
        .skip(1)
        .any(|rest| !rest.starts_with("sha256:"));
    has_user || BEFORE.iter().any(|it| text.contains(it))
}

/// Hides everything after the host of a URL, because the path or query of a webhook is often its
/// credential. A comma-separated list of URLs without paths stays unchanged.
fn without_url_path(text: &str) -> Cow<'_, str> {
    let mut offset = 0;
    for item in text.split_inclusive(',') {
        if let Some(path) = path_offset(item) {
            let (shown, rest) = text.split_at(offset + path + 1);
            if !rest.is_empty() {
                return format!("{shown}{HIDDEN}").into();
            }
        }
        offset += item.len();
    }
    text.into()
}

/// Returns the position of the delimiter that ends the host of a URL.
fn path_offset(url: &str) -> Option<usize> {
    let host = url.find("://")? + "://".len();
    Some(host + url[host..].find(['/', '?', '#'])?)
}

/// Switches, numbers, times and places.
fn is_harmless(name: &str, text: &str) -> bool {
    let name = name.to_lowercase();
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    let is_number = text.len() < 8 && ["", "ms", "s", "m", "h"].contains(&unit);
    let is_place = PLACES.iter().any(|end| name.ends_with(end));
    ["true", "false", ""].contains(&text) || is_number || is_place
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("dapr.io/env", "DB_PASS=x", HIDDEN)]
    #[case("dapr.io/env-from-secret", "A=db:pass", "A=db:pass")]
    #[case("dapr.io/sidecar-image", "daprd@sha256:0a", "daprd@sha256:0a")]
    #[case(
        "baseUrl",
        "https://hooks.example/a,b",
        "https://hooks.example/(hidden)"
    )]
    #[case(
        "baseUrl",
        "https://hooks.example?code=x",
        "https://hooks.example?(hidden)"
    )]
    #[case("baseUrl", "https://api.example/", "https://api.example/")]
    #[case("hosts", "http://a:1,http://b:2", "http://a:1,http://b:2")]
    #[case("hosts", "http://a:1,http://b:2/x", "http://a:1,http://b:2/(hidden)")]
    fn hides_only_what_can_be_a_secret(
        #[case] name: &str,
        #[case] value: &str,
        #[case] shown: &str,
    ) {
        assert_eq!(text(name, value), shown);
    }

    #[rstest]
    #[case("--password=x --port=1", "--password=(hidden) --port=1")]
    #[case("--password -x=y --port 1", "--password (hidden) --port 1")]
    #[case("--client-secret=x", "--client-secret=(hidden)")]
    #[case("--etcd=u:p@h --etcd u:p=@h", "--etcd=(hidden) --etcd (hidden)")]
    fn hides_the_values_of_secret_flags(#[case] given: &str, #[case] shown: &str) {
        assert_eq!(arguments(given.split(' ')), shown);
    }
}
