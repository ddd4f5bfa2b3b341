//! Formats keys and their environment variables.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use k8s_openapi::{api::core::v1::Secret, jiff::Timestamp};
use kube::ResourceExt;
use trilby_crds::{api_key::ApiKey, shared_instance::SharedInstance};
use trilby_model::shared::key::{API_TOKEN, GRPC_ENDPOINT, HTTP_ENDPOINT};

use crate::flags::Format;

const HEADER: [&str; 7] = [
    "NAMESPACE",
    "NAME",
    "APP",
    "STATE",
    "EXPIRES",
    "LAST USED",
    "CLIENTS",
];

/// The names of the connected clients, by the namespace and the name of their key.
type Clients<'a> = BTreeMap<(Option<&'a str>, Option<&'a str>), Vec<&'a str>>;

/// Returns a table of keys. `instances` is `None` if the connected clients are unknown.
pub(crate) fn table(
    keys: &[ApiKey],
    instances: Option<&[SharedInstance]>,
    now: Timestamp,
) -> String {
    if keys.is_empty() {
        return "No API keys found. To create one, run `trilby key create`.\n".to_owned();
    }
    let clients = instances.map(clients);
    let rows = keys.iter().map(|key| row(key, clients.as_ref(), now));
    let rows: Vec<_> = [HEADER.map(str::to_owned)]
        .into_iter()
        .chain(rows)
        .collect();
    let width = |column: usize| {
        rows.iter()
            .map(|row| row[column].len())
            .max()
            .unwrap_or_default()
    };
    let widths: [usize; HEADER.len()] = std::array::from_fn(width);
    let line = |row: &[String; HEADER.len()]| {
        let cells = row
            .iter()
            .zip(widths)
            .map(|(cell, width)| format!("{cell:width$}"));
        cells.collect::<Vec<_>>().join("   ").trim_end().to_owned() + "\n"
    };
    rows.iter().map(line).collect()
}

fn row(key: &ApiKey, clients: Option<&Clients<'_>>, now: Timestamp) -> [String; HEADER.len()] {
    let time = |time: Option<Timestamp>| {
        time.map_or("never".to_owned(), |time| {
            time.strftime("%Y-%m-%dT%H:%MZ").to_string()
        })
    };
    let last_used = key
        .status
        .as_ref()
        .and_then(|status| status.last_used.as_ref());
    [
        key.namespace().unwrap_or_default(),
        key.name_any(),
        key.spec.app_id.clone(),
        key.state(now).to_owned(),
        time(key.expires_at()),
        time(last_used.map(|used| used.0)),
        clients.map_or("unknown".to_owned(), |clients| client_names(key, clients)),
    ]
}

fn clients(instances: &[SharedInstance]) -> Clients<'_> {
    let mut clients = Clients::new();
    for instance in instances {
        let namespace = instance.metadata.namespace.as_deref();
        for client in instance.status.iter().flat_map(|status| &status.clients) {
            let names = clients.entry((namespace, client.key.as_deref()));
            names.or_default().push(&client.name);
        }
    }
    clients
}

fn client_names(key: &ApiKey, clients: &Clients<'_>) -> String {
    let metadata = &key.metadata;
    let names = clients.get(&(metadata.namespace.as_deref(), metadata.name.as_deref()));
    names.map_or("none".to_owned(), |names| names.join(","))
}

/// Returns the variables in a key's Secret.
///
/// # Errors
/// Fails if a value is missing, or has a character that a shell could interpret. Any user who can
/// edit the Secret controls these values.
pub(crate) fn variables(secret: &Secret, format: Format) -> Result<String> {
    let is_plain = |value: &&str| {
        value
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b":/._-".contains(&byte))
    };
    let line = |name: &str| {
        let value = secret.data.as_ref().and_then(|data| data.get(name));
        let value = value
            .and_then(|value| str::from_utf8(&value.0).ok())
            .filter(is_plain);
        let value = value.with_context(|| {
            format!(
                "Secret {} has no valid {name}; create a new key",
                secret.name_any()
            )
        })?;
        Ok(match format {
            Format::Dotenv => format!("{name}={value}\n"),
            Format::Shell => format!("export {name}='{value}'\n"),
            Format::Powershell => format!("$env:{name} = '{value}'\n"),
        })
    };
    [HTTP_ENDPOINT, GRPC_ENDPOINT, API_TOKEN]
        .into_iter()
        .map(line)
        .collect()
}

#[cfg(test)]
mod tests {
    use k8s_openapi::ByteString;

    use super::*;

    fn secret(token: &str) -> Secret {
        let values = [
            (HTTP_ENDPOINT, "https://a"),
            (GRPC_ENDPOINT, "https://a:443"),
            (API_TOKEN, token),
        ];
        let data = values.map(|(name, value)| (name.to_owned(), ByteString(value.into())));
        Secret {
            data: Some(data.into()),
            ..Secret::default()
        }
    }

    #[test]
    fn edited_secret_cannot_inject_shell_commands() {
        let printed = variables(&secret("trilby_a"), Format::Shell).unwrap();
        assert!(
            printed.ends_with("export DAPR_API_TOKEN='trilby_a'\n"),
            "{printed}"
        );
        assert!(variables(&secret("'; reboot; '"), Format::Shell).is_err());
    }
}
