//! Redacts values that may be secrets. A component setting is hidden by default. It is shown only
//! if its name or value format is known to be harmless.

use std::borrow::Cow;

use serde_json::Value;

/// Placeholder for a redacted value.
pub(crate) const HIDDEN: &str = "(hidden)";

/// The annotation that sets the sidecar's environment variables. Its value is always redacted,
/// because any variable can hold a secret.
const ENVIRONMENT: &str = "dapr.io/env";

/// If a name contains one of these substrings, its value is treated as a secret.
const SECRET_NAME_PARTS: [&str; 12] = [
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

/// Name suffixes of the settings that hold an address or an identifier. These settings are safe to
/// show.
const IDENTIFIER_SUFFIXES: [&str; 22] = [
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

/// Substrings that precede a credential in a URL or connection string.
const CREDENTIAL_MARKERS: [&str; 8] = [
    "password=",
    "pwd=",
    "key=",
    "secret=",
    "token=",
    "sig=",
    "signature=",
    "authorization",
];

/// Redacts possible secrets in the spec of a resource.
pub(crate) fn specification(value: &mut Value) {
    hide("", value, false);
}

/// Redacts possible secrets in a free-form value, such as the value of the annotation `name`.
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

/// Redacts `value` recursively. Within a setting (a name/value pair or a header), strings are
/// redacted unless they are known to be harmless.
fn hide(name: &str, value: &mut Value, is_setting: bool) {
    match value {
        Value::Object(fields) => {
            let setting_name = fields
                .get("name")
                .and_then(Value::as_str)
                .map(str::to_owned);
            for (field, value) in fields {
                match (&**field, &setting_name) {
                    ("value", Some(setting_name)) => hide(setting_name, value, true),
                    ("value", None) => hide(name, value, true),
                    // A `secretKeyRef` only refers to a Secret and does not contain its value.
                    ("secretKeyRef", _) => {}
                    _ => hide(field, value, is_setting || field == "headers"),
                }
            }
        }
        Value::Array(items) => items
            .iter_mut()
            .for_each(|item| hide(name, item, is_setting)),
        Value::String(value) if is_setting && !is_harmless(name, value) => HIDDEN.clone_into(value),
        Value::String(value) => *value = text(name, value).into_owned(),
        Value::Number(_) if is_secret(name) => *value = HIDDEN.into(),
        _ => {}
    }
}

fn is_secret(name: &str) -> bool {
    let name = name.to_lowercase();
    // Fields with these suffixes hold the names of Secrets or stores, not secret values.
    let is_name = ["-secret", "secrets", "store"]
        .iter()
        .any(|suffix| name.ends_with(suffix));
    name == ENVIRONMENT || (!is_name && names_secret(&name))
}

fn names_secret(name: &str) -> bool {
    let name = name.to_lowercase();
    SECRET_NAME_PARTS.iter().any(|part| name.contains(part))
}

/// Returns true if `text` may contain a password or another credential.
///
/// Any `@` is assumed to follow a `user:password` pair, unless the `@` starts an image digest. This
/// function does not use a URL parser, which would miss passwords that contain `/` and addresses
/// without a scheme.
fn has_password(text: &str) -> bool {
    let text = text.to_lowercase();
    let has_user = text
        .split('@')
        .skip(1)
        .any(|rest| !rest.starts_with("sha256:"));
    has_user
        || CREDENTIAL_MARKERS
            .iter()
            .any(|marker| text.contains(marker))
}

/// Hides everything after the host of a URL. The path or query of a webhook URL often contains a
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

/// Returns true if the setting is safe to show. Empty values, booleans, short numbers and short
/// durations are safe. A setting is also safe if its name indicates an address or an identifier.
fn is_harmless(name: &str, text: &str) -> bool {
    let name = name.to_lowercase();
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    let is_number = text.len() < 8 && ["", "ms", "s", "m", "h"].contains(&unit);
    let is_identifier = IDENTIFIER_SUFFIXES
        .iter()
        .any(|suffix| name.ends_with(suffix));
    ["true", "false", ""].contains(&text) || is_number || is_identifier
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
    fn redacts_only_possible_secrets(#[case] name: &str, #[case] value: &str, #[case] shown: &str) {
        assert_eq!(text(name, value), shown);
    }

    #[rstest]
    #[case("--password=x --port=1", "--password=(hidden) --port=1")]
    #[case("--password -x=y --port 1", "--password (hidden) --port 1")]
    #[case("--client-secret=x", "--client-secret=(hidden)")]
    #[case("--etcd=u:p@h --etcd u:p=@h", "--etcd=(hidden) --etcd (hidden)")]
    fn redacts_values_of_secret_flags(#[case] given: &str, #[case] shown: &str) {
        assert_eq!(arguments(given.split(' ')), shown);
    }
}
