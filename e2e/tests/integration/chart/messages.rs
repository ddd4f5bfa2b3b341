//! Checks that `docs/guides/troubleshooting.md` covers the error messages from the services and
//! from the chart.

use std::fs;

use crate::chart::{renderings::templates, workspace};

/// Source files whose error messages need a troubleshooting entry. These errors stop a service from
/// working, or prevent a pod from getting its sidecar.
const MESSAGE_FILES: [&str; 28] = [
    "lib/identity/src/anchors.rs",
    "lib/identity/src/provider.rs",
    "lib/model/src/app_id.rs",
    "lib/sidecar/src/admission.rs",
    "injector/core/src/admission.rs",
    "injector/src/start.rs",
    "operator/src/start.rs",
    "lib/k8s/src/client.rs",
    "lib/k8s/src/lease/leader.rs",
    "lib/runtime/src/log.rs",
    "lib/runtime/src/root.rs",
    "scheduler/src/address.rs",
    "scheduler/src/start.rs",
    "scheduler/src/start/identity.rs",
    "scheduler/src/store/etcd/client/external.rs",
    "scheduler/src/store/etcd/open.rs",
    "scheduler/src/store/etcd/server/arguments.rs",
    "scheduler/src/store/etcd/server/program.rs",
    "scheduler/src/store/etcd/supervisor.rs",
    "sentry/core/src/reconcile.rs",
    "sentry/core/src/ca/names.rs",
    "sentry/src/authority.rs",
    "sentry/src/start.rs",
    "sentry/src/store/files.rs",
    "sentry/src/store/secret.rs",
    "sentry/src/configuration.rs",
    "lib/sidecar/src/environment.rs",
    "shared-instances/src/start.rs",
];

fn text(file: &str) -> String {
    fs::read_to_string(workspace().join(file)).unwrap()
}

#[test]
fn every_service_error_is_documented() {
    let doc = text("docs/guides/troubleshooting.md");
    for file in MESSAGE_FILES {
        let code = text(file);
        let prefixes = [
            "#[error(",
            "context(",
            "context(|| format!(",
            "bail!(",
            "ensure!(",
        ];
        let messages = prefixes
            .iter()
            .flat_map(|prefix| code.split(prefix).skip(1));
        let messages = messages.filter_map(|rest| literal(rest.trim_start()));
        for message in messages {
            has_entry(&doc, &message, file);
        }
    }
}

#[test]
fn every_chart_error_is_documented() {
    let doc = text("docs/guides/troubleshooting.md");
    for file in templates(&workspace().join("charts/dapr")) {
        let code = fs::read_to_string(&file).unwrap();
        for rest in code.split("{{- fail ").skip(1) {
            let message = literal(rest.trim_start_matches("(printf ")).unwrap();
            // The text before the first placeholder identifies the chart value.
            let fixed = message.split('%').next().unwrap_or_default().trim();
            assert!(doc.contains(fixed), "{}: {fixed}", file.display());
        }
    }
}

/// Parses the string literal at the start of `text`, and joins its continuation lines.
fn literal(text: &str) -> Option<String> {
    let text = text.strip_prefix('"')?;
    let mut message = String::new();
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '"' => return Some(message),
            '\\' => match characters.next()? {
                '\n' => while characters.next_if(|next| next.is_whitespace()).is_some() {},
                other => message.push(other),
            },
            other => message.push(other),
        }
    }
    None
}

/// Asserts that users can find `message` by searching `doc`. The message is split into parts at its
/// `{}` placeholders. `doc` must contain one of two parts: the longest one, or the first one with
/// more than 20 bytes.
fn has_entry(doc: &str, message: &str, file: &str) {
    let parts: Vec<&str> = message.split(['{', '}']).step_by(2).collect();
    let longest = parts.iter().max_by_key(|part| part.len());
    let first = parts.iter().find(|part| part.len() > 20);
    let mut known = longest.into_iter().chain(first);
    assert!(
        known.any(|part| doc.contains(part.trim())),
        "{file}: {message}"
    );
}
