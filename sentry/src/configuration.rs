//! Loads the Dapr Configuration from a file or from Kubernetes. The Configuration is read only at
//! startup, so changes require a restart.

use anyhow::{Context as _, Result};
use kube::{Api, Client};
use trilby_config::yaml;
use trilby_crds::configuration::Configuration;

/// Reads a Configuration file. An empty file yields the defaults. Environment variables are
/// expanded before parsing, as daprd does for the same file.
///
/// # Errors
/// Fails if the file cannot be read or is not a valid Configuration.
pub fn from_file(path: &str) -> Result<Configuration> {
    let text = std::fs::read_to_string(path);
    let text = text.with_context(|| format!("failed to read the Configuration file {path}"))?;
    let text = expand(&text, |name| std::env::var(name).unwrap_or_default());
    let documents = yaml::documents::<Configuration>(&text);
    let documents =
        documents.with_context(|| format!("failed to parse the Configuration file {path}"))?;
    Ok(documents.into_iter().next().unwrap_or_default())
}

/// Reads a Configuration from the API server.
///
/// # Errors
/// Fails if the Configuration does not exist or the request fails.
pub async fn from_cluster(client: Client, namespace: &str, name: &str) -> Result<Configuration> {
    let found = Api::namespaced(client, namespace).get(name).await;
    found.with_context(|| format!("failed to get Configuration {namespace}/{name}"))
}

/// Replaces `$NAME` and `${NAME}` with the result of `lookup`. Other dollar signs are left
/// unchanged.
fn expand(text: &str, lookup: impl Fn(&str) -> String) -> String {
    let mut parts = text.split('$');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |expanded, part| match variable(part) {
        Some((name, rest)) => expanded + &lookup(name) + rest,
        None => expanded + "$" + part,
    })
}

/// Splits the text after a dollar sign into a variable name and the remainder.
fn variable(text: &str) -> Option<(&str, &str)> {
    if let Some(braced) = text.strip_prefix('{') {
        return braced.split_once('}').filter(|(name, _)| !name.is_empty());
    }
    let is_part = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let end = text.find(|c| !is_part(c)).unwrap_or(text.len());
    (end > 0).then(|| text.split_at(end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expands_variables() {
        let expanded = expand("a: $A\nb: ${B}x\nc: 5$ $\nd: ${\n", str::to_lowercase);
        assert_eq!(expanded, "a: a\nb: bx\nc: 5$ $\nd: ${\n");
    }

    #[test]
    fn accepts_empty_file_and_rejects_missing_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_str().unwrap().to_owned();
        assert_eq!(from_file(&path).unwrap(), Configuration::default());
        std::fs::write(&path, "spec:\n  mtls:\n    workloadCertTTL: 10s\n").unwrap();
        let mtls = from_file(&path).unwrap().spec.unwrap().mtls.unwrap();
        assert_eq!(mtls.workload_cert_ttl.as_deref(), Some("10s"));
        drop(file);
        let error = from_file(&path).unwrap_err().to_string();
        assert!(
            error.starts_with("failed to read the Configuration file "),
            "{error}"
        );
    }
}
